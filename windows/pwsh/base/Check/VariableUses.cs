#nullable enable
using System.Management.Automation.Language;
using System.Runtime.CompilerServices;

namespace Hvlab.Check;

/// <summary>An index of the variables of a script, so that no question about one of them walks the tree.</summary>
static class VariableUses
{
    static readonly ConditionalWeakTable<Ast, ILookup<string, VariableExpressionAst>> indexes = new();

    /// <summary>Where the script has a variable of the same name, in any scope. Splatting is left out.</summary>
    public static IEnumerable<VariableExpressionAst> Of(VariableExpressionAst variable) =>
        indexes.GetValue(variable.Root(), Index)[variable.VariablePath.UserPath];

    static ILookup<string, VariableExpressionAst> Index(Ast script) => script.All<VariableExpressionAst>()
        .Where(use => !use.Splatted)
        .ToLookup(use => use.VariablePath.UserPath, StringComparer.OrdinalIgnoreCase);
}
