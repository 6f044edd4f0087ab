using Hvlab.Windows;

namespace Hvlab.Storage;

public sealed class StorageVolume(Volume volume, string node)
{
    public char? DriveLetter => volume.Letter;
    public string FileSystemLabel => volume.Label;
    public string FileSystem => volume.FileSystem;
    public string FileSystemType => volume.Letter != null ? "NTFS" : "CSVFS_NTFS";
    public string DriveType => "Fixed";
    public string HealthStatus => "Healthy";
    public string OperationalStatus => "OK";
    public ulong? SizeRemaining => volume.Free;
    public ulong? Size => volume.Size;
    public string Path => volume.UniqueId;
    public string UniqueId => volume.UniqueId;
    public string ObjectId => volume.UniqueId;
    public string PSComputerName => node;
    public uint AllocationUnitSize => Volume.BlockBytes;
    [Hidden, Newtonsoft.Json.JsonIgnore] public object DedupMode => Unmodelled.Read(this);
}

[Cmdlet(VerbsCommon.Get, "Volume")]
[OutputType(typeof(StorageVolume))]
[Help("Gets a node's drives and the shared volumes that are online.", Examples = ["Get-Volume | Where-Object FileSystem -eq CSVFS"])]
public sealed class GetVolumeCommand : StorageCommand
{
    [Parameter(Position = 0, HelpMessage = "Drive letters.")]
    public char[] DriveLetter { get; set; }

    [Parameter(HelpMessage = "Labels. A shared volume's is its name.")]
    [Alias("FriendlyName")]
    [SupportsWildcards]
    public string[] FileSystemLabel { get; set; }

    [Parameter(HelpMessage = @"Volume paths, such as \\?\Volume{GUID}\.")]
    [Alias("UniqueId", "ObjectId")]
    public string[] Path { get; set; }

    [Parameter(HelpMessage = "A path on the volume.")]
    public string FilePath { get; set; }

    [Parameter(ValueFromPipeline = true, HelpMessage = "A partition from Get-Partition.")]
    public Partition Partition { get; set; }

    protected override string InputNode => Partition?.PSComputerName;

    protected override IEnumerable<object> Objects(string node)
    {
        var volumes = new Machine(node).Volumes().ToList();
        var mountPoints = DriveLetter?.Select(letter => $@"{letter}:\").ToArray() ?? (FilePath == null ? null
            : [volumes.FindLast(volume => FileNameComparer.IsBelow(FilePath.Replace('/', '\\') + '\\', volume.MountPoint))?.MountPoint ?? FilePath]);
        volumes = Having(volumes, volume => volume.MountPoint, mountPoints, "volume");
        volumes = Having(volumes, volume => volume.UniqueId, Path?.Select(path => path.TrimEnd('\\') + '\\').ToArray(), "volume");
        return Having(volumes, volume => volume.Label, FileSystemLabel, "volume")
            .Where(volume => Partition?.AccessPaths.Contains(volume.UniqueId) ?? true).Select(volume => new StorageVolume(volume, node));
    }
}
