namespace Hvlab.Storage;

/// <summary>A LUN as one node sees it.</summary>
public sealed class Disk(JsonNode row, string node)
{
    JsonNode Paths => row.Rows("paths").First(paths => paths.Str("node") == node);

    public uint Number => (uint)row.Long("number");
    public string FriendlyName => "HVLAB iSCSI Disk";
    public string UniqueId => row.Str("id");
    public string BusType => "iSCSI";
    public ulong Size => (ulong)row.Long("size_bytes");
    public bool IsClustered => row.Bool("clustered");
    public bool CanPool => false;
    public string HealthStatus => Paths.Long("up") == 0 ? "Unhealthy" : Paths.Long("up") < Paths.Long("of") ? "Warning" : "Healthy";
    public string OperationalStatus => Paths.Long("up") == 0 ? "Lost Communication" : "OK";
    public string PSComputerName => node;
    [Hidden, Newtonsoft.Json.JsonIgnore] public string DeviceId => Number.ToString();
    [Hidden, Newtonsoft.Json.JsonIgnore] public string MediaType => "Unspecified";
    [Hidden, Newtonsoft.Json.JsonIgnore] public object SerialNumber => Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object Usage => Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object AllocatedSize => Unmodelled.Read(this);
}

/// <summary>A cmdlet of Windows' Storage module, which asks each of the given nodes.</summary>
public abstract class StorageCommand : HvlabCmdlet
{
    [Parameter(HelpMessage = "Nodes, or CIM sessions. Default: the session's node.")]
    [Alias("Session")]
    public string[] CimSession { get; set; } = ["localhost"];

    protected virtual IEnumerable<object> Objects(string node) => [];

    protected override void Process() => ForEach(CimSession, computer =>
    {
        var node = Node.Resolve(computer);
        Node.RequireReachable(node);
        WriteObject(Objects(node), enumerateCollection: true);
    });
}

[Cmdlet(VerbsCommon.Get, "PhysicalDisk")]
[OutputType(typeof(Disk))]
[Help("Gets the LUNs that a cluster's node sees. A node has no system disk.", Examples = ["Get-PhysicalDisk | Format-Table Number, Size, HealthStatus"])]
public sealed class GetPhysicalDiskCommand : StorageCommand
{
    protected override IEnumerable<object> Objects(string node)
    {
        var api = Api.OfNode(node)
            ?? throw new HvlabException("not-a-member", $"{node} is in no cluster, so hvlab does not know its disks", ErrorCategory.ResourceUnavailable, node);
        var seen = api.List($"/disks").Where(row => row.Rows("paths").Any(paths => paths.Str("node") == node));
        return seen.Select(row => new Disk(row, node)).OrderBy(disk => disk.Number);
    }
}

[Cmdlet(VerbsCommon.Get, "VirtualDisk")]
[Help("Gets the virtual disks of Storage Spaces. A cluster on a SAN has none.", Examples = ["Get-VirtualDisk"])]
public sealed class GetVirtualDiskCommand : StorageCommand;

[Cmdlet(VerbsCommon.Get, "StorageJob")]
[Help("Gets the repair jobs of Storage Spaces. A cluster on a SAN has none.", Examples = ["while (Get-StorageJob) { Start-Sleep 5 }"])]
public sealed class GetStorageJobCommand : StorageCommand;
