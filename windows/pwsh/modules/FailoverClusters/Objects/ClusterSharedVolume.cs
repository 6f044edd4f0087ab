namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A Cluster Shared Volume. It has the name of its disk, not of its folder.</summary>
public sealed partial class ClusterSharedVolume : ClusterObject
{
    internal ClusterSharedVolume(Connection connection, string disk) : base(connection, disk) { }

    public override string Name
    {
        get => Key;
        set => Rename($"/resources/{Key}/rename", value);
    }

    public override string Id => Row.Str("guid");
    public ClusterResourceState State => ReadState<ClusterResourceState>(row => row.Str("resource_state"));
    public ClusterNode OwnerNode => ClusterNode.Named(Connection, Row.Str("owner"));
    public ClusterSharedVolumeInfo[] SharedVolumeInfo => [new(Row, Connection.VolumeFileSystem)];

    internal ClusterNode OwnNode => OwnerNode;

    internal override JsonNode CurrentRow => Connection.Volumes.Read(Key);

    private protected override RowCache RenamedIn => Connection.Resources;

    /// <summary>Returns a volume's folder as nodes see it.</summary>
    internal static string PathOf(JsonNode row) => @"C:\" + row.Str("path").Replace('/', '\\');

    /// <summary>Returns a volume's GUID path.</summary>
    internal static string DeviceOf(JsonNode row) => @"\\?\Volume{" + row.Str("guid") + @"}\";

    private protected override void KeepReleasedJson(Dictionary<string, object> fields)
    {
        var info = SharedVolumeInfo[0];
        fields[nameof(SharedVolumeInfo)] = info;
        if (info.MaintenanceMode)
            fields[nameof(State)] = "Online(Maintenance)";
    }
}

/// <summary>The volume on a shared disk, as it was when SharedVolumeInfo was read.</summary>
public sealed partial class ClusterSharedVolumeInfo
{
    readonly JsonNode row;

    internal ClusterSharedVolumeInfo(JsonNode row, string fileSystem)
    {
        this.row = row;
        Partition = new(row, fileSystem);
    }

    public ClusterSharedVolumeFaultState FaultState =>
        Enum.Parse<ClusterSharedVolumeFaultState>(row.Str("fault_state"));

    public string FriendlyVolumeName => ClusterSharedVolume.PathOf(row);
    public bool MaintenanceMode => row.Bool("maintenance");
    public ClusterDiskPartitionInfo Partition { get; }
    public bool RedirectedAccess => row.Bool("redirected");

    internal string OwnVolumeName => row.Str("name");
    internal ulong OwnSize => Partition.Size;
    internal ulong? OwnFreeSpace => (ulong?)row["free_bytes"]?.GetValue<long>();
}

/// <summary>The file system of a shared volume. Its usage is known only while a node serves it.</summary>
public sealed partial class ClusterDiskPartitionInfo
{
    readonly JsonNode row;

    internal ClusterDiskPartitionInfo(JsonNode row, string fileSystem)
    {
        this.row = row;
        FileSystem = fileSystem;
    }

    public string Name => ClusterSharedVolume.DeviceOf(row);
    public string FileSystem { get; }
    public bool IsNtfs => FileSystem == "NTFS";
    public ulong Size => (ulong)row.Long("size_bytes");

    public ulong? FreeSpace
    {
        get
        {
            if (row["free_bytes"] is not null)
                return (ulong)row.Long("free_bytes");
            Unmodelled.Warn($"The free space of {row.Str("disk")} is unknown: no node serves it.");
            return null;
        }
    }

    public ulong? UsedSpace => Size - FreeSpace;
    public float? PercentFree => 100f * FreeSpace / Size;
}

/// <summary>How one node reaches one shared volume.</summary>
public sealed class ClusterSharedVolumeStateInfo
{
    readonly JsonNode volume, access;

    internal ClusterSharedVolumeStateInfo(JsonNode volume, JsonNode access)
    {
        this.volume = volume;
        this.access = access;
    }

    public string Name => volume.Str("disk");
    public string VolumeName => ClusterSharedVolume.DeviceOf(volume);
    public string Node => access.Str("node");

    public ClusterSharedVolumeState? StateInfo => Reported<ClusterSharedVolumeState>("state_info");

    public string VolumeFriendlyName => volume.Str("name");

    public ClusterSharedVolumeFileSystemRedirectedIOReasons FileSystemRedirectedIOReason =>
        Enum.Parse<ClusterSharedVolumeFileSystemRedirectedIOReasons>(access.Str("file_system_reason"));

    public ClusterSharedVolumeBlockRedirectedIOReason? BlockRedirectedIOReason =>
        Reported<ClusterSharedVolumeBlockRedirectedIOReason>("block_reason");

    T? Reported<T>(string field) where T : struct, Enum
    {
        if (access.Str("access") != "unknown") return Enum.Parse<T>(access.Str(field));
        Unmodelled.Warn($"The access of {Node} to {Name} is unknown: this coordinator has no report of it.");
        return null;
    }
}
