using System.Collections.Concurrent;
using System.IO;

namespace Hvlab.Windows;

/// <summary>Paths such as \\node2\c$\Temp. There is no SMB: a share is a folder on a node's drive, and any other host is never contacted.</summary>
/// <remarks>
/// PowerShell and .NET would turn such a path into /node2/c$/Temp. So they are given an alias, DRIVES/network/node2/c$/Temp, which
/// keeps the share's name for the script. FileCalls looks up the share at each use of the alias.
/// </remarks>
public static class NetworkPaths
{
    const string Prefix = @"\\", LongPathPrefix = @"\\?\";
    const long MaxAgeMs = 1000;

    static readonly ConcurrentDictionary<string, (string Node, long ExpiresAtMs)> hosts = new(StringComparer.OrdinalIgnoreCase);
    static readonly ConcurrentDictionary<string, bool> visited = new();

    /// <summary>The running nodes whose shares this process has used.</summary>
    internal static IEnumerable<string> VisitedNodes => visited.Keys.Where(node => NodeOf(node) != null);

    internal static bool WasVisited(string node) => visited.ContainsKey(node);

    public static bool IsNetworkPath(string path) => path is ['\\', '\\', ..];

    /// <summary>What stands for C: in the paths of another node's files.</summary>
    internal static string AdminShare(string node) => $@"\\{node}\C$";

    /// <summary>The alias of a network path that is about to be used. Other paths stay as they are.</summary>
    internal static string ToAlias(string path)
    {
        if (!IsNetworkPath(path) || SystemDrive.Current == null) return path;
        if (path.StartsWith(LongPathPrefix, StringComparison.Ordinal) && WindowsPath.HasDrive(path[LongPathPrefix.Length..]))
            return path[LongPathPrefix.Length..];
        var (host, share, _) = Split(path);
        // Wildcards are expanded folder by folder, so the host needs one.
        if (NodeOf(host) != null) FileCalls.Untranslated(() => Directory.CreateDirectory(Path.Join(SystemDrive.NetworkFolder, host)));
        else if (IsOutsideLab(host)) Rehearsal.FileServers.Visit(host, share);
        return AliasText(path);
    }

    /// <summary>The same, without looking for the host.</summary>
    internal static string AliasText(string path)
    {
        if (!IsNetworkPath(path) || SystemDrive.Current == null) return path;
        var (host, share, rest) = Split(path);
        return Path.Join(SystemDrive.NetworkFolder, host, share) + rest;
    }

    /// <summary>The node of a network path and the path on its drive C:, or null if there is no such share now.</summary>
    public static (string Node, string Path)? Locate(string path)
    {
        var (host, share, rest) = Split(path);
        if (NodeOf(host) is not { } node || FileCalls.Unfiltered(() => SmbShare.FolderOf(node, share)) is not { } folder) return null;
        return (node, WindowsPath.GetFullPath($"{DataDrives.ToMountPath(node, WindowsPath.GetFullPath(folder))}{rest}"));
    }

    /// <summary>The Linux path behind a network path on a host outside the lab, or null if it has none.</summary>
    public static string OnFileServer(string path)
    {
        var (host, share, rest) = Split(path);
        if (NodeOf(host) == null && IsOutsideLab(host)) Rehearsal.FileServers.Visit(host, share);
        return Rehearsal.FileServers.Find(host, share) is { } folder ? folder + rest : null;
    }

    /// <summary>The Linux path behind a network path. Throws if there is no such share now.</summary>
    internal static string Expand(string path)
    {
        var (host, share, rest) = Split(path);
        if (Rehearsal.FileServers.Find(host, share) is { } folder) return folder + rest;
        if (share == "" && NodeOf(host) != null) return Path.Join(SystemDrive.NetworkFolder, host);
        if (Locate(path) is not var (node, local)) throw new OutsideDriveException($"the network path {path} was not found", driveExists: false);
        SecondHop.CheckShare(node);
        if (visited.TryAdd(node, true)) VolumeMirror.Expire();
        return SystemDrive.Root(node) + local[2..].Replace('\\', '/');
    }

    /// <summary>As on Windows, .. stops at the share. The rest is empty or starts with a slash.</summary>
    static (string Host, string Share, string Remainder) Split(string path)
    {
        var names = path.Replace('\\', '/').Split('/', 3, StringSplitOptions.RemoveEmptyEntries);
        string Name(int index) => index >= names.Length ? "" : names[index] is "." or ".." ? names[index].Replace(".", "%2E") : names[index];
        return (Name(0), Name(1), names.Length == 3 ? Path.GetFullPath("/" + names[2]) : "");
    }

    /// <summary>The running node that a host name means, or null. Only the coordinator is asked, never a resolver.</summary>
    static string NodeOf(string host)
    {
        if (host == "") return null;
        if (Node.MeansLocal(host) || Names.Same(host, Node.Current)) return Node.Current;
        if (hosts.TryGetValue(host, out var known) && Environment.TickCount64 < known.ExpiresAtMs) return known.Node;
        string node;
        try { node = FileCalls.Unfiltered(() => Node.Installation(Node.Find(host)).Str("node")); }
        catch (HvlabException) { node = null; } // the file call fails as for a host that does not answer
        hosts[host] = (node, Environment.TickCount64 + MaxAgeMs);
        return node;
    }

    static bool IsOutsideLab(string host)
    {
        try { return Node.Find(host) == null; }
        catch (HvlabException error) { return error.Code == "unknown-node"; }
    }
}
