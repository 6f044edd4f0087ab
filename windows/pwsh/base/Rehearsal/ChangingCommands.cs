#nullable enable
using System.Collections.Concurrent;
using System.Management.Automation.Language;
using System.Text.RegularExpressions;

namespace Hvlab.Rehearsal;

/// <summary>Finds the commands that change a lab in a script's text, and records which of them a run reaches.</summary>
/// <remarks>
/// windows/rehearsal/outline.py compares the two. The call log already has the calls of hvlab's cmdlets.
/// </remarks>
static class ChangingCommands
{
    /// <summary>Those outside the catalogue: each with its name, and then its aliases.</summary>
    static readonly string[][] OfHost =
    [
        ["Remove-Item", "del", "erase", "rd", "ri", "rm", "rmdir"],
        ["Move-Item", "mi", "move", "mv"],
        ["Rename-Item", "ren", "rni"],
        ["Copy-Item", "copy", "cp", "cpi"],
        ["Restart-Computer"],
        ["Stop-Computer"],
        ["Restart-Service"],
        ["Start-Service", "sasv"],
        ["Stop-Service", "spsv"],
        ["shutdown", "shutdown.exe"],
    ];

    static readonly ConcurrentDictionary<(string, ScriptPlace), bool> reached = new();

    public static void Install(SessionState session)
    {
        if (!ScriptClock.IsShared) return;
        session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            if (NameOnHost(lookup.CommandName) is { } name && reached.TryAdd((name, ScriptPlace.Current), true))
                Journal.Append("reached", new() { ["name"] = name });
        };
    }

    /// <summary>The name that the journal has for a command, or null if it changes nothing in a lab.</summary>
    public static string? NameOf(string? command)
    {
        if (command == null || Regex.IsMatch(command, "(?i)^(Get|Test|Measure|Compare|Wait)-")) return null;
        var cmdlet = command.Replace("VMCheckpoint", "VMSnapshot", StringComparison.OrdinalIgnoreCase);
        return NameOnHost(command) ?? Catalogue.Cmdlet(cmdlet)?.Name;
    }

    public static IEnumerable<JsonNode> In(Check.LoadedScripts loaded) =>
        from script in loaded.Scripts
        from call in script.All<CommandAst>()
        let name = NameOf(Check.ScriptCheck.NameOf(call))
        where name != null && !loaded.Commands.Contains(call.GetCommandName())
        select new JsonObject
        {
            ["name"] = name,
            ["script"] = call.Extent.File,
            ["line"] = call.Extent.StartLineNumber,
            ["statement_lines"] = new JsonArray([.. StatementLines(call)]),
        };

    static string? NameOnHost(string command)
    {
        var name = command.Split('\\', '/')[^1];
        return Array.Find(OfHost, names => names.Contains(name, StringComparer.OrdinalIgnoreCase))?[0];
    }

    static IEnumerable<JsonNode> StatementLines(Ast call)
    {
        for (var node = call; node != null; node = node.Parent)
        {
            if (node is PipelineBaseAst) yield return node.Extent.StartLineNumber;
        }
    }
}
