using System.IO;
using System.Reflection;
using System.Xml.Linq;

namespace Hvlab;

/// <summary>What Get-Help says about a cmdlet. Parameters are described by their HelpMessage.</summary>
[AttributeUsage(AttributeTargets.Class)]
public sealed class HelpAttribute(string synopsis) : Attribute
{
    public string Synopsis { get; } = synopsis;
    public string Description { get; set; }
    public string[] Examples { get; set; } = [];
}

/// <summary>Generates a module's MAML help file from its attributes.</summary>
static class HelpFile
{
    static readonly XNamespace Items = "http://msh";
    static readonly XNamespace Maml = "http://schemas.microsoft.com/maml/2004/10";
    static readonly XNamespace Command = "http://schemas.microsoft.com/maml/dev/command/2004/10";
    static readonly XNamespace Dev = "http://schemas.microsoft.com/maml/dev/2004/10";

    public static void Write(Assembly assembly, string path)
    {
        var cmdlets = assembly.GetExportedTypes().Where(type => !type.IsAbstract && type.IsDefined(typeof(CmdletAttribute), false));
        var root = new XElement(Items + "helpItems",
            new XAttribute("schema", "maml"),
            new XAttribute(XNamespace.Xmlns + "maml", Maml),
            new XAttribute(XNamespace.Xmlns + "command", Command),
            new XAttribute(XNamespace.Xmlns + "dev", Dev),
            cmdlets.Select(Describe));
        var draft = $"{path}.{Guid.NewGuid():N}";
        root.Save(draft);
        File.Move(draft, path, overwrite: true);
    }

    static XElement Describe(Type type)
    {
        var cmdlet = type.GetCustomAttribute<CmdletAttribute>();
        var help = type.GetCustomAttribute<HelpAttribute>() ?? new HelpAttribute("");
        var name = $"{cmdlet.VerbName}-{cmdlet.NounName}";
        var info = new CmdletInfo(name, type);
        var sets = info.ParameterSets.Select(set => set.Parameters
            .Where(one => !Cmdlet.CommonParameters.Contains(one.Name))
            .OrderBy(one => one.Position < 0 ? int.MaxValue : one.Position).ToList()).ToList();
        return new XElement(Command + "command",
            new XElement(Command + "details",
                new XElement(Command + "name", name),
                new XElement(Command + "verb", cmdlet.VerbName),
                new XElement(Command + "noun", cmdlet.NounName),
                Text(help.Synopsis)),
            Text(help.Description ?? help.Synopsis),
            new XElement(Command + "syntax", sets.Select(set =>
                new XElement(Command + "syntaxItem", new XElement(Maml + "name", name), set.Select(Describe)))),
            new XElement(Command + "parameters", sets.SelectMany(set => set).GroupBy(one => one.Name)
                .Select(same => Describe(same.MaxBy(one => one.HelpMessage?.Length ?? 0)))),
            new XElement(Command + "examples", help.Examples.Select((code, index) =>
                new XElement(Command + "example", new XElement(Maml + "title", $"Example {index + 1}"), new XElement(Dev + "code", code)))));
    }

    static XElement Describe(CommandParameterInfo parameter)
    {
        var type = (Nullable.GetUnderlyingType(parameter.ParameterType) ?? parameter.ParameterType).Name;
        var pipeline = parameter.ValueFromPipeline ? "True (ByValue)"
            : parameter.ValueFromPipelineByPropertyName ? "True (ByPropertyName)" : "False";
        return new XElement(Command + "parameter",
            new XAttribute("required", parameter.IsMandatory),
            new XAttribute("globbing", parameter.Attributes.OfType<SupportsWildcardsAttribute>().Any()),
            new XAttribute("pipelineInput", pipeline),
            new XAttribute("position", parameter.Position < 0 ? "named" : parameter.Position),
            new XAttribute("aliases", string.Join(", ", parameter.Aliases)),
            new XElement(Maml + "name", parameter.Name),
            Text(parameter.HelpMessage ?? ""),
            parameter.ParameterType == typeof(SwitchParameter) ? null
                : new XElement(Command + "parameterValue", new XAttribute("required", true), type),
            new XElement(Dev + "type", new XElement(Maml + "name", type)));
    }

    static XElement Text(string text) => new(Maml + "description", new XElement(Maml + "para", text));
}
