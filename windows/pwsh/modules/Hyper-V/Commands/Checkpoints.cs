namespace Microsoft.HyperV.PowerShell.Commands;

static class Checkpoints
{
    /// <summary>Wait for the job that a request has opened. Returns its checkpoint, or null if that is gone.</summary>
    public static VMSnapshot Follow(Operation operation, VirtualMachine vm, JsonNode asked)
    {
        var (name, number) = (asked.Str("vm"), asked.Long("job"));
        JsonNode tree = null;
        operation.Wait(() => (tree = vm.Api.Get($"/vms/{name}/checkpoints"))["last_job"].Long("job") >= number);
        var job = tree["last_job"];
        Operation.RequireLatest(job.Long("job"), number, $"The checkpoint operation of VM {name}");
        if (job.Bool("partly_done"))
            throw new HvlabException("partly-done", $"The checkpoint operation of VM {name} is only partly done: {job.Str("reason")}", ErrorCategory.OperationStopped, vm);
        if (job.Str("reason") is { Length: > 0 } reason)
            throw new HvlabException("checkpoint-failed", $"Could not {job.Str("kind")} the checkpoint of VM {name}: {reason}", ErrorCategory.OperationStopped, vm);
        vm.Refresh();
        return VMSnapshot.Of(vm, tree).Find(one => one.Id.ToString() == job.Str("checkpoint"));
    }

    /// <summary>A name without wildcards must match a checkpoint. A name such as "a [1]" also matches itself.</summary>
    public static List<VMSnapshot> Named(List<VMSnapshot> all, string name) =>
        Names.Select(all, one => one.Name, name ?? Names.All, "unknown-checkpoint", "checkpoint");
}

public abstract class CheckpointVMBody : VMCmdlet
{
    public string SnapshotName { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        var body = new { name = SnapshotName };
        if (!ShouldChange(vm)) return;
        Differences.CheckCheckpointType(vm.Row, vm.Row.Str("checkpoint_type"));
        Run(vm.Name, operation => Checkpoints.Follow(operation, vm, vm.Api.Post($"/vms/{vm.CurrentName}/checkpoints", body)));
    }
}

public abstract class GetVMSnapshotBody : ComponentCmdlet
{
    public string Name { get; set; }
    public SnapshotType SnapshotType { get; set; }
    public Guid? Id { get; set; }
    public VMSnapshot ChildOf { get; set; }
    public VirtualizationObject ParentOf { get; set; }

    protected override void Process()
    {
        if (ChildOf != null) Write(ChildOf.Owner, one => one.ParentSnapshotId == ChildOf.Id);
        else if (ParentOf is VirtualMachine vm) Write(vm, one => one.Id == vm.ParentSnapshotId);
        else if (ParentOf is VMSnapshot child) Write(child.Owner, one => one.Id == child.ParentSnapshotId);
        else if (ParentOf != null) throw new HvlabException("bad-request", "-ParentOf takes a VM or a checkpoint", ErrorCategory.InvalidArgument, ParentOf);
        else if (Id == null) base.Process();
        else ForEachComputer(computer => WriteObject(computer.VMs().SelectMany(one => VMSnapshot.Of(one)).FirstOrDefault(one => one.Id == Id)
            ?? throw new HvlabException("unknown-checkpoint", $"there is no checkpoint with the Id {Id} on {computer.Name}", ErrorCategory.ObjectNotFound, Id)));
    }

    protected override void Process(VirtualMachine vm) => Write(vm, _ => true);

    void Write(VirtualMachine vm, Predicate<VMSnapshot> isWanted) =>
        WriteObject(Checkpoints.Named(VMSnapshot.Of(vm).FindAll(isWanted), Name).Where(one => one.SnapshotType == SnapshotType), true);
}

/// <summary>A cmdlet that takes checkpoints as objects, or by name from VMs. The positions of the names differ between them.</summary>
public abstract class SnapshotCmdlet : HyperVCmdlet
{
    public VirtualMachine[] VM { get; set; }
    public VMSnapshot[] VMSnapshot { get; set; }

    /// <summary>Whether a name must match no more than one checkpoint of a VM.</summary>
    protected virtual bool NeedsOne => false;

    protected override void Process()
    {
        if (VMSnapshot != null) ForEach(VMSnapshot, Process);
        else ForEachVM(VM, Strings("VMName"), vm => ForEach(Strings("Name"), name =>
        {
            var found = Checkpoints.Named(PowerShell.VMSnapshot.Of(vm), name);
            if (NeedsOne && found.Count > 1)
                throw new HvlabException("ambiguous-checkpoint", $"'{name}' matches {found.Count} checkpoints of VM {vm.Name}: pass one from Get-VMSnapshot", target: vm);
            ForEach(found, Process);
        }));
    }

    string[] Strings(string parameter) => Given(parameter) as string[] ?? [Given(parameter) as string];

    protected abstract void Process(VMSnapshot snapshot);

    private protected static VMSnapshot Post(Operation operation, VMSnapshot snapshot, string action, object body = null) =>
        Checkpoints.Follow(operation, snapshot.Owner, snapshot.Owner.Api.Post($"/vms/{snapshot.Owner.CurrentName}/checkpoints/{snapshot.Id}/{action}", body));
}

public abstract class RestoreVMSnapshotBody : SnapshotCmdlet
{
    public string Name { get; set; }
    public string VMName { get; set; }
    public SwitchParameter Force { get; set; }

    protected override bool NeedsOne => true;

    protected override void Process(VMSnapshot snapshot)
    {
        if (!Confirm(snapshot.Name, "Restore-VMSnapshot", Force || IsConfirmationOff)) return;
        Run(snapshot.VMName, operation =>
        {
            var applied = Post(operation, snapshot, "apply");
            if (snapshot.Owner.Refresh().Str("wish") == "on") Power.Await(operation, snapshot.Owner, VMState.Running, "start-failed");
            return applied;
        });
    }
}

public abstract class RenameVMSnapshotBody : SnapshotCmdlet
{
    public string Name { get; set; }
    public string VMName { get; set; }
    public string NewName { get; set; }

    protected override bool NeedsOne => true;

    protected override void Process(VMSnapshot snapshot)
    {
        if (ShouldProcess(snapshot.Name, "Rename-VMSnapshot")) Run(snapshot.VMName, operation => Post(operation, snapshot, "rename", new { name = NewName }));
    }
}

public abstract class RemoveVMSnapshotBody : SnapshotCmdlet
{
    readonly HashSet<Guid?> removed = [];

    public string[] VMName { get; set; }
    public string[] Name { get; set; }
    public SwitchParameter IncludeAllChildSnapshots { get; set; }

    protected override void Process(VMSnapshot snapshot)
    {
        var (vm, subtree) = (snapshot.Owner, IncludeAllChildSnapshots.IsPresent);
        var isGone = subtree && removed.Contains(snapshot.ParentSnapshotId);
        if (!isGone && !ShouldProcess(snapshot.Name, "Remove-VMSnapshot")) return;
        removed.Add(snapshot.Id);
        if (!isGone) Run(vm.Name, operation =>
            Checkpoints.Follow(operation, vm, vm.Api.Delete($"/vms/{vm.CurrentName}/checkpoints/{snapshot.Id}?subtree={subtree}")) ?? snapshot);
    }
}

public abstract class ExportVMSnapshotBody : SnapshotCmdlet
{
    public string[] Name { get; set; }
    public string[] VMName { get; set; }
    public string Path { get; set; }

    protected override void Process(VMSnapshot snapshot)
    {
        var folder = Paths.OfExport(SessionState, snapshot.Owner, Path);
        if (!ShouldProcess(snapshot.Name, "Export-VMSnapshot")) return;
        Run(snapshot.VMName, operation =>
        {
            VMSnapshot exported = null;
            Transfer.InFolder(folder, () => exported = Post(operation, snapshot, "export", new { folder }));
            Hvlab.Windows.VMLayout.AddToExport(snapshot.Owner.Api, snapshot.Owner.Refresh(), folder, withCheckpoints: false);
            return exported;
        });
    }
}
