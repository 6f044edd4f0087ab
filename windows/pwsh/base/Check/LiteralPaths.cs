#nullable enable
using System.IO;
using System.Management.Automation.Language;
using System.Text.RegularExpressions;

namespace Hvlab.Check;

/// <summary>Works out a path from a script's text, in the ways in which scripts name the files beside them.</summary>
sealed class LiteralPaths
{
    /// <summary>Variables may refer to each other in a cycle, or double their length with each step.</summary>
    const int StepsMax = 100;

    static readonly Regex OwnPath = new(@"(?i)^\$(script:)?MyInvocation\.MyCommand\.(Path|Definition|Source)$");

    int steps;

    /// <summary>The value with forward slashes, or null if only a run would show it.</summary>
    public static string? Of(Ast? expression) => new LiteralPaths().Evaluate(expression)?.Replace('\\', '/');

    /// <summary>A call's arguments in order, without the names of their parameters.</summary>
    public static List<CommandElementAst> ArgumentsOf(CommandAst call) => [.. call.CommandElements.Skip(1)
        .Select(element => element is CommandParameterAst parameter ? parameter.Argument : element)
        .OfType<CommandElementAst>()];

    string? Evaluate(Ast? node) => ++steps > StepsMax ? null : node switch
    {
        StringConstantExpressionAst constant => constant.Value,
        ExpandableStringExpressionAst text => Expand(text),
        VariableExpressionAst variable => ValueOf(variable),
        MemberExpressionAst member when OwnPath.IsMatch(member.Extent.Text) => member.Extent.File,
        BinaryExpressionAst { Operator: TokenKind.Plus } sum => Join("", [sum.Left, sum.Right]),
        ParenExpressionAst parentheses => Evaluate(parentheses.Pipeline),
        SubExpressionAst { SubExpression.Statements: [var only] } => Evaluate(only),
        PipelineAst { PipelineElements: [var only] } => Evaluate(only),
        CommandExpressionAst wrapper => Evaluate(wrapper.Expression),
        CommandAst call => ResultOf(call),
        _ => null,
    };

    string? Expand(ExpandableStringExpressionAst text)
    {
        var expanded = "";
        var rest = text.Value;
        foreach (var nested in text.NestedExpressions)
        {
            var parts = rest.Split(nested.Extent.Text, 2);
            if (parts.Length < 2 || Evaluate(nested) is not { } value) return null;
            expanded += parts[0] + value;
            rest = parts[1];
        }
        return expanded + rest;
    }

    string? ValueOf(VariableExpressionAst variable)
    {
        var name = variable.VariablePath.UserPath;
        if (Names.Same(name, "PSScriptRoot")) return Path.GetDirectoryName(variable.Extent.File);
        if (Names.Same(name, "PSCommandPath")) return variable.Extent.File;
        var sources = VariableUses.Of(variable).Where(IsSet).Take(2).ToList();
        return sources is [{ Parent: AssignmentStatementAst { Operator: TokenKind.Equals } assignment }]
            ? Evaluate(assignment.Right)
            : null;

        static bool IsSet(VariableExpressionAst use) => use.Parent switch
        {
            AssignmentStatementAst assignment => assignment.Left == use,
            ParameterAst or ForEachStatementAst or ConvertExpressionAst { Parent: AssignmentStatementAst } => true,
            _ => false,
        };
    }

    string? ResultOf(CommandAst call)
    {
        var name = ScriptCheck.NameOf(call)?.ToLowerInvariant();
        var parameters = call.ParameterNames().Select(parameter => parameter.ToLowerInvariant()).ToList();
        if (name == "join-path" && parameters is [] or ["childpath"] or ["path", ..])
            return Join("/", ArgumentsOf(call));
        if (name == "split-path" && parameters.All(parameter => parameter is "path" or "parent"))
            return ArgumentsOf(call) is [var only] ? Path.GetDirectoryName(Evaluate(only)?.Replace('\\', '/')) : null;
        return null;
    }

    string? Join(string separator, IEnumerable<Ast> parts)
    {
        var values = parts.Select(Evaluate).ToList();
        return values.Contains(null) ? null : string.Join(separator, values);
    }
}
