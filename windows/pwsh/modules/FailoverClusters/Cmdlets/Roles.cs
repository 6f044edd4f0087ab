namespace Microsoft.FailoverClusters.PowerShell;

public abstract class AddClusterVirtualMachineRoleBody : ScopedCmdlet
{
    public string VMName { get; set; }
    public string VirtualMachine { get; set; }
    public Guid VMId { get; set; }
    public string Name { get; set; }

    private protected override void Run()
    {
        var vm = Connection.Quorate.Get($"/vms/{Input as string ?? VMName ?? VirtualMachine ?? NameById()}")
            .Str("name");
        if (!ShouldProcess(vm, "Make the VM highly available"))
            return;
        foreach (var check in Api.Post($"/vms/{vm}/make-ha").Rows("checks"))
        {
            if (check.Str("result") == "Warning")
                WriteWarning(check.Str("message"));
        }
        if (Name is not null && !Names.Same(Name, vm))
            Unmodelled.Ignore(this, $"-Name has no effect in hvlab: the group is named {vm}, like its VM, not {Name}.");
        WriteObject(new ClusterGroup(Connection, vm));
    }

    string NameById()
    {
        if (VMId == Guid.Empty)
            throw ClusterCmdletException.Usage("Specify the VM with -VMName, with -VMId or in the pipeline.");
        return Connection.Quorate.List($"/vms").FirstOrDefault(row => row.Str("guid") == $"{VMId}")?.Str("name")
            ?? throw new HvlabException(
                "unknown-vm", $"No VM has the Id {VMId}: Get-VM lists them.", ErrorCategory.ObjectNotFound, VMId);
    }
}

public abstract class RemoveClusterGroupBody : ScopedCmdlet
{
    public string[] Name { get; set; }
    public Guid VMId { get; set; }
    public SwitchParameter RemoveResources { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void Run() => Each(TargetGroups(Name, VMId), given =>
    {
        var row = Connection.Groups.Fetch(given);
        var name = row.Str("name");
        if (row.Bool("core"))
            throw new HvlabException("core-group", $"{name} is a core group and cannot be removed.", target: name);
        if (!RemoveResources)
        {
            throw new HvlabException(
                "resources-remain", $"{name} has resources: pass -RemoveResources to remove them too.", target: name);
        }
        if (Confirm(name, "Remove the VM from the cluster", Force))
            Api.Post($"/vms/{name}/remove-role");
    });
}

public abstract class UpdateClusterVirtualMachineConfigurationBody : ScopedCmdlet
{
    public string[] Name { get; set; }
    public Guid VMId { get; set; }

    private protected override void Run()
    {
        if (Input is ClusterGroup or PipedVm || VMId != Guid.Empty)
            Each(TargetGroups(null, VMId), Refresh);
        else
            Each(Targets<ClusterResource>(Name, "resource"), name => Refresh(GroupOf(name)));
    }

    string GroupOf(string resource)
    {
        var row = Connection.Resources.Fetch(resource);
        return row.Str("type") is ClusterResourceType.Configuration or ClusterResourceType.VirtualMachine
            ? row.Str("group")
            : throw ClusterCmdletException.Usage($"{row.Str("name")} is not the configuration of a VM.");
    }

    void Refresh(string group)
    {
        if (!ShouldProcess(group, "Refresh the VM's configuration"))
            return;
        var row = Api.Post($"/groups/{group}/refresh");
        Array.ForEach(row.Strings("warnings"), WriteWarning);
        WriteObject(new ClusterResource(Connection, row.Str("name")));
    }
}

public abstract class GetClusterVMMonitoredItemBody : ScopedCmdlet
{
    public string[] VirtualMachine { get; set; }
    public Guid VMId { get; set; }

    private protected override void Run() => Each(
        (Input is ClusterResource { OwnerGroup: { } group }) ? [group.Key] : TargetGroups(VirtualMachine, VMId),
        name => WriteVerbose($"Nothing is monitored in {Connection.Groups.Fetch(name).Str("name")}."));
}
