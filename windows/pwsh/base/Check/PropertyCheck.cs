using System.Management.Automation.Language;
using System.Reflection;

namespace Hvlab.Check;

/// <summary>Judges the properties of Hyper-V's and the cluster's objects, where the text shows which cmdlet an object comes from.</summary>
sealed class PropertyCheck(InstalledCommands installed)
{
    const BindingFlags AnyCase = BindingFlags.Public | BindingFlags.Instance | BindingFlags.IgnoreCase;

    /// <summary>A value may come through any number of variables or commands, however flat the syntax tree is.</summary>
    const int StepsMax = 2000;

    readonly Dictionary<string, Type> variableTypes = new(StringComparer.OrdinalIgnoreCase);
    readonly Dictionary<Ast, Type> nodeTypes = [];
    readonly Dictionary<Ast, Ast> inputs = [];
    int steps;

    /// <summary>The first value whose origin was not followed to its end.</summary>
    Ast abandoned;

    public IEnumerable<Gap> Gaps(Ast script)
    {
        foreach (var pipeline in script.All<PipelineAst>())
        {
            foreach (var (input, element) in pipeline.PipelineElements.Zip(pipeline.PipelineElements.Skip(1))) inputs[element] = input;
        }
        var added = script.All<CommandAst>().Where(call => CommandOf(call)?.Name == "Add-Member").SelectMany(call => call.Words())
            .Concat(["PSObject", "PSBase", "PSTypeNames"]).ToHashSet(StringComparer.OrdinalIgnoreCase);
        foreach (var access in script.All<MemberExpressionAst>().Where(access => access is not InvokeMemberExpressionAst))
        {
            if (TypeOf(access.Expression) is not { } type) continue;
            var isAssigned = access.Parent is AssignmentStatementAst assignment && assignment.Left == access;
            if (access.Member is not StringConstantExpressionAst name) yield return ScriptCheck.Unchecked(access.Extent.Text, "the property's name is computed").At(access);
            else if (!added.Contains(name.Value)) yield return OfProperty(type, name.Value, isAssigned).At(access);
        }
        foreach (var call in script.All<CommandAst>().Where(call => MemberWatch.Readers.Contains(CommandOf(call)?.Name)))
        {
            if (InputOf(call) is not { } type) continue;
            var arguments = new LiteralArguments(call).Values;
            var names = new[] { "Property", "ExpandProperty" }.Select(key => arguments.GetValueOrDefault(key))
                .SelectMany(value => value as object[] ?? [value]);
            foreach (var name in names.OfType<string>().Where(name => MemberWatch.CouldBeName(name) && !added.Contains(name)))
                yield return OfProperty(type, name, isAssigned: false).At(call);
        }
        if (abandoned == null) yield break;
        yield return ScriptCheck.Unchecked("a value's properties", "it passes through too many variables or commands").At(abandoned);
    }

    static Gap OfProperty(Type type, string property, bool isAssigned)
    {
        if (MemberWatch.Declaration(type.FullName) == null) return null;
        if (type.GetMember(property, AnyCase) is []) return type.IsAbstract ? null : MemberWatch.Lacking(type.FullName, property);
        if (RowOf(type, property) is not { } row) return null;
        var name = $"{type.Name}.{row.Name}";
        return row.State switch
        {
            _ when row.Has("extension") => new(GapKind.NotOnWindows, name, $"Windows has no {name}."),
            "default" or "constant" or "refused" when isAssigned => new(GapKind.Ignored, name, $"Setting {name} has no effect in hvlab."),
            "default" => Hvlab.Gaps.Default(type.Name, row.Name),
            "refused" => new(GapKind.Missing, name, $"{name} is not modelled by hvlab."),
            _ => null,
        };
    }

    static CatalogueRow RowOf(Type type, string property) => type == null
        ? null
        : MemberWatch.Declaration(type.FullName)?.Children.Find(row => row.IsSpelled(property)) ?? RowOf(type.BaseType, property);

    CommandInfo CommandOf(CommandAst call) => ScriptCheck.NameOf(call) is { } name ? installed.Find(name) : null;

    /// <summary>The type of hvlab's that a value has, or that its items have. Null if the text does not show one.</summary>
    Type TypeOf(Ast node)
    {
        if (nodeTypes.TryGetValue(node, out var type)) return type;
        if (steps == StepsMax)
        {
            abandoned ??= node;
            return null;
        }
        steps++;
        type = InferType(node);
        steps--;
        return nodeTypes[node] = type;
    }

    Type InferType(Ast node) => node switch
    {
        CommandAst call when CommandOf(call)?.Name is "Where-Object" or "Sort-Object" => InputOf(call),
        CommandAst call => CommandOf(call) is CmdletInfo { OutputType: [var only] } ? Ours(only.Type) : null,
        PipelineAst pipeline => TypeOf(pipeline.PipelineElements[^1]),
        CommandExpressionAst wrapper => TypeOf(wrapper.Expression),
        ParenExpressionAst parentheses => TypeOf(parentheses.Pipeline),
        ArrayExpressionAst { SubExpression.Statements: [var only] } => TypeOf(only),
        IndexExpressionAst index => TypeOf(index.Target),
        MemberExpressionAst { Member: StringConstantExpressionAst name } access =>
            Ours(TypeOf(access.Expression)?.GetMember(name.Value, AnyCase).OfType<PropertyInfo>().FirstOrDefault()?.PropertyType),
        VariableExpressionAst { VariablePath.UserPath: "_" or "PSItem" } => TypeOfCurrentItem(node),
        VariableExpressionAst variable => TypeOfVariable(variable),
        _ => null,
    };

    static Type Ours(Type type) => (type?.GetElementType() ?? type) is { } item && MemberWatch.IsOurs(item) ? item : null;

    Type InputOf(CommandAst call) => inputs.TryGetValue(call, out var input) ? TypeOf(input) : null;

    Type TypeOfCurrentItem(Ast node) => node switch
    {
        null or CatchClauseAst or TrapStatementAst or SwitchStatementAst or FunctionDefinitionAst => null,
        ScriptBlockExpressionAst => node.Parent is CommandAst call ? InputOf(call) : null,
        _ => TypeOfCurrentItem(node.Parent),
    };

    /// <summary>The type on which all assignments to a variable agree.</summary>
    Type TypeOfVariable(VariableExpressionAst variable)
    {
        var name = variable.VariablePath.UserPath;
        if (!variableTypes.TryAdd(name, null)) return variableTypes[name]; // the null ends a cycle
        var sources = VariableUses.Of(variable).Select(use => use.Parent switch
        {
            AssignmentStatementAst assignment => assignment.Right,
            ForEachStatementAst loop => loop.Condition,
            ParameterAst or ConvertExpressionAst { Parent: AssignmentStatementAst } => use.Parent,
            _ => null,
        });
        return variableTypes[name] = sources.OfType<Ast>().Select(TypeOf).Distinct().ToList() is [var only] ? only : null;
    }
}
