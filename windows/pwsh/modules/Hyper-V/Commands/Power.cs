namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>Changes the power state of a VM and waits for it.</summary>
static class Power
{
    const string AlreadyThere = "The virtual machine is already in the specified state.";

    /// <summary>The time that Stop-VM's reference page gives a guest under -Force.</summary>
    const int WindowsShutdownTimeoutS = 300;

    public static void Start(Operation operation, VirtualMachine vm) => KeepingMemory(vm, () =>
    {
        if (VirtualMachine.StateOf(vm.Refresh()) == VMState.Running) operation.Warn(AlreadyThere);
        else if (vm.Row.Bool("paused")) Request(vm, "resume", "not-paused");
        else Request(vm, "start", "vm-on");
        Await(operation, vm, VMState.Running, "start-failed");
    });

    public static void Stop(Operation operation, VirtualMachine vm, bool turnOff = true, bool force = false)
    {
        var row = vm.Refresh();
        if (VirtualMachine.StateOf(row) == VMState.Saved)
            throw new HvlabException("vm-saved", $"VM {row.Str("name")} is saved: start it first, or run Remove-VMSavedState", target: vm);
        if (VirtualMachine.StateOf(row) == VMState.Off && row.Str("wish") == "off") operation.Warn(AlreadyThere);
        else if (turnOff || !AskToShutDown(operation, vm, force)) Request(vm, "stop", "vm-off");
        Await(operation, vm, VMState.Off, "stop-failed");
        if (turnOff || row.Str("power_state") == "Off") return;
        if (vm.Row.Str("shutdown_failure") is not { Length: > 0 } reason) return;
        var message = $"VM {vm.Name} did not shut down and was turned off: {reason}.";
        if (force || !Personality.IsStrict) operation.Warn(message);
        else operation.WarnOfGap("Stop-VM", $"{message} Without -Force, Windows may leave it running.");
    }

    /// <summary>Returns false if the guest cannot be asked, and -Force allows turning it off instead.</summary>
    static bool AskToShutDown(Operation operation, VirtualMachine vm, bool force)
    {
        var body = Personality.IsStrict ? new { timeout_s = WindowsShutdownTimeoutS } : null;
        try { Request(vm, "shut-down", "vm-off", body); }
        catch (HvlabException error) when (force && error.Code is "no-shutdown-service" or "shutdown-disabled" or "vm-paused" or "vm-pending")
        {
            operation.Warn($"VM {vm.Name} cannot be asked to shut down, so it is turned off.");
            return false;
        }
        return true;
    }

    public static void SetPaused(Operation operation, VirtualMachine vm, bool isPaused)
    {
        var (action, wanted) = isPaused ? ("pause", VMState.Paused) : ("resume", VMState.Running);
        var row = vm.Refresh();
        if (VirtualMachine.StateOf(row) == wanted && row.Bool("paused") == isPaused) operation.Warn(AlreadyThere);
        else Request(vm, action, isPaused ? "vm-paused" : "not-paused");
        Await(operation, vm, wanted, $"{action}-failed");
    }

    const int SaveFailedEvent = 9035;

    public static void Save(Operation operation, VirtualMachine vm) => KeepingMemory(vm, () =>
    {
        if (VirtualMachine.StateOf(vm.Refresh()) == VMState.Saved) operation.Warn(AlreadyThere);
        else Request(vm, "save", null);
        try { Await(operation, vm, VMState.Saved, "save-failed"); }
        catch (HvlabException error) when (error.Code == "save-failed" && vm.Row.Str("wish") == "on")
        {
            var reason = vm.Api.List($"/log?group={vm.CurrentName}&id={SaveFailedEvent}&limit=1").LastOrDefault().Str("text");
            throw new HvlabException(error.Code, reason ?? error.Message, error.Category, vm);
        }
    });

    static void KeepingMemory(VirtualMachine vm, Action change) =>
        MemoryWatch.Run(vm.Api, MemoryWatch.OfVm(vm.CurrentName), null, change);

    /// <summary>`underWayCode` is the refusal that means that the change has been requested already.</summary>
    static void Request(VirtualMachine vm, string action, string underWayCode, object body = null)
    {
        try { vm.Api.Post($"/vms/{vm.CurrentName}/{action}", body); }
        catch (HvlabException error) when (error.Code == underWayCode) { }
    }

    /// <summary>Wait until the VM has settled, and throw if that is not in the wanted state.</summary>
    public static void Await(Operation operation, VirtualMachine vm, VMState wanted, string code)
    {
        JsonNode row = null;
        operation.Wait(() =>
        {
            var state = VirtualMachine.StateOf(row = vm.Refresh());
            if (state is not (VMState.Starting or VMState.Stopping or VMState.Saving or VMState.Pausing or VMState.Resuming or VMState.Other)) return true;
            operation.Progress(state == VMState.Other ? $"Waiting for {row.Str("node")}" : state.ToString(), -1);
            return false;
        });
        var reached = VirtualMachine.StateOf(row);
        if (reached == wanted) return;
        var reason = row.Str("reason") is { Length: > 0 } text ? text : $"hvlab events --group {HvlabProgram.Quote(row.Str("name"))} shows why";
        throw new HvlabException(code, $"VM {row.Str("name")} is {reached}, not {wanted}: {reason}", ErrorCategory.OperationStopped, vm);
    }
}

public abstract class StartVMBody : VMOperationCmdlet
{
    protected override void Process(VirtualMachine vm) => Run(vm, operation =>
    {
        if (Personality.IsStrict) RefuseOnPausedNode(vm);
        Power.Start(operation, vm);
    });

    /// <summary>MS-CMRP 3.1.4.2.70. The API does not refuse it, because Restart-VM must start its VM again.</summary>
    static void RefuseOnPausedNode(VirtualMachine vm)
    {
        const uint sharingPaused = 0x80070046;
        var row = vm.Refresh();
        if (!row.Bool("clustered") || VirtualMachine.StateOf(row) is not (VMState.Off or VMState.Saved)) return;
        var node = row.Str("node");
        if (vm.Api.Get($"/nodes/{node}").Str("state") != "Paused") return;
        var message = $"VM {vm.Name} is on the paused node {node}: resume the node, or move the VM's group";
        throw new HvlabException("node-paused", message, target: vm).WithHResult(sharingPaused);
    }
}

public abstract class StopVMBody : VMOperationCmdlet
{
    public SwitchParameter Save { get; set; }
    public SwitchParameter TurnOff { get; set; }
    public SwitchParameter Force { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (Save && TurnOff) throw new HvlabException("bad-request", "-Save cannot be combined with -TurnOff", ErrorCategory.InvalidArgument);
        if (Save) Run(vm, operation => Power.Save(operation, vm));
        else Run(vm, operation => Power.Stop(operation, vm, TurnOff, Force));
    }
}

public abstract class SuspendVMBody : VMOperationCmdlet
{
    protected override void Process(VirtualMachine vm) => Run(vm, operation => Power.SetPaused(operation, vm, true));
}

public abstract class ResumeVMBody : VMOperationCmdlet
{
    protected override void Process(VirtualMachine vm) => Run(vm, operation => Power.SetPaused(operation, vm, false));
}

public abstract class SaveVMBody : VMOperationCmdlet
{
    protected override void Process(VirtualMachine vm) => Run(vm, operation => Power.Save(operation, vm));
}

public abstract class RestartVMBody : GuestWaitCmdlet
{
    public SwitchParameter Force { get; set; }
    public SwitchParameter Wait { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (!Confirm(vm.Name, "Restart-VM", Force)) return;
        var waits = Wait || (Given(nameof(For)) ?? Given(nameof(Timeout)) ?? Given(nameof(Delay))) != null;
        Run(vm.Name, operation =>
        {
            if (VirtualMachine.StateOf(vm.Refresh()) is VMState.Off or VMState.Saved)
                throw new HvlabException("vm-off", $"VM {vm.CurrentName} is not running: use Start-VM", target: vm);
            Power.Stop(operation, vm);
            Power.Start(operation, vm);
            if (waits) AwaitGuest(operation, vm);
            return vm;
        });
    }

    void AwaitGuest(Operation operation, VirtualMachine vm)
    {
        if (For is WaitVMTypes.Reboot or WaitVMTypes.MemoryOperations) return; // both hold once it runs
        if (Obstacle(vm.Refresh()) is { } obstacle)
            operation.WarnOfGap("Restart-VM -For", $"VM {vm.Name} was restarted, but its {For} cannot be waited for: {obstacle}.");
        else AwaitGuest(operation, vm, wasRestarted: true);
    }
}

public abstract class RemoveVMSavedStateBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm)
    {
        if (ShouldChange(vm)) vm.Api.Post($"/vms/{vm.CurrentName}/discard-state");
    }
}
