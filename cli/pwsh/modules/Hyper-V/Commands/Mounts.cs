using System.Collections.Concurrent;
using Microsoft.Vhd.PowerShell;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>Mounts virtual disks, which in hvlab only locks them.</summary>
/// <remarks>
/// Scripts mount a disk read-only because Optimize-VHD needs that on Windows. The cluster knows neither read-only mounts nor mounts
/// of a VM's disk, so this process remembers its own.
/// </remarks>
static class Mounts
{
    /// <summary>For each read-only mount, whether the cluster has locked the disk.</summary>
    static readonly ConcurrentDictionary<string, bool> readOnlyMounts = new(Hvlab.Windows.FileNameComparer.Instance);

    public static JsonNode Mount(Computer computer, string path, bool isReadOnly)
    {
        try
        {
            var disk = SetLock(computer, path, on: true);
            if (isReadOnly) readOnlyMounts[Key(computer, path)] = true;
            else readOnlyMounts.TryRemove(Key(computer, path), out _);
            return disk;
        }
        catch (HvlabException error) when (isReadOnly && error.IsLabLimit) // ErrorWatch has recorded the gap
        {
            readOnlyMounts[Key(computer, path)] = false;
            return VirtualHardDisk.Details(computer, path);
        }
    }

    public static JsonNode Dismount(Computer computer, string path) => readOnlyMounts.TryRemove(Key(computer, path), out var isLocked) && !isLocked
        ? VirtualHardDisk.Details(computer, path)
        : SetLock(computer, path, on: false);

    public static JsonNode WithoutReadOnlyLock(Computer computer, string path, Func<JsonNode> change)
    {
        if (!readOnlyMounts.GetValueOrDefault(Key(computer, path))) return change();
        var mark = Changes.Mark;
        SetLock(computer, path, on: false);
        try { return change(); }
        finally { if (Changes.Undo(mark, () => SetLock(computer, path, on: true)) is { } error) throw error; }
    }

    static JsonNode SetLock(Computer computer, string path, bool on) => computer.Cluster.Post($"/vhds/mount", new { path, node = computer.Name, on });

    static string Key(Computer computer, string path) => $"{computer.Name}/{path}";
}

public abstract class MountVHDBody : VHDCmdlet
{
    public string[] Path { get; set; }
    public SwitchParameter NoDriveLetter { get; set; }
    public SwitchParameter ReadOnly { get; set; }

    protected override void Process()
    {
        // Scripts pipe the output to Get-Disk or Initialize-Disk, which must not take it for one of the node's disks.
        if (Passthru) throw Unsupported("hvlab shows no disk or volume for a mounted virtual disk, so -Passthru has none to give");
        if (!NoDriveLetter) Unmodelled.Ignore(this, "Mount-VHD only locks a virtual disk: hvlab shows no disk or volume for it.");
        Change(Path, (computer, path) => Mounts.Mount(computer, path, ReadOnly));
    }
}

public abstract class DismountVHDBody : VHDCmdlet
{
    public string[] Path { get; set; }

    protected override void Process() => Change(Path, Mounts.Dismount);
}
