using System.Collections;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>The storage parameters that Move-VM and Move-VMStorage share.</summary>
public abstract class MoveCmdlet : VMOperationCmdlet
{
    [Parameter(HelpMessage = "The new place of its configuration. -Vhds must move all disks to the same volume.")]
    public string VirtualMachinePath { get; set; }

    [Parameter(HelpMessage = "A table with SourceFilePath and DestinationFilePath for each disk.")]
    public Hashtable[] Vhds { get; set; }

    [Parameter, NoEffect] public string SnapshotFilePath { get; set; }
    [Parameter, NoEffect] public string SmartPagingFilePath { get; set; }
    [Parameter, NoEffect] public string ResourcePoolName { get; set; }
    [Parameter, NoEffect(false)] public SwitchParameter RetainVhdCopiesOnSource { get; set; }

    /// <summary>The folder that the parameters move all files to, or null if they name none.</summary>
    private protected string Destination(VirtualMachine vm, string wholePath)
    {
        if (VirtualMachinePath == null && Vhds == null) return wholePath;
        if (wholePath != null)
            throw new HvlabException("bad-request", "-DestinationStoragePath cannot be combined with -VirtualMachinePath or -Vhds", ErrorCategory.InvalidArgument);
        var volume = VirtualMachinePath == null ? null : VolumePath.Require(vm.Api, VirtualMachinePath).Volume;
        bool IsMovedAlong(HardDiskDrive disk) => (Vhds ?? []).Any(pair =>
            Names.Same(pair["SourceFilePath"]?.ToString().Replace('/', '\\'), disk.Path)
            && VolumePath.Require(vm.Api, $"{pair["DestinationFilePath"]}").Volume == volume);
        return volume != null && vm.HardDrives.All(IsMovedAlong) ? VirtualMachinePath
            : throw Unsupported($"hvlab moves all files of VM {vm.Name} together: use -DestinationStoragePath", vm);
    }

    private protected void MoveStorage(Operation operation, VirtualMachine vm, string destination)
    {
        var (name, volume) = (vm.CurrentName, VolumePath.Require(vm.Api, destination).Volume);
        var number = vm.Api.Post($"/vms/{name}/move-storage", new { to = volume }).Long("move");
        var move = operation.Follow(vm.Api, () => vm.Refresh()["storage_move"], row =>
        {
            operation.ShowCopied(row);
            Operation.RequireLatest(row.Long("move"), number, $"The storage migration of VM {name}");
            return row.Str("state") == "Closed";
        }, $"/vms/{name}/cancel-storage-move");
        Operation.RequireCompleted(move, "storage-move-failed", $"The storage migration of VM {name}", vm);
        if (Paths.Deviation(destination, vm) is { } warning) operation.Warn(warning);
        var wanted = (Vhds ?? []).Select(pair => $"{pair["DestinationFilePath"]}".Replace('/', '\\'));
        foreach (var path in wanted.Where(path => !vm.HardDrives.Any(disk => Names.Same(disk.Path, path))))
            operation.Warn($"No disk was moved to {path}: disks keep their paths within a volume.");
    }
}

[Cmdlet(VerbsCommon.Move, "VMStorage", DefaultParameterSetName = ByName, SupportsShouldProcess = true)]
[Help("Moves all files of a VM to a shared volume. The VM may be running.",
    Examples = [@"Move-VMStorage web01 -DestinationStoragePath C:\ClusterStorage\Volume2"])]
public sealed class MoveVMStorage : MoveCmdlet
{
    [Parameter(Position = 1, HelpMessage = "A path on the target volume.")]
    public string DestinationStoragePath { get; set; }

    [Parameter, NoEffect(false)] public SwitchParameter AllowUnverifiedPaths { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        var destination = Destination(vm, DestinationStoragePath)
            ?? throw new HvlabException("bad-request", "name the target volume with -DestinationStoragePath", ErrorCategory.InvalidArgument);
        Run(vm, operation => MoveStorage(operation, vm, destination));
    }
}

[Cmdlet(VerbsCommon.Move, "VM", DefaultParameterSetName = ByName, SupportsShouldProcess = true), OutputType(typeof(VirtualMachine))]
[Help("Moves a VM to another node, by live migration if it is running.",
    Description = "Its files must be on a shared volume, or be moved to one first with -DestinationStoragePath. "
        + "A VM that is not clustered can move under the personalities 2012 and 2012r2.",
    Examples = ["Move-VM web01 node2"])]
public sealed class MoveVM : MoveCmdlet
{
    [Parameter(Position = 1, Mandatory = true, HelpMessage = "The target node.")]
    public string DestinationHost { get; set; }

    [Parameter(HelpMessage = "Move its files too. By default they go to the target's VirtualMachinePath.")]
    public SwitchParameter IncludeStorage { get; set; }

    [Parameter(HelpMessage = "A path on the shared volume to move its files to.")]
    public string DestinationStoragePath { get; set; }

    [Parameter, NoEffect] public PSCredential DestinationCredential { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        var target = Computer.Resolve(DestinationHost);
        if (target.Name == vm.Refresh().Str("node"))
            throw new HvlabException("same-node", $"VM {vm.Name} is already on {target.Name}: choose another node", target: vm);
        if (!vm.Api.List($"/nodes").Any(node => node.Str("name") == target.Name))
            throw Unsupported($"{target.Name} is not in the cluster of VM {vm.Name}: use Export-VM and Import-VM", vm);
        var destination = Destination(vm, DestinationStoragePath) ?? (IncludeStorage ? new VMHost(target).VirtualMachinePath : null);
        Run(vm, operation =>
        {
            if (destination != null && VolumePath.Require(vm.Api, destination).Volume != vm.Refresh().Str("home"))
                MoveStorage(operation, vm, destination);
            if (VirtualMachine.StateOf(vm.Refresh()) is VMState.Off or VMState.Saved)
                vm.Api.Post($"/vms/{vm.CurrentName}/move", new { to = target.Name });
            else
                Migrate(operation, vm, target.Name);
        });
    }

    static void Migrate(Operation operation, VirtualMachine vm, string target)
    {
        var name = vm.CurrentName;
        var number = vm.Api.Post($"/vms/{name}/migrate", new { to = target }).Long("attempt");
        var attempt = operation.Follow(vm.Api, () => vm.Api.Get($"/attempts/{number}"), row =>
        {
            var (sent, total) = (row["live"].Long("pages_sent"), row["live"].Long("pages_total"));
            operation.Progress(row.Str("state") == "Queued" ? "Queued" : "Migrating", total == 0 ? -1 : (int)Math.Min(99, 100 * sent / total));
            return row["outcome"] != null && row["live"] == null;
        }, $"/attempts/{number}/cancel");
        Operation.RequireCompleted(attempt, "migration-failed", $"The live migration of VM {name}", vm);
        vm.Refresh();
    }
}
