namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterSharedVolumeBody : ScopedCmdlet
{
    public string[] Name { get; set; }

    private protected override void Run()
    {
        var volumes = Connection.Volumes;
        if (Input is ClusterNode node)
            WriteContained(volumes, volumes.FetchAll().FindAll(node.Owns), Name, Create);
        else
            WriteMatching(volumes, Targets<ClusterSharedVolume>(Name ?? [Names.All], "shared volume"), Create);
    }

    static ClusterSharedVolume Create(Connection connection, string disk) => new(connection, disk);
}

public abstract class GetClusterSharedVolumeStateBody : ScopedCmdlet
{
    public string[] Name { get; set; }
    public string[] Node { get; set; }

    private protected override void Run()
    {
        var nodes = ClusterNode.PlainNames(Input is ClusterNode node ? node.Key : Node)
            .SelectMany(pattern => Find(Connection.Nodes, pattern))
            .Select(Connection.Nodes.KeyOf)
            .ToHashSet();
        var all = Input is not ClusterNode && Node is null;
        var names = Input is ClusterNode ? Name ?? [Names.All] : Targets<ClusterSharedVolume>(Name ?? [Names.All], "shared volume");
        Each(names, pattern => WriteObject(
            from volume in Find(Connection.Volumes, pattern)
            from access in volume.Rows("nodes")
            where all || nodes.Contains(access.Str("node"))
            select new ClusterSharedVolumeStateInfo(volume, access),
            true));
    }
}

public abstract class AddClusterSharedVolumeBody : DiskCmdlet
{
    private protected override void Run() => EachDisk(disk =>
    {
        var name = NameOf(disk);
        if (!ShouldProcess(name, "Convert the disk to a shared volume"))
            return;
        Api.Post($"/volumes", new { disk = name });
        try
        {
            Await(Connection.Volumes, name, $"Adding {name}", row => row.Str("resource_state") == "Online");
        }
        catch (HvlabException error) when (error.Code == "unknown-volume")
        {
            // The disk is back in Available Storage, and its row says why.
            throw Failure("volume-failed", Api.Get($"/disks/{name}"), "did not become a shared volume");
        }
        WriteObject(new ClusterSharedVolume(Connection, name));
    });
}

public abstract class RemoveClusterSharedVolumeBody : ScopedCmdlet
{
    const double ReleaseTimeoutS = 60;

    public string[] Name { get; set; }

    private protected override void Run() => Each(Targets<ClusterSharedVolume>(Name, "shared volume"), name =>
    {
        var volume = Connection.Volumes.Fetch(name);
        var disk = volume.Str("disk");
        if (!ShouldProcess(disk, "Return the shared volume to Available Storage"))
            return;
        Api.Delete($"/volumes/{volume.Str("name")}");
        Poll(
            () => Api.Get($"/disks/{disk}"),
            row => string.IsNullOrEmpty(row.Str("volume")) && row.Str("state") == "Online",
            ReleaseTimeoutS);
        WriteObject(new ClusterResource(Connection, disk));
    });
}

public abstract class MoveClusterSharedVolumeBody : WaitingCmdlet
{
    public string[] Name { get; set; }
    public string Node { get; set; }

    private protected override void Run() => Each(Targets<ClusterSharedVolume>(Name, "shared volume"), name =>
    {
        var volume = Connection.Volumes.Fetch(name);
        var (disk, to) = (volume.Str("disk"), ClusterNode.PlainName(Node));
        if (!ShouldProcess(disk, $"Move the shared volume to {to ?? "the best node"}"))
            return;
        to = Api.Post($"/volumes/{volume.Str("name")}/move", new { to }).Str("moving_to") ?? to;
        static bool IsServed(JsonNode row) => row["moving_to"] is null && row.Str("resource_state") == "Online";
        var row = Await(Connection.Volumes, disk, $"Moving {disk}", IsServed);
        if (IsServed(row) && to is not null && !Names.Same(row.Str("owner") ?? "", to))
            throw Failure("volume-failed", row, $"is owned by {row.Str("owner")} instead of {to}");
        WriteObject(new ClusterSharedVolume(Connection, disk));
    });
}
