namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterAvailableDiskBody : ScopedCmdlet
{
    private protected override void Run()
    {
        RequireClusterInput();
        foreach (var row in Connection.Disks.FetchAll().Where(row => !row.Bool("clustered")))
            WriteObject(new ClusterDiskInfo(Connection, row));
    }
}

/// <summary>A cmdlet that takes disks as names, resources, shared volumes or available disks.</summary>
public abstract class DiskCmdlet : WaitingCmdlet
{
    public string[] Name { get; set; }

    /// <summary>Runs an action for the row of each disk.</summary>
    private protected void EachDisk(Action<JsonNode> action, string[] fallback = null) => Each(
        // Without the parentheses, the compiler of PowerShell 7.5 takes `ClusterSharedVolume ? [` for an array type.
        (Input is ClusterResource or ClusterSharedVolume)
            ? [((ClusterObject)Input).Key]
            : Targets<ClusterDiskInfo>(Name ?? fallback, "disk"),
        name => action(Connection.Disks.Fetch(name)));

    private protected static string NameOf(JsonNode disk) =>
        disk.Str("name") is { Length: > 0 } name ? name : disk.Str("id");

    private protected static bool IsVolume(JsonNode disk) => !string.IsNullOrEmpty(disk.Str("volume"));
}

public abstract class AddClusterDiskBody : DiskCmdlet
{
    private protected override void Run() => EachDisk(disk =>
    {
        if (!ShouldProcess(NameOf(disk), "Add the disk to the cluster"))
            return;
        var id = disk.Str("id");
        Api.Post($"/disks", new { disk = id });
        var name = Api.Get($"/disks/{id}").Str("name");
        Await(Connection.Resources, name, $"Adding {name}", row => row.Str("state") == "Online");
        WriteObject(new ClusterResource(Connection, name));
    });
}

public abstract class RemoveClusterResourceBody : ScopedCmdlet
{
    const double ReleaseTimeoutS = 60;

    public string[] Name { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void Run() => Each(Targets<ClusterResource>(Name, "resource"), given =>
    {
        var row = Connection.Resources.Fetch(given);
        var (name, id) = (row.Str("name"), row.Str("disk_id"));
        if (row.Str("type") != ClusterResourceType.PhysicalDisk)
        {
            throw ClusterCmdletException.NotSupported(
                $"{name} is not a disk and cannot be removed. Remove-ClusterGroup removes a VM's resources.");
        }
        if (!Confirm(name, "Remove the disk from the cluster", Force))
            return;
        Api.Delete($"/disks/{id}");
        bool IsReleased() => !Api.List($"/disks").Any(disk => disk.Str("id") == id && disk.Bool("clustered"));
        if (!WaitUntil(IsReleased, ReleaseTimeoutS))
        {
            throw new HvlabException("inconclusive", $"{name} is still being released by its owner: check again later.", target: name)
            {
                ExitCode = HvlabException.ExitInconclusive,
            };
        }
    });
}

public abstract class ClearClusterDiskReservationBody : ClusterCmdlet
{
    public string[] Node { get; set; }
    public uint[] Disk { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void ProcessInput() =>
        Each(ClusterNode.PlainNames(Node ?? ["."]), node => Each(Disk, disk =>
        {
            if (Confirm($"disk {disk} on {node}", "Clear the persistent reservation", Force))
                (Api.OfNode(node) ?? Api.Lab).Post($"/disks/{disk}/clear-reservation", new { node });
        }));
}
