using System.IO;
using System.IO.MemoryMappedFiles;
using System.Threading;

namespace Hvlab;

/// <summary>The time as a script sees it. In a rehearsal it is ahead of the real time by all the waiting that was skipped.</summary>
/// <remarks>All pwsh processes of a lab share it in a file. windows/rehearsal/clock.py creates the file and describes its fields.</remarks>
public static class ScriptClock
{
    const int SkippedS = 0, Sleeps = 8, AddedS = 16, RestSince = 24, RestSeenAt = 32, SkippedMaxS = 40, SleptS = 48;
    const int PollIntervalMs = 20;

    /// <summary>After this many sleeps in which nothing has changed, a line only polls, and need not wait for a new look at the cluster.</summary>
    const int PollingAfterSleeps = 10;

    /// <summary>After this many, each sleep takes at least a second, so that an hour of tight polling is soon over.</summary>
    const int CoarseAfterSleeps = 600;

    static readonly MemoryMappedViewAccessor shared = Open();
    static readonly Dictionary<ScriptPlace, int> sleepsAtRest = [];
    static (double Since, long Writes) rest;

    public static DateTime Now => UtcNow.ToLocalTime();
    public static DateTime UtcNow => DateTime.UtcNow.AddSeconds(AheadS);

    internal static bool IsShared => shared != null;
    internal static bool IsClusterAtRest => shared != null && shared.ReadDouble(RestSince) > 0;
    internal static double AheadS => shared == null ? 0 : shared.ReadDouble(SkippedS) + shared.ReadDouble(AddedS);

    static MemoryMappedViewAccessor Open() =>
        Environment.GetEnvironmentVariable("HVLAB_JOURNAL") is { } folder && File.Exists($"{folder}/script-clock") ? Map($"{folder}/script-clock") : null;

    static MemoryMappedViewAccessor Map(string path)
    {
        var file = new FileStream(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        using var mapping = MemoryMappedFile.CreateFromFile(file, null, 0, MemoryMappedFileAccess.ReadWrite, HandleInheritability.None, leaveOpen: false);
        return mapping.CreateViewAccessor();
    }

    /// <summary>Sleep in real time until the cluster has been seen at rest, and skip the remainder.</summary>
    internal static void Sleep(double seconds, Func<bool> maySkip, Func<bool> isStopping)
    {
        var slept = ScriptStopwatch.StartNew();
        var beganAt = (DateTime.UtcNow - DateTime.UnixEpoch).TotalSeconds;
        var place = ScriptPlace.Current;
        var count = CountSleep(place);
        var isPolling = count > PollingAfterSleeps;
        if (count <= PollingAfterSleeps + 1) Journal.Append("sleeps", [], place);
        while (slept.Elapsed.TotalSeconds < seconds && !isStopping())
        {
            if (shared.ReadDouble(RestSeenAt) > (isPolling ? 0 : beganAt) && maySkip())
            {
                seconds = Math.Max(seconds, count > CoarseAfterSleeps ? 1 : 0);
                if (TrySkip(seconds - slept.Elapsed.TotalSeconds)) break;
            }
            Thread.Sleep(PollIntervalMs);
        }
        if (isStopping()) return;
        lock (sleepsAtRest) shared.Write(SleptS, shared.ReadDouble(SleptS) + seconds);
    }

    /// <summary>Returns how often a line has slept since the cluster came to rest and this process last wrote to it.</summary>
    static int CountSleep(ScriptPlace place)
    {
        lock (sleepsAtRest)
        {
            shared.Write(Sleeps, shared.ReadDouble(Sleeps) + 1);
            var current = (Since: shared.ReadDouble(RestSince), Writes: Api.WriteCount);
            if (current != rest || current.Since == 0) sleepsAtRest.Clear();
            rest = current;
            return sleepsAtRest[place] = sleepsAtRest.GetValueOrDefault(place) + 1;
        }
    }

    /// <summary>Returns false if only a part of the time may be skipped.</summary>
    static bool TrySkip(double seconds)
    {
        lock (sleepsAtRest)
        {
            var skippedS = shared.ReadDouble(SkippedS);
            var allowedS = shared.ReadDouble(SkippedMaxS) - skippedS;
            shared.Write(SkippedS, skippedS + Math.Max(0, Math.Min(seconds, allowedS)));
            return seconds <= allowedS;
        }
    }
}
