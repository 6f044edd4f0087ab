namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMGroupBody : ComputerCmdlet
{
    public string[] Name { get; set; } = [Names.All];
    public Guid? Id { get; set; }

    internal static List<VMGroup> Named(Computer computer, string name, Guid? id) => id == null
        ? Names.Select(VMGroup.All(computer.Name), one => one.Name, name, "unknown-group", "VM group")
        : Names.Select(VMGroup.All(computer.Name), group => $"{group.InstanceId}", $"{id}", "unknown-group", "VM group");

    protected override void Process() => ForEachComputer(computer => ForEach(Name, name => ForEach(Named(computer, name, Id), WriteObject)));
}

public abstract class NewVMGroupBody : ComputerCmdlet
{
    public string Name { get; set; }
    public GroupType GroupType { get; set; }
    public Guid? Id { get; set; }

    protected override void Process() => ForEachComputer(computer =>
    {
        if (!ShouldProcess(Name, "New-VMGroup")) return;
        if (VMGroup.All(computer.Name).Exists(group => group.InstanceId == Id))
            throw new HvlabException("group-exists", $"{computer.Name} already has a VM group with the Id {Id}", ErrorCategory.ResourceExists, Id);
        var record = new VMGroup.Record(Id ?? Guid.NewGuid(), Name, GroupType, []);
        VMGroup.Records(computer.Name).Add(Name, record, "group-exists", "VM group");
        WriteObject(new VMGroup(computer.Name, record));
    });
}

/// <summary>A cmdlet that changes VM groups, which are given as objects or by name.</summary>
public abstract class VMGroupCmdlet : ComputerCmdlet
{
    public string Name { get; set; }
    public VMGroup VMGroup { get; set; }
    public Guid? Id { get; set; }

    protected override void Process()
    {
        if (VMGroup == null) ForEachComputer(computer => ForEach(GetVMGroupBody.Named(computer, Name, Id), Process));
        else if (!VMGroup.IsDeleted) Process(VMGroup);
        else throw new HvlabException("unknown-group", $"VM group '{VMGroup}' has been deleted", ErrorCategory.ObjectNotFound, VMGroup);
    }

    protected abstract void Process(VMGroup group);
}

public abstract class RemoveVMGroupBody : VMGroupCmdlet
{
    public SwitchParameter Force { get; set; }

    protected override void Process(VMGroup group)
    {
        if (!Confirm(group.Name, "Remove-VMGroup", Force)) return;
        WindowsRefusals.CheckRemoval(group);
        VMGroup.Records(group.ComputerName).Remove(group.Name);
    }
}

public abstract class VMGroupMemberCmdlet(bool adds) : VMGroupCmdlet
{
    public VirtualMachine[] VM { get; set; }
    public VMGroup[] VMGroupMember { get; set; }

    protected override void Process(VMGroup group)
    {
        HvlabException Refusal(string problem) => new("bad-member", $"VM group {group} {problem}", ErrorCategory.InvalidArgument, group);
        var holdsVMs = group.GroupType == GroupType.VMCollectionType;
        VirtualizationObject[] members = holdsVMs ? VM : VMGroupMember;
        if (members == null || (VM != null && VMGroupMember != null)) throw Refusal($"is a {group.GroupType}: pass only {(holdsVMs ? "-VM" : "-VMGroupMember")}");
        foreach (var member in members)
        {
            if (!adds && !group.Has(member)) throw Refusal($"has no member {member}");
            if (adds && member.ComputerName != group.ComputerName) throw Refusal($"is on {group.ComputerName}, but {member} is on {member.ComputerName}");
            if (adds && member is VMGroup inner && inner.Reaches(group)) throw Refusal($"cannot have {inner}, because it would contain itself");
        }
        if (!ShouldProcess(group.Name, MyInvocation.MyCommand.Name)) return;
        if (adds && holdsVMs) Array.ForEach(VM, vm => Differences.CheckVersion(vm.Row, "6.2", "VM groups"));
        var (record, keys) = (group.Current, members.Select(VMGroup.KeyOf));
        VMGroup.Records(group.ComputerName).Put(group.Name, record with { Members = [.. adds ? record.Members.Union(keys) : record.Members.Except(keys)] });
        PassThrough(group);
    }
}

public abstract class AddVMGroupMemberBody() : VMGroupMemberCmdlet(adds: true);

public abstract class RemoveVMGroupMemberBody() : VMGroupMemberCmdlet(adds: false);

public abstract class RenameVMGroupBody : ComputerCmdlet
{
    public string[] Name { get; set; } = [Names.All];
    public Guid? Id { get; set; }
    public VMGroup[] VMGroup { get; set; }
    public string NewName { get; set; }

    protected override void Process()
    {
        if (VMGroup != null) ForEach(VMGroup, Rename);
        else ForEachComputer(computer => ForEach(Name, name => ForEach(GetVMGroupBody.Named(computer, name, Id), Rename)));
    }

    void Rename(VMGroup group)
    {
        if (group.IsDeleted) throw new HvlabException("unknown-group", $"VM group '{group}' has been deleted", ErrorCategory.ObjectNotFound, group);
        var oldName = group.Current.Name;
        if (!ShouldProcess(oldName, "Rename-VMGroup")) return;
        var records = PowerShell.VMGroup.Records(group.ComputerName);
        var renamed = group.Current with { Name = NewName };
        if (records.Find(NewName)?.Id == renamed.Id) records.Put(NewName, renamed);
        else
        {
            records.Add(NewName, renamed, "group-exists", "VM group");
            records.Remove(oldName);
        }
        PassThrough(new VMGroup(group.ComputerName, group.Current));
    }
}
