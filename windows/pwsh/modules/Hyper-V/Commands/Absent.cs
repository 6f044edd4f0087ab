// Cmdlets that inventory and setup scripts call for things that a VM of hvlab does not have.
// They say so, or return nothing.

namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMReplicationBody : ComputerCmdlet
{
    public string[] VMName { get; set; } = [Names.All];
    public VirtualMachine[] VM { get; set; }

    protected override void Process() => ForEachVM(VM, VMName, vm => WriteVerbose($"VM {vm.Name} is not replicated."));
}

public abstract class GetVMFibreChannelHbaBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteVerbose($"VM {vm.Name} has no Fibre Channel adapter.");
}

public abstract class GetVMSecurityBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(new VMSecurity(vm));
}

public abstract class GetVMFloppyDiskDriveBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(vm.Floppy
        ?? throw new HvlabException("wrong-generation", $"VM {vm.Name} is of generation 2, which has no floppy drive", target: vm));
}

public abstract class GetVMVideoBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(new VMVideo(vm));
}

public abstract class GetVMConnectAccessBody : ComputerCmdlet
{
    public string[] VMName { get; set; } = [Names.All];
    public Guid[] VMId { get; set; }

    protected override void Process()
    {
        if (VMId == null) ForEachVM(null, VMName, Report);
        else ForEachComputer(computer => ForEach(VMId, id => ForEach(Names.Select(computer.VMs(), vm => $"{vm.Id}", $"{id}", "unknown-vm", "VM"), Report)));
    }

    void Report(VirtualMachine vm) => WriteVerbose($"Nobody was granted access to VM {vm.Name}.");
}

public abstract class GetVMNetworkAdapterRoutingDomainMappingBody : GetPortFeatureCmdlet
{
    protected override object Read(VMNetworkAdapter adapter) => Array.Empty<object>();
}

public abstract class GetVMNetworkAdapterTeamMappingBody : GetVMNetworkAdapterRoutingDomainMappingBody;

public abstract class GetVMSwitchTeamBody : SwitchCmdlet
{
    protected override void Process()
    {
        if (VMSwitch != null || Name != null) base.Process();
        else ForEachComputer(computer => WriteVerbose($"No switch of {computer.Name} has a team."));
    }

    protected override void Process(VMSwitch vmSwitch) =>
        throw new HvlabException("unknown-team", $"switch {vmSwitch.Name} has no team", ErrorCategory.ObjectNotFound, vmSwitch);
}

public abstract class EnableVMEventingBody : ComputerCmdlet
{
    protected override void Process() => ForEachComputer(computer => WriteVerbose($"The objects of {computer.Name} are always current."));
}
