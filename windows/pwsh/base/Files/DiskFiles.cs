using System.IO;
using System.Threading;
using static Hvlab.Windows.VolumeMirror;

namespace Hvlab.Windows;

/// <summary>Does to a virtual disk what a script does to its placeholder. The coordinator decides whether the disk is in use.</summary>
sealed class DiskFiles : DriveFilter
{
    public const string GapName = "virtual disk file";

    const int SharingViolation = unchecked((int)0x80070020), DiskFull = unchecked((int)0x80070070), NotSupported = unchecked((int)0x80070032);
    const int NotReady = unchecked((int)0x80070015);

    static readonly string[] InUseCodes = ["vm-on", "vm-saved", "vm-busy", "vhd-busy", "vhd-mounted", "disk-has-checkpoints", "vhd-has-children", "dependents-unknown"];

    /// <summary>With the status 503, these say that a part of the cluster has failed, as it could on Windows.</summary>
    static readonly string[] OutageCodes = ["no-api", "node-down", "node-unreachable", "volume-offline", "volume-moving"];

    public override void Refresh(string path) => Update(path.TrimEnd('\\'));

    public override void Open(string path, bool writes)
    {
        if (DiskAt(path) is not { } disk)
        {
            if (writes) FileNames.Check(path);
            if (writes) BeginChange(path);
            return;
        }
        CheckNotRunning(path, disk);
        if (writes) throw Unsupported($"{path} is a virtual disk, which only its VM can write to: copy another disk over it, or delete it.");
        if (!Callers.AreCopying) throw Unsupported($"{path} is a virtual disk, whose data a script cannot read here: Export-VM gives the real file.");
    }

    public override void CreateFolder(string path) => FileNames.Check(path);

    public override void Delete(string path)
    {
        if (Volumes.ContainsKey(path)) throw InUse(path, "It is a shared volume: use Remove-ClusterSharedVolume.");
        if (DiskAt(path, mayBeStray: true) is not { } disk) BeginChange(path);
        else Post(path, $"/vhds/delete", new { path = LocationToChange(disk) });
        // An export is plain files, so only this entry tells a rehearsal which line has deleted it.
        if (path.EndsWith(".json") && ExportFolder.IsManifest(SystemDrive.ToReal(path)))
            Call.Note(new() { ["Export"] = WindowsPath.GetDirectoryName(path) });
    }

    public override bool Copy(string from, string to)
    {
        if (DiskToTransfer(from, to, out var replaces) is not { } disk)
        {
            ExportCopies.BeforeCopy(from, to);
            return false;
        }
        Transfer($"/vhds/copy", disk, to, replaces);
        ShowDisk(to);
        return true;
    }

    public override bool Move(string from, string to)
    {
        FileNames.Check(to);
        if (Directory.Exists(from)) return MoveFolder(from.TrimEnd('\\'), to.TrimEnd('\\'));
        if (Directory.Exists(to) || !HasFolder(to)) return false; // which fails, as it should
        if (DiskToTransfer(from, to, out var replaces) is not { } disk)
        {
            BeginMove(from, to);
            return false;
        }
        Transfer($"/vhds/move", disk, to, replaces);
        if (FileNameComparer.Same(from, to)) return false; // only the case changes, so the placeholder is renamed
        File.Delete(from);
        ShowDisk(to);
        return true;
    }

    public override void Grow(string path, long size) => VolumeSpace.Take(path, VolumeSpace.Blocks(size) - VolumeSpace.Blocks(LengthOf(path)));

    /// <summary>Check the target of a copy or move. Returns the disk at `from`, or null for any other file.</summary>
    static JsonNode DiskToTransfer(string from, string to, out bool replaces)
    {
        var replaced = DiskAt(to);
        replaces = replaced != null;
        FileNames.Check(to);
        if (CheckpointFiles.Includes(replaced)) throw CheckpointFiles.Refusal(replaced);
        if (replaces) CheckNotRunning(to, replaced);
        else BeginChange(to);
        var disk = DiskAt(from);
        return disk == null && replaces ? throw Unsupported($"{from} is no virtual disk of the lab, so it cannot replace the disk {to}.") : disk;
    }

    /// <summary>Put the placeholder of a disk that has been committed in the place of the file that it overwrites.</summary>
    static void ShowDisk(string path)
    {
        if (!IsPlaceholder(path)) File.Delete(path);
        VolumeSpace.Touch(path);
        Expire();
        Update();
    }

    /// <summary>Check every disk before any is moved. The other files follow the disks.</summary>
    static bool MoveFolder(string from, string to)
    {
        Expire();
        Update();
        if (Volumes.TryGetValue(from, out var volume)) return RenameVolume(volume, from, to);
        if (Volumes.Keys.Concat(Configurations.Keys).FirstOrDefault(path => FileNameComparer.IsBelow(path, from)) is { } held) throw InUse(from, $"It holds {held}.");
        if (FileNameComparer.IsBelow(to, from) || File.Exists(to) || !HasFolder(to)) return false; // which fails, as it should
        var moves = Disks.Where(disk => FileNameComparer.IsBelow(disk.Key, from)).Select(disk => (Disk: disk.Value, To: to + disk.Key[from.Length..])).ToList();
        var changesOnlyCase = FileNameComparer.Same(from, to);
        if (moves.Count > 0 && !changesOnlyCase && Directory.Exists(to))
            throw Unsupported($"Cannot create '{to}' because a file or directory with the same name already exists.");
        foreach (var move in moves) DiskAt(PathOf(move.Disk));
        foreach (var move in moves) Transfer($"/vhds/move", move.Disk, move.To, isDryRun: true);
        if (moves.Count == 0) ExportCopies.BeforeMove(from, to);
        BeginMove(from, to);
        MoveAllOrNone(moves);
        if (moves.Count == 0 || changesOnlyCase) return false;
        MoveOtherFiles(from, to, done: $"The virtual disks of {from} were moved to {to}");
        VolumeSpace.Touch(from);
        VolumeSpace.Touch(to);
        return true;
    }

    /// <summary>Each disk is a job of its own. If one fails in spite of the checks, as when the volume fills, move the others back.</summary>
    static void MoveAllOrNone(List<(JsonNode Disk, string To)> moves)
    {
        var moved = new Stack<(JsonNode Disk, string From)>();
        try
        {
            foreach (var (disk, to) in moves) moved.Push((Transfer($"/vhds/move", disk, to), PathOf(disk)));
        }
        catch (IOException failure)
        {
            var message = failure.Message;
            foreach (var (disk, from) in moved)
            {
                try { Transfer($"/vhds/move", disk, from); }
                catch (IOException error) { message += $" {from} is now {disk.Str("full_path")}, and could not be moved back: {error.Message}"; }
            }
            throw new IOException(message, failure.HResult);
        }
    }

    /// <summary>As on Windows, a volume is renamed by renaming its folder.</summary>
    static bool RenameVolume(JsonNode volume, string from, string to)
    {
        if (!FileNameComparer.Same(WindowsPath.GetDirectoryName(from), WindowsPath.GetDirectoryName(to))) throw InUse(from, "It is a shared volume.");
        Post(from, $"/volumes/{volume.Str("name")}/rename", new { name = WindowsPath.GetFileName(to) });
        MoveOtherFiles(from, to, done: $"The volume {from} was renamed to {to}");
        return true;
    }

    static void MoveOtherFiles(string from, string to, string done)
    {
        try { Merge(SystemDrive.ToReal(from), SystemDrive.ToReal(to)); }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new IOException($"{done}, but not all other files followed: {error.Message}", NotSupported);
        }
    }

    /// <summary>Move a folder, although another session may just have made the new one for its placeholders.</summary>
    static void Merge(string from, string to)
    {
        if (from == to) return;
        if (!Directory.Exists(to))
        {
            Directory.Move(from, to);
            return;
        }
        foreach (var entry in new DirectoryInfo(from).GetFileSystemInfos())
        {
            var target = Path.Join(to, entry.Name);
            if (entry is not DirectoryInfo) File.Move(entry.FullName, target, overwrite: IsPlaceholder(target) || VMLayout.IsConfiguration(target));
            else Merge(entry.FullName, target);
        }
        Directory.Delete(from);
    }

    static JsonNode Transfer(FormattableString route, JsonNode disk, string to, bool replaces = false, bool isDryRun = false)
    {
        var isOnOtherNode = NetworkPaths.IsNetworkPath(to);
        if (!isOnOtherNode && !to.StartsWith(@"C:\")) throw Unsupported($"A virtual disk cannot leave drive C: for {to}: use Export-VM.");
        var target = isOnOtherNode || VolumeSpace.VolumeOf(to) != null ? to : $"{Node.Current}:/{to[3..].Replace('\\', '/')}";
        VolumeSpace.Settle();
        return Post(disk.Str("full_path"), route, new { path = LocationToChange(disk), to = target, replace = replaces, dry_run = isDryRun });
    }

    static string LocationToChange(JsonNode disk) => CheckpointFiles.Includes(disk) ? throw CheckpointFiles.Refusal(disk) : Location(disk);

    static JsonNode Post(string path, FormattableString route, object body)
    {
        try
        {
            return Api.Session.Post(route, body);
        }
        catch (HvlabException error)
        {
            if (error.Code == "local-storage") Gaps.Record(GapKind.Missing, "A disk between local storage", error.Message);
            throw InUseCodes.Contains(error.Code) ? InUse(path, error.Message)
                : error.Code == "no-space" ? new IOException($"There is not enough space on the disk. {error.Message}", DiskFull)
                : IsOutage(error) ? Outage(error)
                : Unsupported(error.Message);
        }
    }

    static bool IsOutage(HvlabException error) => error.IsInjected || error.Status == 503 || OutageCodes.Contains(error.Code);

    static IOException Outage(HvlabException error) => new(error.Message, error.IsInjected ? error.HResult : NotReady);

    /// <summary>The disk at a path as it is now, or null. A stray placeholder is one that a program has copied.</summary>
    static JsonNode DiskAt(string path, bool mayBeStray = false)
    {
        PathTarget target;
        try { target = PathTarget.InSession(path); }
        catch (HvlabException conflict) { throw new IOException(conflict.Message, NotSupported); }
        if (target.Disk != null || !IsPlaceholder(path) || IsCurrent && mayBeStray) return target.Disk;
        var message = $"{path} is the placeholder of a virtual disk that this node cannot reach now.";
        throw IsCurrent ? Unsupported(message) : new IOException(message, NotReady);
    }

    static void CheckNotRunning(string path, JsonNode disk)
    {
        if (VMs.Find(vm => vm.Str("name") == disk.Str("vm")) is { } vm && vm.Str("power_state") is not ("Off" or "Saved"))
            throw InUse(path, $"VM {vm.Str("name")} has it open.");
    }

    /// <summary>Allow a change to a file that is no disk, unless it is a VM's configuration.</summary>
    static void BeginChange(string path)
    {
        if (Configurations.TryGetValue(path, out var vm)) throw InUse(path, $"It belongs to VM {vm.Str("name")}.");
        VolumeSpace.Touch(path);
    }

    static void BeginMove(string from, string to)
    {
        BeginChange(from);
        BeginChange(to);
        if (VolumeSpace.VolumeOf(to) is { } volume && volume != VolumeSpace.VolumeOf(from)) VolumeSpace.Take(to, VolumeSpace.SizeOf(from));
    }

    static bool HasFolder(string path) => Directory.Exists(WindowsPath.GetDirectoryName(path));

    static IOException InUse(string path, string why) =>
        new($"The process cannot access the file '{path}' because it is being used by another process. {why}", SharingViolation);

    // Move-Item would take the default HResult for a move between drives, and try to copy and delete.
    static IOException Unsupported(string message)
    {
        Gaps.Record(GapKind.Missing, GapName, message);
        return new(message, NotSupported);
    }
}
