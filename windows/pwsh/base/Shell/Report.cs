using System.IO;

namespace Hvlab.Shell;

/// <summary>Where a script's output, errors and warnings go: to the terminal as they come, or into one JSON object.</summary>
sealed class Report(bool asJson)
{
    JsonArray output, errors, warnings;
    bool showsProgress;

    public bool AsJson { get; } = asJson;

    /// <summary>Whether --json also writes all streams to standard error as they come, so that they survive a kill.</summary>
    public static bool Echoes { get; } = Environment.GetEnvironmentVariable("HVLAB_ECHO") == "1";

    public JsonArray Output => output ??= [];

    /// <summary>The stream for text that is meant for people. With --json, standard output is only for the result.</summary>
    public TextWriter Screen
    {
        get
        {
            ClearProgress();
            return AsJson ? Console.Error : Console.Out;
        }
    }

    public void Error(ErrorRecord error)
    {
        var message = error.ErrorDetails?.Message is { Length: > 0 } details ? details : error.Exception.Message;
        if (error.FullyQualifiedErrorId.StartsWith("NativeCommandError", StringComparison.Ordinal))
        {
            Note(message); // a program's stderr
            return;
        }
        var command = error.InvocationInfo?.MyCommand is CmdletInfo or FunctionInfo ? error.InvocationInfo.MyCommand.Name : error.CategoryInfo.Activity;
        var cause = HvlabException.Find(error.Exception);
        var code = cause?.Code ?? (error.Exception is RuntimeException { WasThrownFromThrowStatement: true }
            ? "RuntimeException" : error.FullyQualifiedErrorId.Split(',')[0]);
        Rehearsal.ScriptErrors.Record(error, command, code, message);
        if (AsJson)
        {
            (errors ??= []).Add(new JsonObject
            {
                ["code"] = code,
                ["message"] = cause?.Message ?? message,
                ["command"] = command ?? "",
                ["script"] = error.InvocationInfo?.ScriptName ?? "",
                ["line"] = error.InvocationInfo?.ScriptLineNumber ?? 0,
            });
            if (!Echoes) return;
        }
        var named = !string.IsNullOrEmpty(command);
        var text = named ? $"{command} : {message}" : message;
        if (error.InvocationInfo is { ScriptLineNumber: > 0 } place)
            text += $"\nAt {(string.IsNullOrEmpty(place.ScriptName) ? "" : place.ScriptName + ", ")}line {place.ScriptLineNumber}, column {place.OffsetInLine}";
        var id = error.Exception is HvlabException && Modules.StrictRelease != "" ? error.FullyQualifiedErrorId.Split(',')[0] : code;
        Note($"{text}\n    + FullyQualifiedErrorId : {id}{(named ? "," + command : "")}", Red);
    }

    public void Warning(string message)
    {
        if (AsJson) (warnings ??= []).Add((JsonNode)message);
        if (!AsJson || Echoes) Note($"WARNING: {message}", Yellow);
    }

    const string Red = "\u001b[31m", Yellow = "\u001b[33m", Plain = "\u001b[0m", EraseLine = "\r\u001b[K";

    public static bool AllowsColour { get; } =
        Environment.GetEnvironmentVariable("NO_COLOR") == null && Environment.GetEnvironmentVariable("TERM") != "dumb";

    /// <summary>Write a line to standard error.</summary>
    public void Note(string text, string colour = null)
    {
        ClearProgress();
        Console.Error.WriteLine(colour != null && AllowsColour && !Console.IsErrorRedirected ? colour + text + Plain : text);
    }

    /// <summary>Show progress in one line of the terminal.</summary>
    public void Progress(ProgressRecord record, int width)
    {
        if (Console.IsErrorRedirected || !AllowsColour) return;
        ClearProgress();
        if (record.RecordType == ProgressRecordType.Completed) return;
        var line = $"{record.Activity}: {record.StatusDescription}{(record.PercentComplete < 0 ? "" : $" ({record.PercentComplete} %)")}".ReplaceLineEndings(" ");
        Console.Error.Write(line[..Math.Min(line.Length, width - 1)]);
        showsProgress = true;
    }

    public void ClearProgress()
    {
        if (showsProgress) Console.Error.Write(EraseLine);
        showsProgress = false;
    }

    /// <summary>Print the gaps, or with --json all that was collected, and start afresh. Returns the shell's exit code.</summary>
    public int Finish(int scriptExitCode, bool printsExitCode = false)
    {
        var gaps = Gaps.Take();
        var open = gaps.FindAll(gap => !gap.IsAccepted);
        // A failure keeps its code, except that a strict lab does not blame the script for what hvlab lacks.
        var isInDoubt = scriptExitCode == 0 ? open.Count > 0 : open.Exists(gap => gap.IsOurs) && Personality.IsStrict;
        // A rehearsal reads the gaps from the journal, and judges the script by its own exit code.
        var isInconclusive = isInDoubt && !ScriptClock.IsShared;
        var exitCode = isInconclusive ? HvlabException.ExitInconclusive : scriptExitCode;
        if (AsJson) PrintJson(gaps, printsExitCode ? exitCode : null);
        else if (gaps.Count > 0) Note(GapSummary.Text(gaps, isInconclusive), Yellow);
        return exitCode;
    }

    void PrintJson(List<Gap> gaps, int? exitCode)
    {
        var result = new JsonObject { ["output"] = Output, ["errors"] = errors ?? [] };
        if (warnings != null) result["warnings"] = warnings;
        if (gaps.Count > 0) result["gaps"] = new JsonArray([.. gaps.Select(gap => gap.ToJson())]);
        if (exitCode != null) result["exit_code"] = exitCode;
        Print(result);
        output = errors = warnings = null;
    }

    public static void Print(JsonNode result) =>
        Console.Out.WriteLine(result.ToJsonString(new() { Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping }));

    /// <summary>Report an error of the command as a whole, as every hvlab command does. Returns the exit code.</summary>
    public int Refuse(string code, string message, int exitCode)
    {
        if (AsJson) Print(new JsonObject { ["error"] = new JsonObject { ["code"] = code, ["message"] = message } });
        else Note($"hvlab: {message}");
        // A script may have been interrupted because it waited for something that hvlab lacks.
        if (Gaps.Take() is { Count: > 0 } gaps) Note(GapSummary.Text(gaps, isInconclusive: false), Yellow);
        return exitCode;
    }
}
