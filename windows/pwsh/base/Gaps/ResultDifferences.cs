#nullable enable
using System.IO;
using System.Management.Automation.Language;
using System.Text;
using System.Text.RegularExpressions;

namespace Hvlab;

/// <summary>Finds code in a script file that has one result in PowerShell 7 and another in 5.1.</summary>
/// <remarks>It reads only the text. docs/reference/powershell.md lists the rules with their sources.</remarks>
sealed class ResultDifferences
{
    readonly bool stopsAtErrors;
    readonly bool writesTextFiles;

    /// <summary>The variables that hold lines which PowerShell has joined, with LF here and CRLF on Windows.</summary>
    readonly HashSet<string> textVariables = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>The variables that hold a single custom object if their pipeline yields only one.</summary>
    readonly HashSet<string> rowVariables = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>The table of each variable that is assigned only once.</summary>
    readonly Dictionary<string, HashtableAst> tables = new(StringComparer.OrdinalIgnoreCase);

    ResultDifferences(Ast script)
    {
        var assignments = script.All<AssignmentStatementAst>()
            .Where(assignment => assignment.Operator == TokenKind.Equals)
            .ToLookup(assignment => VariableName(assignment.Left), StringComparer.OrdinalIgnoreCase);
        stopsAtErrors = assignments["ErrorActionPreference"].Any(each => Matches(each.Right.Extent.Text, ".*Stop.?"));
        writesTextFiles = script.All<CommandAst>().Any(call => Is(call, "(Set|Add)-Content|Out-File"));
        foreach (var variable in assignments.Where(group => group.Key != ""))
        {
            if (variable.All(assignment => YieldsRows(assignment.Right))) rowVariables.Add(variable.Key);
            if (variable.All(assignment => IsJoinedLines(assignment.Right))) textVariables.Add(variable.Key);
            if (variable.ToList() is [{ Right: CommandExpressionAst { Expression: HashtableAst table } }])
                tables[variable.Key] = table;
        }
    }

    public static IEnumerable<Gap> In(Ast script)
    {
        if (!ScriptPlace.HasFile(script.Extent)) yield break;
        if (OfEncoding(script) is { } misread) yield return misread;
        var differences = new ResultDifferences(script);
        foreach (var node in script.All<Ast>())
        {
            var gap = node is CommandAst call ? differences.OfCall(call) : differences.OfExpression(node);
            if (gap != null) yield return gap.At(node);
        }
    }

    /// <summary>What fails in a script that does run in PowerShell 7 on Windows.</summary>
    public static IEnumerable<Gap> InPowerShell7(Ast script) =>
        from call in script.All<CommandAst>()
        where Is(call, @"\w+-Cluster\w*") && Is(Neighbour(call, -1), @"Get-Cluster\w*")
        select new Gap(GapKind.PowerShell7, "cluster objects",
            "On Windows, PowerShell 7 gets the cluster's objects as copies, which its cmdlets reject in a pipeline: "
            + "write the script for Windows PowerShell 5.1.").At(call);

    Gap? OfCall(CommandAst call)
    {
        if (stopsAtErrors && IsVerbose(call) && !call.Splats().Any() && !Has(call, @"EA|ErrorA\w*"))
            return Differs("-Verbose", "-Verbose and -Debug override $ErrorActionPreference: add -ErrorAction Stop");
        if (stopsAtErrors && Is(call, @".*\.exe") && call.Redirections.Any(IsOfErrors))
            return Differs("2>", "a program's redirected error output ends the script: set the preference to Continue");
        if (RepeatsSplattedParameter(call))
            return Differs("splat", "a parameter cannot be both splatted and given: remove one of the two");
        if (Is(call, "Measure(-Object)?") && call.CommandElements.Any(element => element is ScriptBlockExpressionAst))
            return Differs("Measure-Object", "Measure-Object takes no script block: use ForEach-Object first");
        if (Is(call, "ConvertFrom-Json") && Is(Neighbour(call, 1), @"(Measure|Where|ForEach|Sort)(-Object)?|[%?]"))
            return Differs("ConvertFrom-Json", "a JSON list is one object in a pipeline: assign it to a variable");
        if (Is(call, @"powershell(\.exe)?") && call.CommandElements is [_, StringConstantExpressionAst first, ..]
            && !Matches(first.Value, @".*\.ps1|[-/].*"))
            return Differs("powershell.exe", "the first argument is a command and not a file: add -Command");
        if (Is(call, "Get-ChildItem|gci|dir|ls") && !Has(call, "Name") && AppendsItemToPath(Neighbour(call, 1)))
            return Differs("file as text", "a listed file in a string can be its name and not its path: use $_.Name");
        return null;
    }

    Gap? OfExpression(Ast node) => node switch
    {
        InvokeMemberExpressionAst { Static: false, Arguments: [StringConstantExpressionAst separator] } method
            when IsMember(method, "Split") && separator.Value.Length > 1 =>
            Differs(".Split", ".Split() splits at each character of its argument: use -split"),
        MemberExpressionAst member when IsMember(member, "Count") && MayBeOneRow(member.Expression) =>
            Differs(".Count", "a single [pscustomobject] has no Count: put @() around the value"),
        MemberExpressionAst { Expression: ParenExpressionAst { Pipeline: PipelineAst pipeline } } member
            when IsMember(member, "Status|Latency") && Is(pipeline.PipelineElements[^1], "Test-Connection") =>
            Differs("Test-Connection", "a ping has neither Status nor Latency: use StatusCode or ResponseTime"),
        BinaryExpressionAst
        {
            Operator: TokenKind.Ireplace or TokenKind.Creplace,
            Right: ArrayLiteralAst { Elements: [_, ScriptBlockExpressionAst] },
        } => Differs("-replace", "-replace does not run a script block: use [regex]::Replace"),
        _ when SearchesForCrLf(node) => Differs("line ends", @"lines end with CRLF, but here with LF: match \r?\n"),
        _ => null,
    };

    bool SearchesForCrLf(Ast node) => node switch
    {
        InvokeMemberExpressionAst { Arguments: [var sought, ..] } method =>
            NeedsCrLf(sought) && IsMember(method, "Contains|EndsWith|IndexOf") && IsJoinedLines(method.Expression),
        BinaryExpressionAst { Operator: TokenKind.Isplit or TokenKind.Imatch or TokenKind.Inotmatch } search =>
            NeedsCrLf(search.Right) && IsJoinedLines(search.Left),
        _ => false,
    };

    /// <summary>A pattern with alternatives or a character class may match LF as well.</summary>
    static bool NeedsCrLf(Ast pattern) =>
        pattern is StringConstantExpressionAst text && Matches(text.Value, @"[^|\[]*(\r\n|\\r\\n)[^|]*");

    /// <summary>A file that the script has not written has the same line ends in both versions.</summary>
    bool IsJoinedLines(Ast value) => value switch
    {
        ParenExpressionAst inner => IsJoinedLines(inner.Pipeline),
        CommandExpressionAst statement => IsJoinedLines(statement.Expression),
        PipelineAst pipeline => IsJoinedLines(pipeline.PipelineElements[^1]),
        InvokeMemberExpressionAst method => IsMember(method, @"Trim\w*") && IsJoinedLines(method.Expression),
        CommandAst call when Is(call, "Out-String") => !Has(call, "Stream"),
        CommandAst call => writesTextFiles && Is(call, "Get-Content|gc|cat") && Has(call, "Raw"),
        _ => textVariables.Contains(VariableName(value)),
    };

    /// <summary>In Windows-1252, the last byte of a UTF-8 dash is a quotation mark.</summary>
    static Gap? OfEncoding(Ast script)
    {
        var file = script.Extent.File!;
        if (Ascii.IsValid(script.Extent.Text) || UnmarkedUtf8(file) is not { } bytes) return null;
        var text = TextFile.CodePage.GetString(bytes);
        var (misread, problem) = Check.ScriptParser.Parse(text, file);
        if (problem == null && Shape(misread!).SequenceEqual(Shape(script))) return null;
        var gap = Differs("byte order mark",
            "a file without a byte order mark is ANSI, which changes this one's syntax: save it as UTF-8 with BOM");
        return gap with { Place = new(file, text.TakeWhile(char.IsAscii).Count(letter => letter == '\n') + 1) };

        static IEnumerable<Type> Shape(Ast tree) => tree.All<Ast>().Select(node => node.GetType());
    }

    static byte[]? UnmarkedUtf8(string file)
    {
        try
        {
            // A pipe has no length, and has been read already.
            var target = File.ResolveLinkTarget(file, returnFinalTarget: true)?.FullName ?? file;
            if (new FileInfo(target).Length == 0) return null;
            var bytes = File.ReadAllBytes(file);
            var isMarked = bytes is [0xEF, 0xBB, 0xBF, ..] || TextFile.Utf16(bytes) != null;
            return !isMarked && System.Text.Unicode.Utf8.IsValid(bytes) ? bytes : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    bool MayBeOneRow(ExpressionAst value) =>
        value is ParenExpressionAst inner ? YieldsRows(inner.Pipeline) : rowVariables.Contains(VariableName(value));

    static bool YieldsRows(StatementAst statement)
    {
        if (statement is ForEachStatementAst loop) return EmitsRow(loop.Body.Statements);
        if (statement is not PipelineAst pipeline) return false;
        var source = pipeline.PipelineElements.LastOrDefault(each => !Is(each, @"(Where|Sort)(-Object)?|\?"));
        if (source is not CommandAst call) return false;
        if (Is(call, "Select(-Object)?"))
            return !Has(call, @"Exp\w*") && call.Words().Any() && !call.Words().Any(word => Matches(word, "Count"));
        return Is(call, "Import-Csv") || BlocksOfLoop(call).Any(block => EmitsRow(block.EndBlock?.Statements));
    }

    static bool EmitsRow(IEnumerable<StatementAst>? statements) => statements?.LastOrDefault() is PipelineAst last
        && last.GetPureExpression() is ConvertExpressionAst cast && Matches(cast.Type.TypeName.Name, "pscustomobject");

    static IEnumerable<ScriptBlockAst> BlocksOfLoop(Ast? node) =>
        node is CommandAst call && Is(call, "ForEach(-Object)?|%")
            ? call.CommandElements.OfType<ScriptBlockExpressionAst>().Select(literal => literal.ScriptBlock)
            : [];

    static bool AppendsItemToPath(Ast? loop) => BlocksOfLoop(loop)
        .SelectMany(block => block.FindAll(node => node is ExpandableStringExpressionAst, false))
        .Any(text => Regex.IsMatch(text.Extent.Text, @"\\\$_\b"));

    bool RepeatsSplattedParameter(CommandAst call) => call.Splats()
        .Select(VariableName)
        .Where(tables.ContainsKey)
        .SelectMany(name => call.ParameterNames().Where(parameter => HasKey(tables[name], parameter)))
        .Any();

    static bool HasKey(HashtableAst table, string key) =>
        table.KeyValuePairs.Any(pair => pair.Item1 is StringConstantExpressionAst name && Names.Same(name.Value, key));

    static bool IsVerbose(CommandAst call) => !Is(call, @"Write-\w+") && call.CommandElements.Any(element =>
        element is CommandParameterAst { Argument: null } flag && Matches(flag.ParameterName, "Verbose|vb|Debug"));

    static bool IsOfErrors(RedirectionAst redirection) =>
        redirection.FromStream is RedirectionStream.Error or RedirectionStream.All;

    static Ast? Neighbour(CommandAst call, int offset) => call.Parent is PipelineAst { PipelineElements: var elements }
        ? elements.ElementAtOrDefault(elements.IndexOf(call) + offset)
        : null;

    static string VariableName(Ast node) => (node as VariableExpressionAst)?.VariablePath.UserPath.Split(':')[^1] ?? "";

    static bool Is(Ast? node, string pattern) => node is CommandAst call && Matches(call.GetCommandName(), pattern);

    static bool Has(CommandAst call, string pattern) => call.ParameterNames().Any(name => Matches(name, pattern));

    static bool IsMember(MemberExpressionAst access, string pattern) =>
        access.Member is StringConstantExpressionAst name && Matches(name.Value, pattern);

    /// <summary>Regex's own cache is too small for these patterns.</summary>
    static readonly System.Collections.Concurrent.ConcurrentDictionary<string, Regex> patterns = new();

    static bool Matches(string? text, string pattern) =>
        text != null && patterns.GetOrAdd(pattern, key => new($"^({key})$", RegexOptions.IgnoreCase)).IsMatch(text);

    static Gap Differs(string name, string text) =>
        new(GapKind.PowerShell7, name, $"In Windows PowerShell 5.1, {text}.");
}
