using Hvlab.Windows;

namespace Hvlab.Storage;

public sealed class StorageVolume(Volume volume, string node)
{
    public char? DriveLetter => volume.IsSystem ? 'C' : null;
    public string FileSystemLabel => volume.Label;
    public string FileSystem => volume.FileSystem;
    public string FileSystemType => volume.IsSystem ? "NTFS" : "CSVFS_NTFS";
    public string DriveType => "Fixed";
    public string HealthStatus => "Healthy";
    public string OperationalStatus => "OK";
    public ulong? SizeRemaining => volume.Free;
    public ulong? Size => volume.Size;
    public string Path => volume.UniqueId;
    public string UniqueId => volume.UniqueId;
    public string PSComputerName => node;
    [Hidden, Newtonsoft.Json.JsonIgnore] public object AllocationUnitSize => Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object DedupMode => Unmodelled.Read(this);
}

[Cmdlet(VerbsCommon.Get, "Volume")]
[OutputType(typeof(StorageVolume))]
[Help("Gets a node's drive C: and the shared volumes that are online.", Examples = ["Get-Volume | Where-Object FileSystem -eq CSVFS"])]
public sealed class GetVolumeCommand : HvlabCmdlet
{
    [Parameter(Position = 0, HelpMessage = "Drive letters.")]
    public char[] DriveLetter { get; set; }

    [Parameter(HelpMessage = "Labels. A shared volume's is its name.")]
    [Alias("FriendlyName")]
    [SupportsWildcards]
    public string[] FileSystemLabel { get; set; }

    [Parameter(HelpMessage = @"Volume paths, such as \\?\Volume{GUID}\.")]
    [Alias("UniqueId")]
    public string[] Path { get; set; }

    [Parameter(HelpMessage = "A path on the volume.")]
    public string FilePath { get; set; }

    [Parameter(HelpMessage = "Nodes, or CIM sessions. Default: the session's node.")]
    [Alias("Session")]
    public string[] CimSession { get; set; } = ["localhost"];

    protected override void Process() => ForEach(CimSession, computer =>
    {
        var node = Node.Resolve(computer);
        Node.RequireReachable(node);
        var volumes = new Machine(node).Volumes().ToList();
        void Write(string[] wanted, Func<Volume, string> key) => ForEach(wanted, one =>
            WriteObject(Names.Select(volumes, key, one, "unknown-volume", "volume").Select(volume => new StorageVolume(volume, node)), enumerateCollection: true));

        if (DriveLetter != null) Write([.. DriveLetter.Select(letter => $@"{letter}:\")], volume => volume.MountPoint);
        else if (Path != null) Write([.. Path.Select(path => path.TrimEnd('\\') + '\\')], volume => volume.UniqueId);
        else if (FilePath == null) Write(FileSystemLabel ?? ["*"], volume => volume.Label);
        else Write([volumes.FindLast(volume => (FilePath.Replace('/', '\\') + '\\').StartsWith(volume.MountPoint, StringComparison.OrdinalIgnoreCase))?.MountPoint ?? FilePath],
            volume => volume.MountPoint);
    });
}
