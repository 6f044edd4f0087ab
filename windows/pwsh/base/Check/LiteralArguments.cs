using System.Management.Automation.Language;

namespace Hvlab.Check;

/// <summary>The arguments of a call, as far as its text gives them. A value that is computed is CallCheck.Unknown.</summary>
sealed class LiteralArguments
{
    /// <summary>By the parameter's full name. A name that is unknown or splatted is as it was written.</summary>
    public Dictionary<string, object> Values { get; } = new(StringComparer.OrdinalIgnoreCase);

    public List<string> Splatted { get; } = [];

    /// <summary>The splatted variables that are not simply one literal hashtable.</summary>
    public List<string> UnreadSplats { get; } = [];

    public CommandAst Call { get; }

    public LiteralArguments(CommandAst call)
    {
        Call = call;
        var binding = CallBinding.Of(call);
        foreach (var (name, bound) in binding.BoundParameters)
        {
            if (bound.Value is VariableExpressionAst { Splatted: true } || char.IsDigit(name[0])) continue;
            Values[name] = bound.Value == null ? bound.ConstantValue : ValueOf(bound.Value);
        }
        foreach (var parameter in binding.BindingExceptions.Values.Select(error => error.CommandElement).OfType<CommandParameterAst>())
            Values.TryAdd(parameter.ParameterName, CallCheck.Unknown);
        foreach (var splat in call.Splats()) Read(splat);
    }

    public bool Has(string parameter) => Values.ContainsKey(parameter);

    /// <summary>Null if the parameter is absent or computed.</summary>
    public string[] Strings(string parameter) => Values.GetValueOrDefault(parameter) switch
    {
        string text => [text],
        object[] items when items.All(item => item is string) => [.. items.Cast<string>()],
        _ => null,
    };

    void Read(VariableExpressionAst splat)
    {
        var name = splat.VariablePath.UserPath;
        var uses = VariableUses.Of(splat).Take(2).ToList();
        if (uses is not [{ Parent: AssignmentStatementAst { Right: CommandExpressionAst { Expression: HashtableAst table } } }]
            || table.KeyValuePairs.Any(pair => pair.Item1 is not StringConstantExpressionAst))
        {
            UnreadSplats.Add(name);
            return;
        }
        foreach (var (key, value) in table.KeyValuePairs)
        {
            var parameter = ((StringConstantExpressionAst)key).Value;
            Splatted.Add(parameter);
            Values.TryAdd(parameter, ValueOf((value as PipelineAst)?.GetPureExpression()));
        }
    }

    static object ValueOf(Ast expression) => expression switch
    {
        ConstantExpressionAst constant => constant.Value,
        ArrayLiteralAst list => list.Elements.Select(ValueOf).ToArray(),
        VariableExpressionAst variable when variable.IsConstantVariable() => variable.SafeGetValue(),
        _ => CallCheck.Unknown,
    };
}
