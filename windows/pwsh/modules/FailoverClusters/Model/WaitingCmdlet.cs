using System.Diagnostics;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet that waits for its change to take effect, for at most -Wait seconds.</summary>
public abstract class WaitingCmdlet : ScopedCmdlet
{
    const int MountTimeoutS = 20;

    static readonly TimeSpan WarnAfter = TimeSpan.FromSeconds(5);
    static readonly TimeSpan GiveUpAfter = TimeSpan.FromSeconds(120);

    public int? Wait { get; set; }

    /// <summary>
    /// Waits until `done` accepts an object's row, and returns the last row. Throws if the object
    /// fails, or if it stays offline for a reason that does not go away.
    /// </summary>
    private protected JsonNode Await(
        RowCache rows, string name, string activity, Func<JsonNode, bool> done)
    {
        var (blocked, warned) = (new Stopwatch(), false);
        return Poll(
            () => rows.Fetch(name),
            row =>
            {
                if (done(row))
                    return true;
                var (state, reason) = (row.Str("state"), ReasonOf(row));
                if (state == "Failed")
                    throw Failure("resource-failed", row, "is Failed");
                Progress(activity, reason == "" ? state : reason);
                if (reason == "" || !Names.Same(state, "Offline"))
                    blocked.Reset();
                else
                    blocked.Start();
                if (blocked.Elapsed > GiveUpAfter && Wait is null)
                    throw Failure("still-waiting", row, "is still Offline, and starts once it can");
                if (blocked.Elapsed > WarnAfter && !warned)
                {
                    WriteWarning($"{name} is waiting: {reason}.");
                    warned = true;
                }
                return false;
            },
            Wait);
    }

    /// <summary>Returns whether a group or resource is in a state. Throws if that is no longer wanted.</summary>
    private protected static bool IsIn(JsonNode row, string state) => (state, row.Str("wish")) switch
    {
        ("Online", "off") => throw Superseded(row.Str("name"), "was taken offline before it was Online"),
        ("Offline", "on") => throw Superseded(row.Str("name"), "could not be saved, or was started again"),
        _ => row.Str("state") == state,
    };

    /// <summary>Runs an operation that waits, and reports the VMs whose memory was given up.</summary>
    private protected void WatchingMemory(Func<JsonNode, bool> concerns, Action operation, bool warns = true)
    {
        if (Wait == 0)
            operation();
        else
            MemoryWatch.Run(Api, concerns, warns ? WriteWarning : null, operation);
    }

    /// <summary>
    /// Makes a request, and repeats it for a while if a shared volume is not online: just after the
    /// cluster has started, its volumes are still being mounted.
    /// </summary>
    private protected void WhenVolumesAreOnline(Action request)
    {
        bool IsAccepted()
        {
            try
            {
                request();
                return true;
            }
            catch (HvlabException error) when (error.Code == "volume-offline")
            {
                return false;
            }
        }
        if (!WaitUntil(IsAccepted, Math.Min(Wait ?? MountTimeoutS, MountTimeoutS)))
            request();
    }

    /// <summary>Returns the error for an object that did not reach its state.</summary>
    private protected static HvlabException Failure(string code, JsonNode row, string what)
    {
        var reason = ReasonOf(row) is { Length: > 0 } known ? known : "see hvlab events";
        return new HvlabException(code, $"{row.Str("name")} {what}: {reason}.", target: row.Str("name"))
            .WithHResult(ClusterCmdletException.ResourceFailed);
    }

    static string ReasonOf(JsonNode row) => (row.Str("reason") ?? "").TrimEnd('.');
}
