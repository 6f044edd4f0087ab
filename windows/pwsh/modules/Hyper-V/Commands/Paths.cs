using System.IO;
using System.Text.RegularExpressions;
using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>A path on a shared volume, such as C:\ClusterStorage\Volume1\web01.</summary>
sealed record VolumePath(string Volume, string Rest)
{
    /// <summary>Parse a path with either kind of slash. Returns null if it is not under the root of the shared volumes.</summary>
    public static VolumePath Parse(Api api, string path)
    {
        var parts = Paths.Normalize(path).Split(['\\', '/'], StringSplitOptions.RemoveEmptyEntries);
        if (parts.Length < 2 || !FileNameComparer.Same(parts[0], "C:")) return null;
        var volumes = api.RequiringQuorum.List($"/volumes").ToList();
        if (!FileNameComparer.Same(parts[1], volumes.FirstOrDefault()?.Str("path").Split('/')[0] ?? "ClusterStorage")) return null;
        var (name, names) = (parts.ElementAtOrDefault(2) ?? "", volumes.ConvertAll(row => row.Str("name")));
        var volume = names.Find(one => Names.Same(one, name)) ?? throw HvlabException.Unknown("unknown-volume", "shared volume", name, names);
        return new(volume, string.Join('\\', parts[3..]));
    }
}

static class Paths
{
    /// <summary>A folder as the API takes it: the name of a shared volume, or a path such as hv1:/VMs.</summary>
    public static string OfFolder(Api api, string node, string path) => VolumePath.Parse(api, path)?.Volume ?? OnNode(node, OnDriveC(node, path))
        ?? throw new HvlabException("bad-path", $@"{path} is neither on a shared volume nor on drive C: of {node}: use a path such as C:\ClusterStorage\Volume1 or C:\VMs",
            ErrorCategory.InvalidArgument, path) { IsLabLimit = NetworkPaths.IsNetworkPath(path) };

    /// <summary>The local folder for a new VM that was asked to be in `path`, or null if it gets none or the default.</summary>
    /// <remarks>A VM without disks has a folder only where that does not keep it from being made highly available.</remarks>
    public static string LocalHome(Computer computer, string path, bool hasDisks) =>
        !FileNameComparer.Same(path, VMHost.LocalVirtualMachinePath) && Regex.IsMatch(OnDriveC(computer.Name, path), @"^[Cc]:([\\/]+(?![ .])[^<>:""/\\|?*]{1,100}(?<![ .])){0,32}[\\/]*$")
        && (hasDisks || computer.Cluster.List($"/volumes").Any()) ? OnNode(computer.Name, OnDriveC(computer.Name, path)) : null;

    /// <summary>The path on a node's C: of a path on one of its further drives or its own shares. Other paths stay as they are.</summary>
    public static string OnDriveC(string node, string path) =>
        NetworkPaths.IsNetworkPath(path) && NetworkPaths.Locate(path) is var (host, local) && host == node ? local : Normalize(DataDrives.ToMountPath(node, path));

    /// <summary>Resolve . and .. in a path that has a drive. As on Windows, .. stops at the root.</summary>
    public static string Normalize(string path) =>
        Regex.IsMatch(path, @"^[A-Za-z]:([\\/].*)?[\\/]\.\.?([\\/]|$)") && !path.Contains('\0') ? WindowsPath.GetFullPath(path) : path;

    static string OnNode(string node, string path) => Regex.IsMatch(path, @"^[Cc]:([\\/]|$)") ? $"{node}:/{path[2..].Replace('\\', '/').Trim('/')}" : null;

    /// <summary>The path of a virtual disk as the API takes it. One on the node's own drive C: is like hv1:/VMs/web.vhdx.</summary>
    public static string Location(Computer computer, string path)
    {
        var full = FullVhdPath(computer, path);
        return VolumePath.Parse(computer.Cluster, full) == null ? OnNode(computer.Name, full) ?? full : full;
    }

    /// <summary>Send a request with the location of a disk. A real VHD or VHDX file there becomes a disk of the lab if it succeeds.</summary>
    /// <param name="path">If it is null, so is the location.</param>
    /// <param name="onlyReads">Whether to leave a real file as it is in any case, and to accept the file of a checkpoint.</param>
    public static T WithVhd<T>(Computer computer, string path, Func<string, T> request, bool onlyReads = false)
    {
        if (path == null) return request(null);
        var real = RealDiskAt(computer, path);
        if (CheckpointFiles.At(computer.Cluster, FullVhdPath(computer, path)) is { } layer)
            return onlyReads ? request($"{layer.Str("volume")}/{layer.Str("path")}") : throw CheckpointFiles.Refusal(layer);
        var location = Location(computer, path);
        return real == null ? request(location) : real.WithCopy(computer.Cluster, location, () => request(location), adopts: !onlyReads);
    }

    /// <summary>The location of a disk that is to be created. The coordinator does not know the files of scripts, so they are checked here.</summary>
    public static string OfNewVhd(Computer computer, string path)
    {
        RequireNoFile(computer, path);
        return Location(computer, path);
    }

    public static void RequireNoFile(Computer computer, string path)
    {
        if (Resolve(computer, path).OrdinaryFile == null) return;
        throw new HvlabException("file-exists", $"{DataDrives.Show(path)} already exists: choose another path", ErrorCategory.ResourceExists, path);
    }

    public static RealDisk RealDiskAt(Computer computer, string path) => RealDisk.At(Resolve(computer, path), shown: FullVhdPath(computer, path).Replace('/', '\\'));

    public static PathTarget Resolve(Computer computer, string path) => PathTarget.OnNode(computer.Cluster, computer.Name, FullVhdPath(computer, path));

    /// <summary>The folder of this machine that is to get the export of a VM. The node refuses other files in its way, but sees no disks there.</summary>
    public static string OfExport(SessionState session, VirtualMachine vm, string path)
    {
        var folder = OnMachine(session, vm.ComputerName, path);
        var export = Path.Join(folder, VMLayout.FileName(vm.Name));
        if (PathTarget.DiskBelow(vm.Api, export) is not { } disk) return folder;
        var message = $"{SystemDrive.ToWindows(export)} already exists, and has the virtual disk {disk.Str("full_path")}: choose another folder";
        throw new HvlabException("export-failed", message, ErrorCategory.OperationStopped, vm.Name);
    }

    /// <summary>The path of a virtual disk as its node shows it. A relative one is in the node's VirtualHardDiskPath.</summary>
    public static string FullVhdPath(Computer computer, string path) => OnDriveC(computer.Name, IsWindowsPath(path) || path.StartsWith('/') ? path
        : $@"{new VMHost(computer).VirtualHardDiskPath.TrimEnd('\\')}\{Regex.Replace(path, @"^\.[\\/]", "")}");

    /// <summary>The folder of this machine behind a path of a node, for an export or import.</summary>
    public static string OnMachine(SessionState session, string node, string path)
    {
        if (NetworkPaths.IsNetworkPath(path) && NetworkPaths.Locate(path) is var (host, local)) return OnMachine(session, host, local);
        if (NetworkPaths.IsNetworkPath(path) && NetworkPaths.OnFileServer(path) is { } real) return PathTarget.FollowLinks(real);
        path = DataDrives.ToMountPath(node, path);
        if (path.StartsWith("C:", StringComparison.OrdinalIgnoreCase)) return PathTarget.RealPath(node, path);
        if (IsWindowsPath(path))
            throw new HvlabException("bad-path", $"{node} cannot reach {path}: the lab has no such drive or share", ErrorCategory.InvalidArgument, path);
        var own = PathTarget.FollowLinks(session.Path.GetUnresolvedProviderPathFromPSPath(ParentFolders.Resolve(path)));
        // In a rehearsal, the node must use the script's private copy of this machine's files.
        return Environment.GetEnvironmentVariable("HVLAB_PRIVATE_ROOT") + own;
    }

    static bool IsWindowsPath(string path) => Regex.IsMatch(path, @"^([A-Za-z]:|\\\\)");
}
