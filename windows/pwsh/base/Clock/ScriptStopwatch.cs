using System.Diagnostics;

namespace Hvlab;

/// <summary>A Stopwatch on the script's clock. In a rehearsal it stands in for [Diagnostics.Stopwatch].</summary>
public sealed class ScriptStopwatch
{
    long earlierTicks, startedAt;

    public static long Frequency => Stopwatch.Frequency;
    public static bool IsHighResolution => Stopwatch.IsHighResolution;

    public bool IsRunning { get; private set; }
    public TimeSpan Elapsed => Stopwatch.GetElapsedTime(0, ElapsedTicks);
    public long ElapsedMilliseconds => (long)Elapsed.TotalMilliseconds;
    public long ElapsedTicks => earlierTicks + (IsRunning ? GetTimestamp() - startedAt : 0);

    public static long GetTimestamp() => Stopwatch.GetTimestamp() + (long)(ScriptClock.AheadS * Frequency);
    public static TimeSpan GetElapsedTime(long since) => Stopwatch.GetElapsedTime(since, GetTimestamp());
    public static ScriptStopwatch StartNew() => new() { startedAt = GetTimestamp(), IsRunning = true };

    public void Start()
    {
        if (!IsRunning) startedAt = GetTimestamp();
        IsRunning = true;
    }

    public void Stop()
    {
        earlierTicks = ElapsedTicks;
        IsRunning = false;
    }

    public void Reset()
    {
        earlierTicks = 0;
        IsRunning = false;
    }

    public void Restart()
    {
        Reset();
        Start();
    }

    public override string ToString() => Elapsed.ToString();
}
