using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>Questions about a script's syntax tree. None of them runs any of the script.</summary>
static class Syntax
{
    public static IEnumerable<T> All<T>(this Ast tree) where T : Ast => tree.FindAll(node => node is T, searchNestedScriptBlocks: true).Cast<T>();

    /// <summary>The first syntax error, or null. A type that is not found is none: a module may yet define it.</summary>
    public static ParseError FirstError(ParseError[] errors) => Array.Find(errors, error => error.ErrorId != "TypeNotFound");

    public static string Describe(this ParseError error) =>
        $"line {error.Extent.StartLineNumber}, column {error.Extent.StartColumnNumber}: {error.Message}";

    public static Ast Root(this Ast node) => node.Parent?.Root() ?? node;

    /// <summary>The names of a call's parameters as they are written, perhaps abbreviated.</summary>
    public static IEnumerable<string> ParameterNames(this CommandAst call) =>
        call.CommandElements.OfType<CommandParameterAst>().Select(parameter => parameter.ParameterName);

    public static IEnumerable<VariableExpressionAst> Splats(this CommandAst call) =>
        call.CommandElements.OfType<VariableExpressionAst>().Where(variable => variable.Splatted);

    /// <summary>The arguments that are literal strings, also in lists.</summary>
    public static IEnumerable<string> Words(this CommandAst call) => call.CommandElements.Skip(1)
        .Select(element => (element as CommandParameterAst)?.Argument ?? element)
        .SelectMany(element => element is ArrayLiteralAst list ? list.Elements : Enumerable.Repeat(element, 1))
        .OfType<StringConstantExpressionAst>().Select(word => word.Value);

    public static Gap At(this Gap gap, Ast node) => gap == null ? null : gap with { Place = ScriptPlace.Of(node.Extent) };
}
