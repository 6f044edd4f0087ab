#nullable enable
using System.Threading;

namespace Hvlab.Rehearsal;

/// <summary>Tells a rehearsal of a script's errors, because the call log has only those of hvlab's cmdlets.</summary>
static class ScriptErrors
{
    const int RecordsMax = 100;

    static int count;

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

    /// <summary>Record a changing call that Windows could not bind either, even if the script hides that.</summary>
    public static void RecordUnbound(ErrorRecord error)
    {
        if (!ScriptClock.IsShared || error.Exception is not ParameterBindingException) return;
        if (ChangingCommands.NameOf(error.InvocationInfo?.MyCommand?.Name) is { } name)
            Record(error, name, "unbound", error.Exception.Message);
    }
}
