namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>A cmdlet that can wait for a guest's heartbeat or address.</summary>
public abstract class GuestWaitCmdlet : VMOperationCmdlet
{
    public WaitVMTypes For { get; set; }
    public ushort Delay { get; set; }
    public int Timeout { get; set; }

    /// <summary>Why the guest will never report what is waited for, or null.</summary>
    protected string Obstacle(JsonNode row)
    {
        var wantsAddress = For == WaitVMTypes.IPAddress;
        if (!row.Bool("has_integration_services")) return "its guest has no integration services";
        if (!row.Bool(wantsAddress ? "data_exchange_service" : "heartbeat_service")) return "that integration service is disabled";
        return wantsAddress && !HasAddress(row) ? "it has no address" : null;
    }

    static bool HasAddress(JsonNode row) => row.Str("address") != "" || row.Rows("adapters").Any(adapter => Hvlab.Windows.Guest.AddressOf(row, adapter) != null);

    static bool ReportsAddress(JsonNode row) =>
        Hvlab.Windows.Guest.HasNoNetworkStack(row) ? row["guest_name"] != null && HasAddress(row) : row.Strings("guest_addresses").Length > 0;

    /// <param name="wasRestarted">Whether the VM must keep running. Otherwise it may yet be started.</param>
    private protected void AwaitGuest(Operation operation, VirtualMachine vm, bool wasRestarted)
    {
        var clock = System.Diagnostics.Stopwatch.StartNew();
        var nextCheckS = 0.0;
        operation.Wait(() =>
        {
            var waitedS = clock.Elapsed.TotalSeconds;
            var isLate = Timeout > 0 && waitedS >= Timeout;
            if (waitedS < nextCheckS && !isLate) return false;
            nextCheckS = waitedS + Delay;
            var row = vm.Refresh();
            if (For == WaitVMTypes.IPAddress ? ReportsAddress(row) : row.Str("heartbeat") == "Ok") return true;
            if (wasRestarted && VirtualMachine.StateOf(row) is VMState.Off or VMState.Saved)
                throw new HvlabException("start-failed", $"VM {vm.Name} stopped before it had its {For}: see hvlab events", ErrorCategory.OperationStopped, vm);
            if (isLate)
            {
                var message = $"VM {vm.Name} {(wasRestarted ? "was restarted, but " : "")}has no {For} after {Timeout} s";
                throw new HvlabException("timeout", message, ErrorCategory.OperationTimeout, vm);
            }
            operation.Progress($"Waiting for {For}", -1);
            return false;
        });
    }
}

public abstract class WaitVMBody : GuestWaitCmdlet
{
    protected override void Process(VirtualMachine vm)
    {
        if (For is WaitVMTypes.Reboot or WaitVMTypes.MemoryOperations) throw Unsupported($"hvlab cannot wait for {For}: use Heartbeat or IPAddress", vm);
        if (Obstacle(vm.Refresh()) is { } obstacle) throw Unsupported($"the {For} of VM {vm.Name} cannot be waited for: {obstacle}", vm);
        Run(vm.Name, operation =>
        {
            AwaitGuest(operation, vm, wasRestarted: false);
            return vm;
        });
    }
}
