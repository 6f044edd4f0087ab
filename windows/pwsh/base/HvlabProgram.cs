using System.ComponentModel;
using System.Diagnostics;
using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>Runs the Python side of hvlab, for what the API cannot do.</summary>
public static class HvlabProgram
{
    /// <summary>Quote a name for a command that a message advises, which is pasted into PowerShell.</summary>
    public static string Quote(string name) => $"'{CodeGeneration.EscapeSingleQuotedStringContent(name)}'";

    /// <summary>Start `hvlab ARGUMENTS` with pipes for all three streams.</summary>
    public static Process Start(params string[] arguments)
    {
        var python = Environment.GetEnvironmentVariable("HVLAB_PYTHON");
        var start = string.IsNullOrEmpty(python)
            ? new ProcessStartInfo("hvlab", arguments)
            : new ProcessStartInfo(python, ["-P", "-c", "from hvlab._root import main; main()", .. arguments]);
        start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = true;
        try { return Process.Start(start); }
        catch (Win32Exception)
        {
            throw new HvlabException("no-hvlab",
                $"cannot run {start.FileName}: put hvlab on the PATH, or set HVLAB_PYTHON to the Python that has it", ErrorCategory.NotInstalled);
        }
    }

    /// <summary>Read one line of JSON from a program that was started with --json, and throw if it is an error.</summary>
    public static JsonNode ReadReply(Process program)
    {
        var line = program.StandardOutput.ReadLine()
            ?? throw new HvlabException("failed", $"hvlab ended without a reply: {program.StandardError.ReadToEnd().Trim()}");
        var reply = JsonNode.Parse(line);
        if (reply is JsonObject && reply["error"] is { } error) throw new HvlabException(error.Str("code"), error.Str("message"));
        return reply;
    }

    /// <summary>The URL of the only running lab. It is kept in HVLAB_API.</summary>
    internal static string FindApi()
    {
        const string remedy = "set $env:HVLAB_API to a URL that hvlab list shows";
        List<JsonNode> running;
        try
        {
            using var program = Start("list", "--json");
            var labs = ReadReply(program).AsArray().ToLookup(lab => lab.Str("state"));
            running = labs[labs.Contains("running") ? "running" : "degraded"].ToList(); // as after the loss of a coordinator
        }
        catch (HvlabException error)
        {
            throw HvlabException.NoApi($"cannot look for a lab ({error.Message}): {remedy}");
        }
        if (running.Count == 0) throw HvlabException.NoApi($"no lab is running: start one with hvlab up sample, or {remedy}");
        if (running.Count > 1) throw HvlabException.NoApi($"{running.Count} labs are running: {remedy}");
        Environment.SetEnvironmentVariable("HVLAB_API", running[0].Str("api"));
        Environment.SetEnvironmentVariable("HVLAB_COORDINATORS", string.Join(',', running[0].Strings("apis")));
        return running[0].Str("api");
    }
}
