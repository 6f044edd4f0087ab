#nullable enable
using System.Reflection;

namespace Hvlab.Rehearsal;

/// <summary>Converts an argument as a real cmdlet's parameter does, such as UTF8 to an encoding.</summary>
public sealed class ConvertLikeAttribute(Type cmdlet, string parameter) : ArgumentTransformationAttribute
{
    public override object Transform(EngineIntrinsics engine, object value)
    {
        var property = cmdlet.GetProperty(parameter)!;
        foreach (var conversion in property.GetCustomAttributes<ArgumentTransformationAttribute>())
            value = conversion.Transform(engine, value);
        return value;
    }

    /// <summary>A cmdlet's parameters for a stand-in. PowerShell's own copy leaves the conversions out.</summary>
    internal static string ParamBlockOf(CmdletInfo cmdlet)
    {
        var block = ProxyCommand.GetParamBlock(new CommandMetadata(cmdlet));
        var type = cmdlet.ImplementingType;
        foreach (var property in type.GetProperties())
        {
            if (!property.IsDefined(typeof(ArgumentTransformationAttribute))) continue;
            // The attribute nearest to the variable applies first, so this one precedes the cast to its type.
            var variable = "${" + property.Name + "}";
            var attribute = $"[Hvlab.Rehearsal.ConvertLike([{type.FullName}], '{property.Name}')]";
            block = block.Replace(variable, attribute + variable);
        }
        return block;
    }
}
