#nullable enable
using System.Threading.Tasks;

namespace Hvlab.Windows;

/// <summary>Shows the memory that a node's shutdown gave up. Windows does not, so this never fails a script.</summary>
static class PowerWarnings
{
    const int ExitWaitMs = 15_000;

    static readonly List<(string Node, Task Written)> pending = [];

    static PowerWarnings() => AppDomain.CurrentDomain.ProcessExit += (_, _) => WaitForPending();

    public static void Write(PSCmdlet cmdlet, JsonNode reply)
    {
        foreach (var line in reply.Strings("warnings"))
        {
            if (Preference(cmdlet) is "Stop" or "Inquire" or "Break") cmdlet.Host.UI.WriteWarningLine(line);
            else cmdlet.WriteWarning(line);
        }
    }

    /// <summary>Write to standard error when the reply arrives, because the cmdlet has returned by then.</summary>
    public static void WriteLater(PSCmdlet cmdlet, string node, Task<JsonNode> reply)
    {
        // The client of a job or of a remote session takes text on standard error for a failure.
        var isRemote = cmdlet.Host.Name == "ServerRemoteHost"
            || Environment.GetEnvironmentVariable("HVLAB_SESSION") == "remote";
        if (isRemote || Preference(cmdlet) is "SilentlyContinue" or "Ignore") return;
        var written = reply.ContinueWith(Print, TaskScheduler.Default);
        if (ScriptClock.IsShared) return; // a rehearsal waits for the shutdown itself, and judges its losses
        lock (pending) pending.Add((node, written));
    }

    static void Print(Task<JsonNode> reply)
    {
        if (!reply.IsCompletedSuccessfully) return;
        foreach (var line in reply.Result.Strings("warnings")) Console.Error.WriteLine($"WARNING: {line}");
    }

    static string Preference(PSCmdlet cmdlet)
    {
        var given = cmdlet.MyInvocation.BoundParameters.GetValueOrDefault("WarningAction");
        var value = given ?? cmdlet.GetVariableValue("WarningPreference");
        return LanguagePrimitives.TryConvertTo(value, out ActionPreference preference) ? $"{preference}" : "Continue";
    }

    /// <summary>A shutdown is often a script's last line.</summary>
    static void WaitForPending()
    {
        lock (pending)
        {
            Task.WaitAll(pending.Select(each => each.Written).ToArray(), ExitWaitMs);
            foreach (var (node, _) in pending.Where(each => !each.Written.IsCompleted))
                Console.Error.WriteLine($"hvlab: {node} is still shutting down: hvlab events shows any lost memory");
        }
    }
}
