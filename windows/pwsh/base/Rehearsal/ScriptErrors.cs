#nullable enable
using System.Threading;

namespace Hvlab.Rehearsal;

/// <summary>Tells a rehearsal of a script's errors, because the call log has only those of hvlab's cmdlets.</summary>
static class ScriptErrors
{
    const int RecordsMax = 100;

    static int count;
    static int caughtCount;

    /// <summary>Record an error that the script's user would see.</summary>
    public static void Record(ErrorRecord error, string? command, string code, string message)
    {
        if (!ScriptClock.IsShared || Interlocked.Increment(ref count) > RecordsMax) return;
        var position = error.InvocationInfo is { ScriptLineNumber: > 0 } call ? Internals.PositionOf(call) : null;
        var entry = new JsonObject
        {
            ["cmdlet"] = command ?? "",
            ["error_code"] = code,
            ["error"] = CallArguments.Shorten(message),
            ["missing_names"] = Call.MissingNamesOf(error.Exception),
        };
        Journal.Append("errors", entry, ScriptPlace.Of(position));
    }

    /// <summary>Record an error inside a `try` block after which the script goes on.</summary>
    public static void RecordIfCaught(ErrorRecord error, System.Management.Automation.Language.IScriptExtent? position)
    {
        if (!ScriptClock.IsShared || caughtCount >= RecordsMax) return;
        if (CallStack.CatchThatGoesOn() is not { } caughtAt) return;
        Interlocked.Increment(ref caughtCount);
        var entry = new JsonObject
        {
            ["cmdlet"] = error.InvocationInfo?.MyCommand?.Name ?? "",
            ["error"] = CallArguments.Shorten(error.Exception.Message),
            ["caught_at"] = caughtAt,
        };
        Journal.Append("caught", entry, ScriptPlace.Of(position));
    }

    /// <summary>Record a changing call that Windows could not bind either, even if the script hides that.</summary>
    public static void RecordUnbound(ErrorRecord error)
    {
        if (!ScriptClock.IsShared || error.Exception is not ParameterBindingException) return;
        if (ChangingCommands.NameOf(error.InvocationInfo?.MyCommand?.Name) is { } name)
            Record(error, name, "unbound", error.Exception.Message);
    }
}
