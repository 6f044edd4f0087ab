namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class EnableVMResourceMeteringBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => vm.Api.Patch($"/vms/{vm.CurrentName}", new { resource_metering = true });
}

public abstract class DisableVMResourceMeteringBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => vm.Api.Patch($"/vms/{vm.CurrentName}", new { resource_metering = false });
}

public abstract class ResetVMResourceMeteringBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => vm.Api.Delete($"/vms/{vm.CurrentName}/metering");
}

public abstract class MeasureVMBody : VMCmdlet
{
    protected override void Process(VirtualMachine vm) =>
        WriteObject(new VMMeteringReportForVirtualMachine(vm, vm.Api.Get($"/vms/{vm.CurrentName}/metering")));
}
