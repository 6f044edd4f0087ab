using Hvlab.Windows;
using Newtonsoft.Json;

namespace Hvlab.Storage;

public sealed class StorageDisk(NodeDisk disk)
{
    public uint Number => disk.Number;
    public string FriendlyName => disk.Model;
    public string Model => disk.Model;
    public string UniqueId => disk.UniqueId;
    public string Guid => disk.Guid;
    public uint? Signature => null;
    public string BusType => disk.Bus;
    public ulong Size => disk.Size;
    public ulong AllocatedSize => disk.Volume == null ? 0 : Size;
    public string PartitionStyle => disk.Style;
    public uint NumberOfPartitions => disk.Volume == null ? 0u : 1u;
    public string HealthStatus => disk.Health;
    public string OperationalStatus => !disk.IsReachable ? "Lost Communication" : IsOffline ? "Offline" : "Online";
    public bool IsOffline => disk.IsOffline;
    public bool IsClustered => disk.IsClustered;
    public bool IsBoot => disk.IsSystem;
    public bool IsSystem => disk.IsSystem;
    public string PSComputerName => disk.Node;
    [Hidden, JsonIgnore] public uint DiskNumber => Number;
    [Hidden, JsonIgnore] public object IsReadOnly => Unmodelled.Read(this);
    [Hidden, JsonIgnore] public object Location => Unmodelled.Read(this);
    [Hidden, JsonIgnore] public object Path => Unmodelled.Read(this);
    [Hidden, JsonIgnore] public object SerialNumber => Unmodelled.Read(this);
}

public sealed class Partition(NodeDisk disk)
{
    public uint DiskNumber => disk.Number;
    public uint PartitionNumber => 1;
    public char DriveLetter => disk.IsSystem ? 'C' : '\0';
    public string[] AccessPaths => [disk.Volume.MountPoint, disk.Volume.UniqueId];
    public ulong? Size => disk.Volume.Size;
    public string Type => "Basic";
    public string Guid => $"{{{disk.Volume.Id}}}";
    public bool IsBoot => disk.IsSystem;
    public bool IsSystem => disk.IsSystem;
    public bool IsOffline => disk.Volume.Free == null;
    public string PSComputerName => disk.Node;
    [Hidden, JsonIgnore] public object DiskId => Unmodelled.Read(this);
    [Hidden, JsonIgnore] public object DiskPath => Unmodelled.Read(this);
    [Hidden, JsonIgnore] public object Offset => Unmodelled.Read(this);
}

[Cmdlet(VerbsCommon.Get, "Disk"), OutputType(typeof(StorageDisk))]
[Help("Gets a node's disks: number 0 with drive C:, and the LUNs that it sees.", Examples = ["Get-Disk | Where-Object IsClustered | Get-Partition"])]
public sealed class GetDiskCommand : StorageCommand
{
    [Parameter(Position = 0, HelpMessage = "Disk numbers."), Alias("DeviceId")] public uint[] Number { get; set; }
    [Parameter(HelpMessage = "The ids of LUNs."), Alias("Id")] public string[] UniqueId { get; set; }
    [Parameter(HelpMessage = "Models."), SupportsWildcards] public string[] FriendlyName { get; set; }
    [Parameter(ValueFromPipeline = true, HelpMessage = "A partition from Get-Partition.")] public Partition Partition { get; set; }

    protected override string InputNode => Partition?.PSComputerName;

    protected override IEnumerable<object> Objects(string node)
    {
        var disks = Having(NodeDisk.All(node), disk => disk.Number, Partition == null ? Number : [Partition.DiskNumber], "disk");
        disks = Having(disks, disk => disk.UniqueId, UniqueId, "disk");
        return Having(disks, disk => disk.Model, FriendlyName, "disk").Select(disk => new StorageDisk(disk));
    }
}

[Cmdlet(VerbsCommon.Get, "Partition"), OutputType(typeof(Partition))]
[Help("Gets the partitions of a node's disks: one for drive C:, and one for each shared volume.", Examples =
    [@"Get-Volume -FilePath C:\ClusterStorage\Volume1 | Get-Partition | Get-Disk"])]
public sealed class GetPartitionCommand : StorageCommand
{
    [Parameter(Position = 0, HelpMessage = "Disk numbers.")] public uint[] DiskNumber { get; set; }
    [Parameter(Position = 1, HelpMessage = "Partition numbers.")] public uint[] PartitionNumber { get; set; }
    [Parameter(HelpMessage = "Drive letters.")] public char[] DriveLetter { get; set; }
    [Parameter(ValueFromPipeline = true, HelpMessage = "A disk from Get-Disk.")] public StorageDisk Disk { get; set; }
    [Parameter(ValueFromPipeline = true, HelpMessage = "A volume from Get-Volume.")] public StorageVolume Volume { get; set; }

    protected override string InputNode => Disk?.PSComputerName ?? Volume?.PSComputerName;

    protected override IEnumerable<object> Objects(string node)
    {
        var partitions = NodeDisk.All(node).Where(disk => disk.Volume != null).Select(disk => new Partition(disk))
            .Where(one => (Disk == null || Disk.Number == one.DiskNumber) && (Volume == null || one.AccessPaths.Contains(Volume.Path)));
        partitions = Having(partitions, one => one.DiskNumber, DiskNumber, "partition");
        partitions = Having(partitions, one => one.PartitionNumber, PartitionNumber, "partition");
        return Having(partitions, one => one.DriveLetter, DriveLetter, "partition");
    }
}
