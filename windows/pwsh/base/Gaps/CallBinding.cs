#nullable enable
using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>Binds the arguments in a call's text to parameters, in a time that depends only on that call.</summary>
/// <remarks>PowerShell's binder searches the call's whole tree for functions, so it gets a tree of one call.</remarks>
static class CallBinding
{
    /// <summary>In the result, a placeholder stands for each argument that is computed.</summary>
    public static StaticBindingResult Of(CommandAst call)
    {
        var copy = new CommandAst(call.Extent, call.CommandElements.Select(Outline).ToList(), TokenKind.Unknown, null);
        List<CommandBaseAst> pipeline = [copy];
        if (call.Parent is PipelineAst parent && parent.PipelineElements[0] != call)
            pipeline.Insert(0, new CommandExpressionAst(call.Extent, Computed(call.Extent, typeof(object)), null));
        _ = new PipelineAst(call.Extent, pipeline); // becomes the parent, which tells the binder whether there is input
        return StaticParameterBinder.BindCommand(copy);
    }

    static CommandElementAst Outline(CommandElementAst element) => element switch
    {
        CommandParameterAst { Argument: { } argument } parameter =>
            new CommandParameterAst(element.Extent, parameter.ParameterName, Outline(argument), element.Extent),
        ExpressionAst expression => Outline(expression),
        _ => (CommandElementAst)element.Copy(),
    };

    static ExpressionAst Outline(ExpressionAst expression) => expression switch
    {
        ConstantExpressionAst or VariableExpressionAst => (ExpressionAst)expression.Copy(),
        ArrayLiteralAst list => new ArrayLiteralAst(list.Extent, list.Elements.Select(Outline).ToList()),
        _ => Computed(expression.Extent, expression.StaticType),
    };

    /// <summary>It keeps the type, which decides what an argument binds to by position.</summary>
    static ConvertExpressionAst Computed(IScriptExtent extent, Type type) =>
        new(extent, new TypeConstraintAst(extent, type), new VariableExpressionAst(extent, "value", splatted: false));
}
