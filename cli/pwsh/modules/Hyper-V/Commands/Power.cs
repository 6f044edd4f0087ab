namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>Changes the power state of a VM and waits for it.</summary>
static class Power
{
    const string AlreadyThere = "The virtual machine is already in the specified state.";

    public static void Start(Operation operation, VirtualMachine vm) => KeepingMemory(vm, () =>
    {
        if (VirtualMachine.StateOf(vm.Refresh()) == VMState.Running) operation.Warn(AlreadyThere);
        else Request(vm, "start", "vm-on");
        Await(operation, vm, VMState.Running, "start-failed");
    });

    public static void Stop(Operation operation, VirtualMachine vm)
    {
        var row = vm.Refresh();
        if (VirtualMachine.StateOf(row) == VMState.Saved)
            throw new HvlabException("vm-saved", $"VM {row.Str("name")} is saved: start it first, or run Remove-VMSavedState", target: vm);
        if (VirtualMachine.StateOf(row) == VMState.Off && row.Str("wish") == "off") operation.Warn(AlreadyThere);
        else Request(vm, "stop", "vm-off");
        Await(operation, vm, VMState.Off, "stop-failed");
    }

    public static void Save(Operation operation, VirtualMachine vm) => KeepingMemory(vm, () =>
    {
        if (VirtualMachine.StateOf(vm.Refresh()) == VMState.Saved) operation.Warn(AlreadyThere);
        else Request(vm, "save", null);
        Await(operation, vm, VMState.Saved, "save-failed");
    });

    static void KeepingMemory(VirtualMachine vm, Action change) =>
        MemoryWatch.Run(vm.Api, MemoryWatch.OfVm(vm.CurrentName), null, change);

    /// <summary>`underWayCode` is the refusal that means that the change has been requested already.</summary>
    static void Request(VirtualMachine vm, string action, string underWayCode)
    {
        try { vm.Api.Post($"/vms/{vm.CurrentName}/{action}"); }
        catch (HvlabException error) when (error.Code == underWayCode) { }
    }

    /// <summary>Wait until the VM has settled, and throw if that is not in the wanted state.</summary>
    public static void Await(Operation operation, VirtualMachine vm, VMState wanted, string code)
    {
        JsonNode row = null;
        operation.Wait(() =>
        {
            var state = VirtualMachine.StateOf(row = vm.Refresh());
            if (state is not (VMState.Starting or VMState.Stopping or VMState.Saving or VMState.Other)) return true;
            operation.Progress(state == VMState.Other ? $"Waiting for {row.Str("node")}" : state.ToString(), -1);
            return false;
        });
        var reached = VirtualMachine.StateOf(row);
        if (reached == wanted) return;
        var reason = row.Str("reason") is { Length: > 0 } text ? text : $"hvlab events --group '{row.Str("name")}' shows why";
        throw new HvlabException(code, $"VM {row.Str("name")} is {reached}, not {wanted}: {reason}", ErrorCategory.OperationStopped, vm);
    }
}

[Cmdlet(VerbsLifecycle.Start, "VM", DefaultParameterSetName = ByName, SupportsShouldProcess = true), OutputType(typeof(VirtualMachine))]
[Help("Starts a VM, or resumes it from its saved state, and waits until it runs.", Examples = ["Start-VM web01"])]
public sealed class StartVM : VMOperationCmdlet
{
    protected override void Process(VirtualMachine vm) => Run(vm, operation => Power.Start(operation, vm));
}

[Cmdlet(VerbsLifecycle.Stop, "VM", DefaultParameterSetName = ByName, SupportsShouldProcess = true), OutputType(typeof(VirtualMachine))]
[Help("Turns a VM off, or saves it.", Description = "A guest has no operating system, so shutting down is turning off.", Examples = ["Get-VM | Stop-VM -Force"])]
public sealed class StopVM : VMOperationCmdlet
{
    [Parameter(HelpMessage = "Save its memory to a file.")] public SwitchParameter Save { get; set; }
    [Parameter(HelpMessage = "Turn it off. This is the default.")] public SwitchParameter TurnOff { get; set; }
    [Parameter(HelpMessage = "Ask no questions.")] public SwitchParameter Force { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (Save && TurnOff) throw new HvlabException("bad-request", "-Save cannot be combined with -TurnOff", ErrorCategory.InvalidArgument);
        Action<Operation, VirtualMachine> stop = Save ? Power.Save : Power.Stop;
        Run(vm, operation => stop(operation, vm));
    }
}

[Cmdlet(VerbsData.Save, "VM", DefaultParameterSetName = ByName, SupportsShouldProcess = true), OutputType(typeof(VirtualMachine))]
[Help("Writes the memory of a VM to a file and stops it.", Examples = ["Save-VM web01"])]
public sealed class SaveVM : VMOperationCmdlet
{
    protected override void Process(VirtualMachine vm) => Run(vm, operation => Power.Save(operation, vm));
}

[Cmdlet(VerbsLifecycle.Restart, "VM", DefaultParameterSetName = ByName, SupportsShouldProcess = true), OutputType(typeof(VirtualMachine))]
[Help("Turns a running VM off and on again.", Examples = ["Restart-VM web01 -Force"])]
public sealed class RestartVM : VMOperationCmdlet
{
    [Parameter(HelpMessage = "Do not ask for confirmation.")] public SwitchParameter Force { get; set; }
    [Parameter(HelpMessage = "Wait until it runs. This is the default.")] public SwitchParameter Wait { get; set; }
    [Parameter, NoEffect(WaitVMTypes.Heartbeat, WaitVMTypes.Reboot)] public WaitVMTypes For { get; set; }
    [Parameter, NoEffect] public ushort Delay { get; set; }
    [Parameter, NoEffect] public int Timeout { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (!Confirm(vm.Name, "Restart-VM", Force)) return;
        Run(vm.Name, operation =>
        {
            if (VirtualMachine.StateOf(vm.Refresh()) is VMState.Off or VMState.Saved)
                throw new HvlabException("vm-off", $"VM {vm.CurrentName} is not running: use Start-VM", target: vm);
            Power.Stop(operation, vm);
            Power.Start(operation, vm);
            return vm;
        });
    }
}

[Cmdlet(VerbsCommon.Remove, "VMSavedState", DefaultParameterSetName = ByName, SupportsShouldProcess = true)]
[Help("Discards the saved state of a VM.", Examples = ["Remove-VMSavedState web01"])]
public sealed class RemoveVMSavedState : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm)
    {
        if (ShouldChange(vm)) vm.Api.Post($"/vms/{vm.CurrentName}/discard-state");
    }
}
