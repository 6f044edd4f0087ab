namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet that turns maintenance mode or redirected access on or off.</summary>
public abstract class MaintenanceCmdlet : DiskCmdlet
{
    public string VolumeName { get; set; }

    private protected string[] DiskOfVolume =>
        VolumeName is null || Name is not null ? null : [Connection.Volumes.Fetch(VolumeName).Str("disk")];

    /// <summary>Turns "maintenance" or "redirect" on or off, and outputs the disk.</summary>
    private protected void Turn(JsonNode disk, string mode, bool on)
    {
        if (IsVolume(disk))
        {
            JsonNode Request() => Api.Post($"/volumes/{disk.Str("volume")}/{mode}", new { on });
            if (mode == "maintenance" && on)
                TurnOffVms(Connection.Volumes.Fetch(NameOf(disk)).Strings("vms"), () => Request());
            else
                Request();
            WriteObject(new ClusterSharedVolume(Connection, NameOf(disk)));
            return;
        }
        if (mode == "redirect")
            throw ClusterCmdletException.Usage($"{NameOf(disk)} is not a shared volume: it has no redirected access.");
        Api.Post($"/disks/{disk.Str("id")}/maintenance", new { on });
        WriteObject(new ClusterResource(Connection, NameOf(disk)));
    }

    /// <summary>Makes a request that turns VMs off, and waits until they are.</summary>
    void TurnOffVms(string[] vms, Action request) => WatchingMemory(MemoryWatch.OfVms(vms), () =>
    {
        var losesMemory = !Api.Supports("maintenance_offline_action") && vms.Any(vm => (bool?)Api.Get($"/vms/{vm}")["running"] != false);
        request();
        if (losesMemory) Gaps.Record(GapKind.Ignored, "OfflineAction", "Maintenance mode turns VMs off. Only a strict lab stops them by their OfflineAction.");
        foreach (var vm in vms)
            Poll(() => Api.Get($"/vms/{vm}"), row => row.Str("state") != "OfflinePending", Wait);
    });
}

public abstract class SuspendClusterResourceBody : MaintenanceCmdlet
{
    public SwitchParameter RedirectedAccess { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void Run() => EachDisk(
        disk =>
        {
            var name = NameOf(disk);
            var agreed = RedirectedAccess ? ShouldProcess(name, "Turn on redirected access")
                : IsVolume(disk) ? Confirm(name, "Turn on maintenance mode and take its VMs offline", Force)
                : ShouldProcess(name, "Turn on maintenance mode");
            if (agreed)
                Turn(disk, RedirectedAccess ? "redirect" : "maintenance", true);
        },
        DiskOfVolume);
}

public abstract class ResumeClusterResourceBody : MaintenanceCmdlet
{
    private protected override void Run() => EachDisk(
        disk =>
        {
            var redirected = IsVolume(disk) && !disk.Bool("maintenance");
            if (ShouldProcess(NameOf(disk), $"Turn off {(redirected ? "redirected access" : "maintenance mode")}"))
                Turn(disk, redirected ? "redirect" : "maintenance", false);
        },
        DiskOfVolume);
}

public abstract class RepairClusterSharedVolumeBody : ClusterCmdlet
{
    public string VolumeName { get; set; }
    public SwitchParameter ChkDsk { get; set; }

    private protected override void ProcessInput()
    {
        var connection = Connection.To(null);
        var volume = connection.Volumes.Fetch(VolumeName);
        var result = connection.Api.Post($"/volumes/{volume.Str("name")}/check");
        WriteObject(new ClusterSharedVolumeCheck(volume.Str("disk"), result.Bool("sound"), result.Strings("findings")));
    }
}
