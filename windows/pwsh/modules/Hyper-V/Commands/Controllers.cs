namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class ControllerCmdlet : ComponentCmdlet
{
    public int? ControllerNumber { get; set; }

    protected void WriteSelected(long count, Func<int, VMDriveController> create) =>
        WriteObject(Enumerable.Range(0, (int)count).Where(number => number == (ControllerNumber ?? number)).Select(create).ToList(), enumerateCollection: true);
}

public abstract class GetVMIdeControllerBody : ControllerCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteSelected(vm.OwnGeneration == 1 ? 2 : 0, number => new VMIdeController(vm, number));
}

public abstract class GetVMScsiControllerBody : ControllerCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteSelected(vm.Row.Long("scsi_controllers"), number => new VMScsiController(vm, number));
}

public abstract class AddVMScsiControllerBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm)
    {
        if (!ShouldChange(vm)) return;
        var count = (int)vm.Refresh().Long("scsi_controllers");
        if (count == 4) throw new HvlabException("too-many-controllers", $"VM {vm.Name} has 4 SCSI controllers, which is the limit", ErrorCategory.LimitsExceeded, vm);
        vm.Change(more: new Dictionary<string, object> { ["scsi_controllers"] = count + 1 });
        PassThrough(new VMScsiController(vm, count));
    }
}

public abstract class RemoveVMScsiControllerBody : ComponentCmdlet
{
    readonly List<VMScsiController> removed = [];

    public int ControllerNumber { get; set; }
    public VMScsiController[] VMScsiController { get; set; }

    protected override void Process()
    {
        if (VMScsiController != null) ForEach(VMScsiController, Remove);
        else base.Process();
    }

    protected override void Process(VirtualMachine vm) => Remove(new(vm, ControllerNumber));

    void Remove(VMScsiController controller)
    {
        if (!ShouldProcess($"SCSI controller {controller.ControllerNumber} of {controller.VMName}", "Remove-VMScsiController")) return;
        var movedUp = removed.Count(one => one.VMId == controller.VMId && one.ControllerNumber < controller.ControllerNumber);
        controller.Owner.Api.Delete($"/vms/{controller.Owner.CurrentName}/scsi-controllers/{controller.ControllerNumber - movedUp}");
        removed.Add(controller);
        PassThrough(controller);
    }
}
