using System.IO;
using System.Threading;

namespace Hvlab.Windows;

/// <summary>Makes the files that scripts keep on a shared volume take its space.</summary>
/// <remarks>The files are in the lab's folder. The volume gets one file of their total size, soon after a change and before its space is read.</remarks>
public static class VolumeSpace
{
    const long BlockBytes = 4096, MetadataBytes = 64 << 10, DelayMs = 1000;
    const int DiskFull = unchecked((int)0x80070070);

    static readonly object gate = new();

    /// <summary>For each volume that has changed since its space was reserved, the bytes that files have gained.</summary>
    static readonly Dictionary<string, long> gained = [];
    static readonly Timer timer = new(_ => Settle());

    static VolumeSpace() => AppDomain.CurrentDomain.ProcessExit += (_, _) => Settle();

    /// <summary>Note that the file or folder at a path on C: changes.</summary>
    public static void Touch(string path)
    {
        if (VolumeOf(path) is not { } volume) return;
        lock (gate)
        {
            if (gained.TryAdd(volume, 0)) timer.Change(DelayMs, Timeout.Infinite);
        }
    }

    /// <summary>Count bytes that are about to be added at a path, or throw if its volume lacks them.</summary>
    internal static void Take(string path, long bytes)
    {
        if (bytes <= 0 || VolumeOf(path) is not { } volume) return;
        lock (gate)
        {
            if (!Fits(volume, bytes))
            {
                Settle();
                VolumeMirror.Expire();
                VolumeMirror.Update();
                if (!Fits(volume, bytes)) throw new IOException($"There is not enough space on the disk. : '{path}'", DiskFull);
            }
            Touch(path);
            gained[volume] += bytes;
        }
    }

    internal static string VolumeOf(string path) => VolumeMirror.Volumes.Keys.FirstOrDefault(volume => FileNameComparer.IsBelow(path, volume));

    internal static long Blocks(long bytes) => (bytes + BlockBytes - 1) / BlockBytes * BlockBytes;

    /// <summary>The space that the files of scripts take in a folder, or that one file takes.</summary>
    internal static long SizeOf(string path)
    {
        var options = new EnumerationOptions { RecurseSubdirectories = true, AttributesToSkip = FileAttributes.ReparsePoint };
        var real = SystemDrive.ToReal(path);
        var files = Directory.Exists(real) ? Directory.EnumerateFiles(real, "*", options) : [real];
        return files.Where(file => !IsCountedElsewhere(file)).Sum(file => Blocks(VolumeMirror.LengthOf(file)));
    }

    /// <summary>Have each changed volume reserve what its files now take.</summary>
    public static void Settle()
    {
        lock (gate)
        {
            var changed = gained.Keys.ToList();
            gained.Clear();
            foreach (var volume in changed)
            {
                try { FileCalls.Unfiltered(() => Reserve(volume)); }
                catch (Exception error) when (error is HvlabException or IOException or UnauthorizedAccessException)
                {
                    gained[volume] = 0; // try again when its space is next read
                }
            }
        }
    }

    static bool Reserve(string volume)
    {
        if (VolumeMirror.Volumes.GetValueOrDefault(volume) is not { } row) return false;
        var (bytes, name) = (SizeOf(volume), row.Str("name"));
        var record = Path.Combine(SystemDrive.Drives, $"reserved-{Uri.EscapeDataString(row.Str("disk_id"))}.txt");
        if (bytes.ToString() == (File.Exists(record) ? File.ReadAllText(record) : "0")) return false;
        File.WriteAllText(record, "unknown");
        try { Api.Session.Post($"/volumes/{name}/reserve", new { size = bytes }); }
        catch (HvlabException error) when (error.Code == "no-space") // a program or an export wrote more than there is
        {
            bytes = Math.Max(0, Api.Session.GetOnce($"/volumes/{name}").Long("free_bytes") - MetadataBytes);
            Api.Session.Post($"/volumes/{name}/reserve", new { size = bytes });
        }
        File.WriteAllText(record, bytes.ToString());
        return true;
    }

    static bool Fits(string volume, long bytes) => VolumeMirror.Volumes.GetValueOrDefault(volume)?["free_bytes"] is not { } free
        || gained.GetValueOrDefault(volume) + bytes + MetadataBytes <= (long)free;

    /// <summary>Whether a file only stands for one of the lab's, or is the second name of an exported disk.</summary>
    static bool IsCountedElsewhere(string real) => VolumeMirror.IsPlaceholder(real) || VolumeMirror.Configurations.ContainsKey(SystemDrive.ToWindows(real))
        || ExportFolder.IsSecondName(real);
}
