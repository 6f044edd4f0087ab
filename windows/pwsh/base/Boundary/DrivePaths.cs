using System.IO;

namespace Hvlab.Windows;

// Translates between paths on drive C: and the folders behind them.
public static partial class SystemDrive
{
    const int LinksMax = 40;

    /// <summary>The folder behind the session's C:\, or null while its node is not known.</summary>
    internal static string Current { get; private set; }

    /// <summary>The folders that held the drives of all nodes, and what they share, when Current was set.</summary>
    static string nodesFolder, sharedFolder;

    /// <summary>The Linux path of a path on C:, for a program. Other paths stay as they are. Throws if it leaves the drive.</summary>
    /// <param name="followsLink">Whether to resolve the last name too, if it is a link.</param>
    public static string ToReal(string path, bool followsLink = false) => Expand(path) is var real && Contains(real) ? Find(real, followsLink) : path;

    /// <summary>The folder of the aliases of NetworkPaths.</summary>
    internal static string NetworkFolder { get; private set; }

    /// <summary>A path on the session's drive or on a share as Windows writes it. Other paths stay as they are.</summary>
    public static string ToWindows(string path)
    {
        var windows = NetworkPath(path) ?? DrivePath(path) ?? OnFileServer(path)
            ?? ((Below(Current, path) ?? Below(sharedFolder, path)) is { } rest ? $"C:/{rest}" : OnVisitedNode(path));
        return windows?.Replace('/', '\\') ?? path;
    }

    /// <summary>As ToWindows, but with the letter of a further drive, as scripts see it.</summary>
    internal static string ToShown(string path) => DataDrives.Show(ToWindows(path));

    /// <summary>Put a folder in place of the drive or share, without looking for the file. As on Windows, C:\.. is C:\.</summary>
    internal static string Expand(string path)
    {
        if (Current == null) return path;
        if (NetworkPath(path) is { } remote) return NetworkPaths.Expand(remote);
        if (DrivePath(path) is not { } typed) return path;
        typed = DataDrives.ToMountPath(Node.Current, typed);
        if (typed[0] is 'C' or 'c') return Current + Path.GetFullPath("/" + typed[2..].Replace('\\', '/'));
        return typed is [_, _, '\\', ..]
            ? throw new OutsideDriveException($"there is no {typed}: add its letter to the node's drives in the topology", driveExists: false)
            : path;
    }

    /// <summary>The network path that a path is, or that it is the alias of, or null. As with DrivePath, the current folder may precede it.</summary>
    static string NetworkPath(string path)
    {
        if (NetworkPaths.IsNetworkPath(path)) return path;
        if (Below(NetworkFolder, path) is { Length: > 0 } rest) return $@"\\{rest}";
        return path?.Contains(@"/\\") == true && Below(CurrentFolder(), path) is var typed && NetworkPaths.IsNetworkPath(typed) ? typed : null;
    }

    static string OnFileServer(string path) =>
        Below(Rehearsal.FileServers.FolderName, Below(sharedFolder, path)) is { Length: > 0 } rest ? $@"\\{rest}" : null;

    static string OnVisitedNode(string path) =>
        RootOf(path) is { } root && Uri.UnescapeDataString(Path.GetFileName(root)) is var node && NetworkPaths.WasVisited(node)
            ? NetworkPaths.AdminShare(node) + path[root.Length..]
            : null;

    /// <summary>Whether a Linux path is on the drive of some node.</summary>
    internal static bool Contains(string path) => RootOf(path) != null;

    /// <summary>A node on whose drive a Linux path is, and the path on its C:, or null.</summary>
    internal static (string Node, string Path)? OnDrive(string path)
    {
        if (RootOf(path) is not { } root) return null;
        var node = root == sharedFolder ? Node.Current : Uri.UnescapeDataString(Path.GetFileName(root));
        return (node, $"C:{path[root.Length..]}".Replace('/', '\\'));
    }

    /// <summary>The beginning of a Linux path that stands for the root of a drive or share, or null.</summary>
    internal static string TopOf(string path)
    {
        // pwsh -File C:\a.ps1 puts the current folder before the script's path.
        if (Current != null && path is ['/', ..] && DrivePath(path) is { } typed) return path[..(path.Length - typed.Length + 2)];
        var aliased = Below(NetworkFolder, path);
        if (aliased != null) return string.Join('/', aliased.Split('/', '\\').Take(2).Prepend(NetworkFolder)).TrimEnd('/');
        if (RootOf(path) is not { } root) return null;
        var isOnDataDrive = Below(root, path).Split('/', '\\') is [DataDrives.Folder, [>= 'D' and <= 'Z'], ..];
        return isOnDataDrive ? path[..$"{root}/{DataDrives.Folder}/D".Length] : root;
    }

    /// <summary>Look up a Linux path on a drive without regard to case. Throws if a link leads off the drive.</summary>
    internal static string Find(string path, bool followsLink) => FileCalls.Untranslated(() =>
    {
        var (home, links) = (RootOf(path), 0);
        return Walk(path, followsLink) + (path.EndsWith('/') ? "/" : "");

        string Walk(string start, bool followsLast)
        {
            var at = RootOf(start);
            if (at != home && at != Current && at != sharedFolder || links++ > LinksMax)
                throw new OutsideDriveException($"access to {ToWindows(path)} is denied: a link leads off drive C:, or in a circle", driveExists: true);
            var names = Path.GetFullPath("/" + start[at.Length..].Replace('\\', '/')).Split('/', StringSplitOptions.RemoveEmptyEntries);
            for (var index = 0; index < names.Length; index++)
            {
                var (folder, isLast) = (at, index == names.Length - 1);
                at = Entry(folder, names[index]);
                if (new FileInfo(at).LinkTarget is not { } link) continue;
                var target = Path.GetFullPath(Expand(link).Replace('\\', '/'), folder);
                var isMountPoint = folder == home && target == Path.Join(sharedFolder, Path.GetFileName(at));
                if (!isLast || followsLast || isMountPoint) at = Walk(target, followsLast: true);
            }
            return at;
        }
    });

    static string Entry(string folder, string name)
    {
        var exact = Path.Join(folder, name);
        if (Path.Exists(exact) || !Directory.Exists(folder)) return exact;
        return Directory.EnumerateFileSystemEntries(folder).FirstOrDefault(entry => FileNameComparer.Same(entry, exact)) ?? exact;
    }

    /// <summary>The path from its drive letter on, or null. .NET takes such a path for relative, and puts the current folder before it.</summary>
    static string DrivePath(string path)
    {
        if (path == null || !path.Contains(':')) return null;
        var typed = Below(CurrentFolder(), path) ?? path;
        return WindowsPath.HasDrive(typed) ? typed : null;
    }

    static string CurrentFolder()
    {
        try { return Environment.CurrentDirectory.TrimEnd('/'); }
        catch (SystemException) { return null; } // deleted or not accessible
    }

    static string RootOf(string path) => Below(sharedFolder, path) != null ? sharedFolder
        : Below(nodesFolder, path) is { Length: > 0 } rest ? $"{nodesFolder}/{rest.Split('/', '\\')[0]}" : null;

    /// <summary>What follows `folder` in `path`, or null if that is somewhere else.</summary>
    static string Below(string folder, string path) => folder == null || path == null || !path.StartsWith(folder, StringComparison.Ordinal) ? null
        : path.Length == folder.Length ? "" : path[folder.Length] is '/' or '\\' ? path[(folder.Length + 1)..] : null;
}

/// <summary>A path that names another drive, or leaves drive C: through a link.</summary>
public sealed class OutsideDriveException(string message, bool driveExists) : IOException(message)
{
    internal bool DriveExists => driveExists;
}
