using System.IO;
using System.Text.RegularExpressions;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>A path on a shared volume, such as C:\ClusterStorage\Volume1\web01.</summary>
sealed record VolumePath(string Volume, string Rest)
{
    /// <summary>Parse a path with either kind of slash. Returns null if it is not under the root of the shared volumes.</summary>
    public static VolumePath Parse(Api api, string path)
    {
        var parts = path.Split(['\\', '/'], StringSplitOptions.RemoveEmptyEntries);
        if (parts.Length < 2 || !Names.Same(parts[0], "C:")) return null;
        var volumes = api.RequiringQuorum.List($"/volumes").ToList();
        if (!Names.Same(parts[1], volumes.FirstOrDefault()?.Str("path").Split('/')[0] ?? "ClusterStorage")) return null;
        var (name, names) = (parts.ElementAtOrDefault(2) ?? "", volumes.ConvertAll(row => row.Str("name")));
        var volume = names.Find(one => Names.Same(one, name)) ?? throw HvlabException.Unknown("unknown-volume", "shared volume", name, names);
        return new(volume, string.Join('\\', parts[3..]));
    }

    /// <summary>Like Parse, where only a shared volume will do.</summary>
    public static VolumePath Require(Api api, string path) => Parse(api, path) ?? throw new HvlabException("bad-path",
        $@"{path} is not on a shared volume: use a path such as C:\ClusterStorage\Volume1", ErrorCategory.InvalidArgument, path);
}

static class Paths
{
    /// <summary>A warning if a VM was asked to be under `wanted` and is somewhere else, or null.</summary>
    public static string Deviation(string wanted, VirtualMachine vm)
    {
        var (asked, actual) = (wanted.Replace('/', '\\').TrimEnd('\\'), vm.Path);
        return Names.Same(asked, actual) || Names.Same(asked, actual[..actual.LastIndexOf('\\')]) ? null
            : $"The files of VM {vm.Name} are in {actual}, not in {wanted}: hvlab keeps a VM in a folder at the top of a shared volume, or in its node's default folder.";
    }

    /// <summary>The path of a virtual disk. A relative one is in the node's VirtualHardDiskPath.</summary>
    public static string OfVhd(Computer computer, string path) => IsWindowsPath(path) || path.StartsWith('/') ? path
        : $@"{new VMHost(computer).VirtualHardDiskPath.TrimEnd('\\')}\{Regex.Replace(path, @"^\.[\\/]", "")}";

    /// <summary>The folder of this machine behind a path of a node, for an export or import.</summary>
    public static string OnMachine(SessionState session, string node, string path)
    {
        if (path.StartsWith("C:", StringComparison.OrdinalIgnoreCase))
            return Path.Join(Hvlab.Windows.SystemDrive.Root(node), Path.GetFullPath("/" + path[2..].Replace('\\', '/'))).TrimEnd('/');
        if (IsWindowsPath(path))
            throw new HvlabException("bad-path", $"{node} cannot reach {path}: a node has only drive C:", ErrorCategory.InvalidArgument, path);
        return session.Path.GetUnresolvedProviderPathFromPSPath(path).TrimEnd('/');
    }

    static bool IsWindowsPath(string path) => Regex.IsMatch(path, @"^([A-Za-z]:|\\\\)");
}
