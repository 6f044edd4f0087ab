using Hvlab.Windows;

namespace Hvlab.Cim;

/// <summary>A node's disks, partitions and shares, in root/cimv2 and in the namespace of the Storage module.</summary>
static class StorageClasses
{
    const string Win32 = CimClass.DefaultNamespace, Storage = "root/Microsoft/Windows/Storage";

    public static readonly CimClass[] All =
    [
        new(Win32, "Win32_DiskDrive", node => NodeDisk.All(node).Select(DiskDrive), Keys: "DeviceID"),
        new(Win32, "Win32_DiskPartition", node => Formatted(node).Select(DiskPartition), Keys: "DeviceID"),
        new(Win32, "Win32_Share", node => SmbShare.All(node).Select(Share)),
        new(Storage, "MSFT_Disk", node => NodeDisk.All(node).Select(Disk), Keys: "UniqueId"),
        new(Storage, "MSFT_Partition", node => Formatted(node).Select(Partition), Keys: "UniqueId"),
        new(Storage, "MSFT_Volume", node => new Machine(node).Volumes().Select(Volume), Keys: "UniqueId"),
    ];

    public static IEnumerable<Association> Associations =>
    [
        .. Association.Table(Win32, "Win32_", Association.Dependency, """
            DiskDriveToDiskPartition  DiskDrive.Index       DiskPartition.DiskIndex
            LogicalDiskToPartition    DiskPartition.letter  LogicalDisk.DeviceID
            """),
        .. Association.Table(Storage, "MSFT_", "Disk Partition", "DiskToPartition Disk.Number Partition.DiskNumber"),
        .. Association.Table(Storage, "MSFT_", "Partition Volume", "PartitionToVolume Partition.AccessPaths Volume.Path"),
    ];

    static IEnumerable<NodeDisk> Formatted(string node) => NodeDisk.All(node).Where(disk => disk.Volume != null);

    static Instance DiskDrive(NodeDisk disk) => new()
    {
        { "DeviceID", $@"\\.\PHYSICALDRIVE{disk.Number}" }, { "Name", $@"\\.\PHYSICALDRIVE{disk.Number}" }, { "Index", disk.Number },
        { "Caption", disk.Model }, { "Model", disk.Model }, { "InterfaceType", "SCSI" }, { "MediaType", "Fixed hard disk media" },
        { "Size", disk.Size }, { "Partitions", disk.Volume == null ? 0u : 1u }, { "Status", disk.IsReachable ? "OK" : "Lost Comm" }, { "SystemName", disk.Node },
    };

    static Instance DiskPartition(NodeDisk disk) => new(("letter", disk.IsSystem ? "C:" : null))
    {
        { "DeviceID", $"Disk #{disk.Number}, Partition #0" }, { "Name", $"Disk #{disk.Number}, Partition #0" }, { "DiskIndex", disk.Number }, { "Index", 0u },
        { "Size", disk.Volume.Size }, { "Type", "GPT: Basic Data" }, { "BootPartition", disk.IsSystem }, { "SystemName", disk.Node },
    };

    static Instance Share(SmbShare share) => new() { { "Name", share.Name }, { "Path", share.Path }, { "Description", share.Description }, { "Type", 0u } };

    static Instance Disk(NodeDisk disk) => new()
    {
        { "Number", disk.Number }, { "FriendlyName", disk.Model }, { "Model", disk.Model }, { "UniqueId", disk.UniqueId }, { "Guid", disk.Guid },
        { "Signature", null }, { "Size", disk.Size }, { "AllocatedSize", disk.Volume == null ? 0 : disk.Size },
        { "BusType", (ushort)(disk.IsSystem ? 14 : 9) }, { "PartitionStyle", (ushort)(disk.Style == "GPT" ? 2 : 0) },
        { "NumberOfPartitions", disk.Volume == null ? 0u : 1u }, { "IsClustered", disk.IsClustered }, { "IsOffline", disk.IsOffline },
        { "IsBoot", disk.IsSystem }, { "IsSystem", disk.IsSystem },
        { "HealthStatus", (ushort)Array.IndexOf(["Healthy", "Warning", "Unhealthy"], disk.Health) },
    };

    static Instance Partition(NodeDisk disk) => new()
    {
        { "DiskNumber", disk.Number }, { "PartitionNumber", 1u }, { "UniqueId", disk.Volume.Id }, { "DriveLetter", disk.IsSystem ? 'C' : '\0' },
        { "AccessPaths", new[] { disk.Volume.MountPoint, disk.Volume.UniqueId } }, { "Size", disk.Volume.Size }, { "IsBoot", disk.IsSystem },
    };

    static Instance Volume(Volume volume) => new()
    {
        { "DriveLetter", volume.Letter }, { "FileSystemLabel", volume.Label }, { "FileSystem", volume.FileSystem },
        { "Path", volume.UniqueId }, { "UniqueId", volume.UniqueId }, { "ObjectId", volume.UniqueId }, { "DriveType", 3u },
        { "Size", volume.Size }, { "SizeRemaining", volume.Free },
    };
}
