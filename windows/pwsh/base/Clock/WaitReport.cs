#nullable enable

namespace Hvlab;

/// <summary>Tells a rehearsal that a cmdlet has checked its condition and its time-out, and goes on waiting.</summary>
/// <remarks>Silence proves no hang: on a busy machine, the process may not have had its turn.</remarks>
sealed class WaitReport(string cmdlet)
{
    double checkBeganAt = UnixTime();

    /// <param name="leftS">The time until its time-out, or null if it has none.</param>
    public void StillWaiting(double? leftS)
    {
        if (ScriptClock.IsClusterAtRest)
        {
            Journal.Append("waits", new()
            {
                ["pid"] = Environment.ProcessId,
                ["cmdlet"] = cmdlet,
                ["checked_at"] = checkBeganAt,
                ["left_s"] = leftS,
            });
        }
        checkBeganAt = UnixTime();
    }

    static double UnixTime() => (DateTime.UtcNow - DateTime.UnixEpoch).TotalSeconds;
}
