#nullable enable
using System.IO;

namespace Hvlab.Windows;

/// <summary>What a Windows path is: a disk of the lab, an ordinary file or folder, or nothing.</summary>
/// <remarks>
/// The coordinator knows only disks, and a node's drive holds only ordinary files and placeholders. So a disk can
/// arrive at the path of a file, as through `hvlab vhd create`. Such a path has no target: resolving it is an error.
/// </remarks>
public sealed class PathTarget
{
    readonly string path;
    readonly Lazy<JsonNode?> disk;
    readonly Lazy<string?> ordinaryFile;

    // Each half is looked up only if it matters: the disk may cost requests, and the file may be locked.
    PathTarget(string path, Func<string?> findRealPath, Func<JsonNode?> findDisk)
    {
        this.path = path;
        disk = new(findDisk);
        ordinaryFile = new(() => findRealPath() is { } real && IsOrdinary(real) ? real : null);
    }

    /// <summary>The row of the disk, or of the checkpoint's file, or null.</summary>
    public JsonNode? Disk => disk.Value;

    /// <summary>The Linux path of the ordinary file or folder, or null.</summary>
    public string? OrdinaryFile => ordinaryFile.Value;

    /// <summary>Resolve a full path on drive C: of any node, for a cmdlet. This changes no file.</summary>
    public static PathTarget OnNode(Api cluster, string node, string path)
    {
        if (path is not ['C' or 'c', ':', ..] || !WindowsPath.HasDrive(path)) return new(path, () => null, () => null);
        var full = WindowsPath.GetFullPath(path);
        var target = new PathTarget(full, () => RealPath(node, full), () => CheckpointFiles.At(cluster, full)
            ?? DisksOn(cluster, node).FirstOrDefault(row => FileNameComparer.Same(row.Str("full_path"), full)));
        return target.OrdinaryFile != null && target.Disk != null ? throw target.Conflict() : target;
    }

    /// <summary>Resolve a path as the DriveFilter gets it. The volume mirror says where the disks are.</summary>
    internal static PathTarget InSession(string path)
    {
        if (VolumeMirror.Disks.ContainsKey(path) || VolumeMirror.IsPlaceholder(path) || HasDiskName(path))
        {
            VolumeMirror.Expire();
            VolumeMirror.Update();
        }
        var disks = VolumeMirror.Disks;
        var target = new PathTarget(path, () => SystemDrive.ToReal(path), () => disks.GetValueOrDefault(path));
        return target.Disk != null && target.OrdinaryFile != null ? throw target.Conflict() : target;
    }

    /// <summary>A disk whose placeholder belongs inside a Linux folder, even if it is not shown yet, or null.</summary>
    public static JsonNode? DiskBelow(Api cluster, string real)
    {
        if (SystemDrive.OnDrive(real) is not var (node, folder)) return null;
        return DisksOn(cluster, node).FirstOrDefault(row => FileNameComparer.IsBelow(row.Str("full_path"), folder));
    }

    static IEnumerable<JsonNode> DisksOn(Api cluster, string node) =>
        cluster.List($"/vhds").Where(row => IsPresentOn(node, row));

    /// <summary>Whether a disk has a file, on a shared volume or on this node's own drives.</summary>
    public static bool IsPresentOn(string node, JsonNode disk) =>
        !disk.Bool("missing") && IsVisibleOn(node, disk.Str("volume"));

    /// <summary>Whether a row's `volume` is a shared volume, or local to this node.</summary>
    internal static bool IsVisibleOn(string node, string volume) =>
        !volume.Contains(':') || volume.StartsWith($"{node}:", StringComparison.Ordinal);

    /// <summary>The Linux path behind a path on a node's C:. Throws if a link leads off the drive.</summary>
    public static string RealPath(string node, string path) =>
        FollowLinks(SystemDrive.Root(node) + Path.GetFullPath("/" + path[2..].Replace('\\', '/')));

    /// <summary>A Linux path without the links of a drive, which a node would follow wherever they lead.</summary>
    public static string FollowLinks(string path)
    {
        try
        {
            return SystemDrive.ToReal(path, followsLink: true).TrimEnd('/');
        }
        catch (OutsideDriveException error)
        {
            throw new HvlabException("bad-path", error.Message, ErrorCategory.InvalidArgument, path);
        }
    }

    /// <summary>An empty file is none: it may be a placeholder that another session is about to write.</summary>
    static bool IsOrdinary(string real) => FileCalls.Unfiltered(() =>
        Directory.Exists(real) || VolumeMirror.LengthOf(real) > 0 && !VolumeMirror.HasNotice(real));

    internal static bool HasDiskName(string path) =>
        WindowsPath.GetFileName(path).Contains(".vhd", StringComparison.OrdinalIgnoreCase);

    HvlabException Conflict()
    {
        var file = FileCalls.Unfiltered(() => Directory.Exists(OrdinaryFile)
            ? "a folder"
            : $"an ordinary file of {VolumeMirror.LengthOf(OrdinaryFile)} bytes");
        var location = VolumeMirror.Location(Disk);
        var (holder, remedy) = Disk.Str("vm") is { } vm
            ? ($" of VM {vm}", "Move-VMStorage")
            : ("", $"hvlab vhd move {HvlabProgram.Quote(location)} NEW_PATH");
        var message = $"{DataDrives.Show(path)} is both the virtual disk {location}{holder} and {file}. "
            + $"Move the disk away with {remedy}, or go to that folder and rename the other with /bin/mv.";
        return new("path-conflict", message, ErrorCategory.ResourceExists, path) { IsLabLimit = true };
    }
}
