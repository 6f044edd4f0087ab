using System.Collections;
using System.Collections.Concurrent;
using System.Management.Automation.Language;
using System.Runtime.CompilerServices;

namespace Hvlab;

/// <summary>Looks at each script and each call just before it runs, for the gaps that raise no error.</summary>
/// <remarks>The lookup of a command is the one hook that every runspace has, so a script is first seen at its first command.</remarks>
static class ScriptWatch
{
    /// <summary>The calls in each script that has been seen, by the command's name as it is written.</summary>
    static readonly ConditionalWeakTable<Ast, ILookup<string, CommandAst>> scripts = new();

    /// <summary>The member names and literal words of those scripts.</summary>
    static readonly ConcurrentDictionary<string, bool> words = new(StringComparer.OrdinalIgnoreCase);

    [ThreadStatic] static bool isInspecting;

    public static bool Mentions(string word) => words.ContainsKey(word);

    /// <summary>Let the next script be judged on its own.</summary>
    public static void Reset()
    {
        scripts.Clear();
        words.Clear();
        WindowsPowerShell.IsWaived = false;
    }

    public static void Install(SessionState session) => session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
    {
        if (isInspecting) return;
        isInspecting = true;
        try { Inspect(lookup); }
        finally { isInspecting = false; }
    };

    /// <summary>Inspect a script's text, unless that has been done, and return its calls.</summary>
    public static ILookup<string, CommandAst> See(Ast script)
    {
        if (scripts.TryGetValue(script, out var calls)) return calls;
        calls = script.All<CommandAst>().ToLookup(call => call.GetCommandName() ?? "", StringComparer.OrdinalIgnoreCase);
        if (!scripts.TryAdd(script, calls) || ScriptPlace.IsTooling(script.Extent)) return calls;
        foreach (var word in script.All<StringConstantExpressionAst>().Where(word => MemberWatch.CouldBeName(word.Value))) words[word.Value] = true;
        MemberWatch.Watch(script);
        if (WindowsPowerShell.IsWaivedBy(script))
        {
            WindowsPowerShell.Report(ResultDifferences.InPowerShell7(script));
            WindowsPowerShell.IsWaived = true;
        }
        WindowsPowerShell.Report(WindowsPowerShell.SyntaxGaps(script).Concat(ResultDifferences.In(script)));
        return calls;
    }

    static void Inspect(CommandLookupEventArgs lookup)
    {
        var command = (lookup.Command as AliasInfo)?.ResolvedCommand ?? lookup.Command;
        var frame = ScriptPlace.Frames.FirstOrDefault();
        if (ScriptPlace.IsTooling(frame?.Position)) return;
        // A script that only asks for a command of Windows takes another branch here than there.
        if (CommandGaps.IsStandIn(command) && Internals.RunningCommand() is Microsoft.PowerShell.Commands.GetCommandCommand) CommandGaps.RecordUnknown(command.Name);
        if (frame != null && Internals.ScriptOf(frame)?.Root() is { } script) InspectStatement(frame.Position, script, lookup.CommandName, command);
        if (command is FunctionInfo { ScriptBlock.File: not null } function) See(function.ScriptBlock.Ast.Root());
        // Reading ScriptBlock would consume a script that comes from a pipe.
        if (command is ExternalScriptInfo file && file.Path.EndsWith(".ps1", StringComparison.OrdinalIgnoreCase)) See(file.ScriptBlock.Ast);
    }

    static void InspectStatement(IScriptExtent statement, Ast script, string name, CommandInfo command)
    {
        var callsByName = See(script);
        var calls = callsByName[name].Where(IsInStatement).ToList();
        if (calls.Count == 0) calls = callsByName[""].Where(IsInStatement).ToList();
        if (calls.Count == 0) return; // PowerShell looks up commands for itself too
        if (SendsCode(command)) Origins.Announce(command.Name, calls[0], script);
        // A PowerShell that the script starts has its own host, which does not report questions as ours does.
        if (ScriptClock.IsShared && !Shell.Program.IsHost && command is CmdletInfo { Name: "Read-Host" }) Journal.Append("prompts", []);
        Gaps.Record(CommandGaps.OfProgram(command));
        foreach (var call in calls)
        {
            var splatted = call.Splats().Select(ValueOf).OfType<IDictionary>().SelectMany(table => table.Keys.OfType<string>());
            WindowsPowerShell.Report(WindowsPowerShell.CallGaps(command, call, splatted));
            if (command.Name is "Invoke-Command" or "Start-Job") WindowsPowerShell.Report(SentCodeGaps(call));
            if (command.Name is not ("Get-Module" or "Import-Module")) continue;
            var variables = call.CommandElements.OfType<VariableExpressionAst>().Select(ValueOf).OfType<string>();
            foreach (var module in call.Words().Concat(variables)) Gaps.Record(CommandGaps.OfWindowsModule(module));
        }

        bool IsInStatement(Ast call) => call.Extent.StartOffset >= statement.StartOffset && call.Extent.EndOffset <= statement.EndOffset;
    }

    static bool SendsCode(CommandInfo command) =>
        command is ApplicationInfo || command.Name is "Invoke-Command" or "New-PSSession" or "Start-Job" or "Start-ThreadJob" or "Start-Process";

    /// <summary>The receiver does not see a block without commands, nor the text of a simple pipeline.</summary>
    static IEnumerable<Gap> SentCodeGaps(CommandAst call)
    {
        foreach (var element in call.CommandElements)
        {
            var block = element is VariableExpressionAst variable ? (ValueOf(variable) as ScriptBlock)?.Ast : (element as ScriptBlockExpressionAst)?.ScriptBlock;
            if (block == null) continue;
            foreach (var gap in WindowsPowerShell.SyntaxGaps(block)) yield return gap;
            if (block is not ScriptBlockAst { EndBlock.Statements: [PipelineAst pipeline] }) continue;
            foreach (var sent in pipeline.PipelineElements.OfType<CommandAst>())
            {
                foreach (var gap in WindowsPowerShell.CallGaps(WindowsPowerShell.FindCmdlet(sent.GetCommandName()), sent, [])) yield return gap;
            }
        }
    }

    static object ValueOf(VariableExpressionAst variable)
    {
        var value = variable.VariablePath.IsVariable ? Internals.RunningSession()?.PSVariable.GetValue(variable.VariablePath.UserPath) : null;
        return (value as PSObject)?.BaseObject ?? value;
    }
}
