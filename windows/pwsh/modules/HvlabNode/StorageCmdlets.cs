using Hvlab.Windows;

namespace Hvlab.Storage;

/// <summary>A LUN as Get-PhysicalDisk shows it.</summary>
public sealed class Disk(NodeDisk disk)
{
    public uint Number => disk.Number;
    public string FriendlyName => disk.Model;
    public string UniqueId => disk.UniqueId;
    public string BusType => disk.Bus;
    public ulong Size => disk.Size;
    public bool IsClustered => disk.IsClustered;
    public bool CanPool => false;
    public string HealthStatus => disk.Health;
    public string OperationalStatus => disk.IsReachable ? "OK" : "Lost Communication";
    public string PSComputerName => disk.Node;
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

    /// <summary>The node of an object from the pipeline.</summary>
    protected virtual string InputNode => null;

    /// <summary>The items whose key is among those wanted, or all if none is. One that matches nothing is an error.</summary>
    protected List<T> Having<T>(IEnumerable<T> items, Func<T, object> key, Array wanted, string kind)
    {
        var all = items.ToList();
        if (wanted == null) return all;
        var found = new List<T>();
        ForEach(wanted.Cast<object>(), one => found.AddRange(Names.Select(all, item => key(item)?.ToString(), $"{one}", $"unknown-{kind}", kind)));
        return found;
    }

    protected override void Process() => ForEach(InputNode == null ? CimSession : [InputNode], computer =>
    {
        var node = Node.Resolve(computer);
        Node.RequireReachable(node);
        WriteObject(Objects(node), enumerateCollection: true);
    });
}

[Cmdlet(VerbsCommon.Get, "PhysicalDisk")]
[OutputType(typeof(Disk))]
[Help("Gets the LUNs that a cluster's node sees.", Examples = ["Get-PhysicalDisk | Format-Table Number, Size, HealthStatus"])]
public sealed class GetPhysicalDiskCommand : StorageCommand
{
    protected override IEnumerable<object> Objects(string node) => NodeDisk.Luns(node).Select(disk => new Disk(disk));
}

[Cmdlet(VerbsCommon.Get, "VirtualDisk")]
[Help("Gets the virtual disks of Storage Spaces. A cluster on a SAN has none.", Examples = ["Get-VirtualDisk"])]
public sealed class GetVirtualDiskCommand : StorageCommand;

[Cmdlet(VerbsCommon.Get, "StorageJob")]
[Help("Gets the repair jobs of Storage Spaces. A cluster on a SAN has none.", Examples = ["while (Get-StorageJob) { Start-Sleep 5 }"])]
public sealed class GetStorageJobCommand : StorageCommand;
