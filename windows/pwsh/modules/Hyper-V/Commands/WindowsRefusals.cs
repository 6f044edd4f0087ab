#nullable enable
using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>What Hyper-V refuses and the coordinator accepts. A strict lab refuses it, and others list a gap.</summary>
/// <remarks>A rule that names no source is on the cmdlet's reference page.</remarks>
static class WindowsRefusals
{
    const int VhdxSizeStep = 4096;

    /// <param name="changes">Settings by their names in the API.</param>
    public static void CheckChange(VirtualMachine vm, JsonObject changes)
    {
        // dsccommunity/HyperVDsc#216
        var isRunning = vm.State is not (VMState.Off or VMState.Saved);
        if (isRunning && changes.Str("stop_action") is { } action && !Names.Same(action, $"{vm.StopActionOnWindows}"))
            Refuse("-AutomaticStopAction", "vm-on", $"VM {vm.Name} is running: turn it off to change its stop action");

        // Altaro's article on the checkpoint file location
        if (changes.Str("checkpoint_path") is not { } folder || vm.ParentSnapshotId == null) return;
        if (FileNameComparer.Same(folder.TrimEnd('\\'), vm.SnapshotFileLocation.TrimEnd('\\'))) return;
        var message = $"VM {vm.Name} has checkpoints: remove them, or change their location with Move-VMStorage";
        Refuse("-SnapshotFileLocation", "has-checkpoints", message);
    }

    /// <summary>PowerShell/PowerShell#25761 is the only report.</summary>
    public static void CheckNewDisk(string path, ulong sizeBytes)
    {
        if (DiskFormat.IsVhdx(path) && sizeBytes % VhdxSizeStep != 0)
            Refuse("size of a VHDX", "out-of-range", $"The size of a VHDX must be a multiple of {VhdxSizeStep} bytes");
    }

    /// <summary>A disk on shared storage can be read only on the node that uses it.</summary>
    public static void CheckDiskRead(Computer computer, string path, VirtualMachine user)
    {
        if (user.ComputerName == computer.Name) return;
        var message = $"{path} is in use by VM {user.Name}: pass -ComputerName {user.ComputerName}";
        Refuse("Get-VHD", "vhd-busy", message);
    }

    public static void CheckRemoval(VMGroup group)
    {
        if (group.VMMembers?.Any() == true || group.VMGroupMembers?.Any() == true)
            Refuse("Remove-VMGroup", "group-not-empty", $"VM group {group.Name} has members: remove them first");
    }

    public static void CheckAcl(VMNetworkAdapterAclAction? action, bool hasMacAddress)
    {
        if (action == VMNetworkAdapterAclAction.Meter && hasMacAddress)
            Refuse("-Action Meter", "bad-request", "An ACL that meters takes IP addresses, not MAC addresses");
    }

    public static void CheckDefaultFlow(VMSwitch found, Dictionary<string, object> changes)
    {
        var mode = found.BandwidthReservationMode;
        var takesWeights = mode is VMSwitchBandwidthMode.Weight or VMSwitchBandwidthMode.Default;
        if (!changes.ContainsKey(takesWeights ? "default_flow_bandwidth" : "default_flow_weight")) return;
        var parameter = takesWeights ? "-DefaultFlowMinimumBandwidthAbsolute" : "-DefaultFlowMinimumBandwidthWeight";
        var message = $"{parameter} does not suit the mode {mode} of switch {found.Name}: "
            + "choose the mode with New-VMSwitch -MinimumBandwidthMode";
        Refuse(parameter, "bad-switch", message);
    }

    static void Refuse(string name, string code, string message) =>
        Personality.Refuse(name, new HvlabException(code, $"{message}."));
}
