using Hvlab.Windows;
using Microsoft.Vhd.PowerShell;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>Mounts virtual disks, which in hvlab only locks them.</summary>
/// <remarks>
/// Scripts mount a disk read-only because Optimize-VHD needs that on Windows. The cluster has only one kind of lock, so the node
/// remembers which of its mounts are read-only.
/// </remarks>
static class Mounts
{
    static NodeRecords<bool> ReadOnlyMounts(Computer computer) => new(computer.Name, "ReadOnlyMounts");

    public static JsonNode Mount(Computer computer, string path, bool isReadOnly)
    {
        var disk = SetLock(computer, path, on: true);
        if (isReadOnly) ReadOnlyMounts(computer).Put(disk.Str("full_path"), true);
        else Forget(computer, disk);
        return disk;
    }

    public static JsonNode Dismount(Computer computer, string path)
    {
        var disk = SetLock(computer, path, on: false);
        Forget(computer, disk);
        return disk;
    }

    static void Forget(Computer computer, JsonNode disk)
    {
        if (ReadOnlyMounts(computer).Find(disk.Str("full_path"))) ReadOnlyMounts(computer).Remove(disk.Str("full_path"));
    }

    public static JsonNode WithoutReadOnlyLock(Computer computer, string path, Func<JsonNode> change)
    {
        var disk = VirtualHardDisk.Details(computer, path);
        if (disk.Str("mounted_on") != computer.Name || !ReadOnlyMounts(computer).Find(disk.Str("full_path"))) return change();
        var mark = Changes.Mark;
        SetLock(computer, path, on: false);
        try { return change(); }
        finally { if (Changes.Undo(mark, () => SetLock(computer, path, on: true)) is { } error) throw error; }
    }

    static JsonNode SetLock(Computer computer, string path, bool on) => computer.Cluster.Post($"/vhds/mount", new { path, node = computer.Name, on });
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
        if (!NoDriveLetter && !ReadOnly) Unmodelled.Ignore(this, "Mount-VHD only locks a virtual disk: hvlab shows no disk or volume for it.");
        Change(Path, (computer, path) => Mounts.Mount(computer, path, ReadOnly));
    }
}

public abstract class DismountVHDBody : VHDCmdlet
{
    public string[] Path { get; set; }

    protected override void Process() => Change(Path, Mounts.Dismount);
}
