using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>Finds what PowerShell 7 accepts and Windows PowerShell 5.1 lacks. catalogue/powershell/ lists the cmdlets and parameters.</summary>
static class WindowsPowerShell
{
    const string WaiverVariable = "HVLAB_REQUIRES_7";

    static readonly string[] NewEncodings = ["utf8NoBOM", "utf8BOM", "ansi"];

    /// <summary>Whether a script has required PowerShell 7. That also holds for the scripts and processes that it starts.</summary>
    public static bool IsWaived
    {
        get => Environment.GetEnvironmentVariable(WaiverVariable) != null;
        set => Environment.SetEnvironmentVariable(WaiverVariable, value ? "1" : null);
    }

    public static bool IsWaivedBy(Ast script) => script is ScriptBlockAst { ScriptRequirements: { } requirements }
        && (requirements.RequiredPSVersion?.Major >= 6 || (requirements.RequiredPSEditions is [var edition] && Names.Same(edition, "Core")));

    /// <summary>Record the gaps and warn of them, if the lab is strict. A rehearsal gets them in any lab.</summary>
    public static void Report(IEnumerable<Gap> gaps)
    {
        if (IsWaived || Environment.GetEnvironmentVariable("HVLAB_STRICT") == "0") return;
        foreach (var gap in gaps)
        {
            if (!ScriptClock.IsShared && !Personality.IsStrict) return; // asked this late, because it may take a request
            Gaps.Record(gap);
            // A script is parsed before it has streams. A block that it sends elsewhere gets its warning then.
            if (Personality.IsStrict && ScriptPlace.Frames.Any()) Unmodelled.Warn(gap.Message);
        }
    }

    /// <summary>Windows PowerShell would run nothing of a script with such syntax, so branches that are not taken count too.</summary>
    public static IEnumerable<Gap> SyntaxGaps(Ast script) =>
        script.FindAll(node => NewSyntax(node) != null, searchNestedScriptBlocks: true).Select(node => Lacks(NewSyntax(node), "syntax").At(node));

    static string NewSyntax(Ast node) => node switch
    {
        TernaryExpressionAst => "? :",
        BinaryExpressionAst { Operator: TokenKind.QuestionQuestion } => "??",
        AssignmentStatementAst { Operator: TokenKind.QuestionQuestionEquals } => "??=",
        MemberExpressionAst { NullConditional: true } => "?.",
        IndexExpressionAst { NullConditional: true } => "?[]",
        PipelineChainAst chain => chain.Operator.Text(),
        PipelineAst { Background: true } => "& after a command",
        PipelineAst { PipelineElements.Count: > 1 } pipeline when HasLeadingPipe(pipeline) => "| at the start of a line",
        NamedBlockAst { BlockKind: TokenKind.Clean } => "clean {}",
        InvokeMemberExpressionAst { GenericTypeArguments.Count: > 0 } => "Method[Type]()",
        StringConstantExpressionAst { StringConstantType: StringConstantType.DoubleQuoted or StringConstantType.DoubleQuotedHereString }
            or ExpandableStringExpressionAst => NewEscape(node.Extent.Text.Replace("``", "")),
        ConstantExpressionAst { Value: sbyte or byte or short or ushort or uint or ulong or System.Numerics.BigInteger, Parent: not CommandAst } => node.Extent.Text,
        ConstantExpressionAst { Value: int or long, Parent: not CommandAst, Extent.Text: ['0', 'b' or 'B', ..] } => node.Extent.Text,
        _ => null,
    };

    static string NewEscape(string text) => text.Contains("`u{") ? "`u{}" : text.Contains("`e") ? "`e" : null;

    static bool HasLeadingPipe(PipelineAst pipeline)
    {
        var script = ScriptPlace.WholeText(pipeline.Extent);
        for (var index = 1; index < pipeline.PipelineElements.Count; index++)
        {
            var between = script[pipeline.PipelineElements[index - 1].Extent.EndOffset..pipeline.PipelineElements[index].Extent.StartOffset];
            if (between.Split('|')[0].Replace("\r", "").Replace("`\n", "").Contains('\n')) return true;
        }
        return false;
    }

    /// <param name="splatted">The names of the parameters that the call takes from hashtables.</param>
    public static IEnumerable<Gap> CallGaps(CommandInfo command, CommandAst call, IEnumerable<string> splatted)
    {
        if (command is not (CmdletInfo or FunctionInfo { ModuleName: "Microsoft.PowerShell.Archive" })) yield break;
        var given = call.ParameterNames().Concat(splatted).ToList();
        if (given.Exists(name => Names.Same(name, "ProgressAction"))) yield return Lacks($"{command.Name} -ProgressAction", "parameter").At(call);
        if (given.Exists(name => Names.Same(name, "Encoding")))
        {
            foreach (var encoding in NewEncodings.Intersect(call.Words(), StringComparer.OrdinalIgnoreCase)) yield return Lacks(encoding, "encoding").At(call);
        }
        if (command.ModuleName is "Hyper-V" or "FailoverClusters" || Row(command.Name) is not { } row) yield break;
        if (OfCmdlet(command.Name) is { } gap) yield return gap.At(call);
        if (command.Name == "Join-Path" && JoinsSeveral(call)) given.Add("AdditionalChildPath");
        foreach (var parameter in row.Values("adds"))
        {
            if (given.Exists(name => Means(command, name, parameter))) yield return Lacks($"{command.Name} -{parameter}", "parameter").At(call);
        }
    }

    public static Gap OfCmdlet(string name) => Row(name)?.Has("new") == true ? Lacks(name, "cmdlet") : null;

    /// <summary>The cmdlet of a name or alias, if it differs in Windows PowerShell. This imports only PowerShell's own modules.</summary>
    public static CommandInfo FindCmdlet(string name)
    {
        if (name == null || Internals.RunningSession()?.InvokeCommand is not { } commands) return null;
        name = commands.GetCommands(name, CommandTypes.Alias, nameIsPattern: false).FirstOrDefault()?.Definition ?? name;
        return Row(name) == null ? null : commands.GetCommand(name, CommandTypes.Cmdlet);
    }

    public static bool HasOnlyOnWindows(string cmdlet, string parameter) =>
        Row(cmdlet)?.Values("lacks").Any(name => name.StartsWith(parameter, StringComparison.OrdinalIgnoreCase)) == true;

    static CatalogueRow Row(string cmdlet) => Catalogue.Find("powershell", "command", cmdlet);

    /// <summary>Whether a name is the parameter's, or abbreviates only that. An alias, such as -TimeoutSec, is usually the old name.</summary>
    static bool Means(CommandInfo command, string name, string parameter) => Names.Same(name, parameter)
        || (parameter.StartsWith(name, StringComparison.OrdinalIgnoreCase)
            && command.Parameters.Keys.Count(other => other.StartsWith(name, StringComparison.OrdinalIgnoreCase)) == 1);

    static bool JoinsSeveral(CommandAst call) =>
        call.CommandElements.Count(element => element is not CommandParameterAst) > 3
        && CallBinding.Of(call).BoundParameters.ContainsKey("AdditionalChildPath");

    static Gap Lacks(string name, string noun) =>
        new(GapKind.PowerShell7, name, $"Windows PowerShell 5.1 lacks the {noun} '{name}': avoid it.");
}
