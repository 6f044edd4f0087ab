using System.IO;

namespace Hvlab.Windows;

/// <summary>A node's further drives, which its topology lists. D:\ is the folder C:\hvlab-drives\D, as if the volume were also mounted there.</summary>
/// <remarks>The cluster and the DriveFilter know only that mount path, so all that holds for drive C: holds for the others.</remarks>
public static class DataDrives
{
    internal const string Folder = "hvlab-drives";
    const string MountPrefix = $@"C:\{Folder}\";

    public static char[] Letters(string node) => FileCalls.Untranslated(() =>
    {
        var folder = new DirectoryInfo(Path.Join(SystemDrive.Root(node), Folder));
        return !folder.Exists ? [] : folder.GetDirectories().Where(drive => drive.Name is [>= 'D' and <= 'Z']).Select(drive => drive.Name[0]).Order().ToArray();
    });

    /// <summary>The path on C: of a path on one of the node's further drives. Other paths stay as they are.</summary>
    public static string ToMountPath(string node, string path) =>
        WindowsPath.HasDrive(path) && char.ToUpperInvariant(path[0]) is not 'C' and var letter && Letters(node).Contains(letter)
            ? $"{MountPrefix}{letter}{WindowsPath.GetFullPath(path)[2..]}"
            : path;

    /// <summary>The reverse of ToMountPath.</summary>
    public static string Show(string path) =>
        path != null && FileNameComparer.IsBelow(path, MountPrefix) && path[MountPrefix.Length..] is ([_] or [_, '\\', ..]) and var rest
            ? $@"{rest[0]}:\{rest[1..].TrimStart('\\')}"
            : path;
}
