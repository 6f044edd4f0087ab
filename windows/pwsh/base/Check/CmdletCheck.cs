using System.Management.Automation.Language;

namespace Hvlab.Check;

/// <summary>Judges the text of a call of a Hyper-V or cluster cmdlet by the catalogue.</summary>
static class CmdletCheck
{
    public static IEnumerable<Gap> Gaps(CatalogueRow cmdlet, LiteralArguments arguments)
    {
        foreach (var problem in Problems(cmdlet, arguments)) yield return new(GapKind.NotOnWindows, cmdlet.Name, problem);
        if (cmdlet.State == "refused")
        {
            yield return new(GapKind.Missing, cmdlet.Name, $"hvlab does not emulate {cmdlet.Name}.") { Stub = new("command", cmdlet.Name) };
            yield break;
        }
        foreach (var (word, value) in arguments.Values)
        {
            if (cmdlet.Parameter(word) is not { } parameter || parameter.IsHarmless(value)) continue;
            if (parameter.State is not ("ignored" or "refused") && !parameter.Has("harmless")) continue;
            if (parameter.Option("same-as") is { } other && arguments.Values.Any(one => one.Key == other && Equals(one.Value, value))) continue;
            var name = $"{cmdlet.Name} -{parameter.Name}";
            if (value == CallCheck.Unknown && parameter.Has("harmless"))
                yield return ScriptCheck.Unchecked(name, $"the value is computed, and hvlab supports only {parameter.Option("harmless")}");
            else if (parameter.State == "ignored") yield return new(GapKind.Ignored, name, $"-{parameter.Name} of {cmdlet.Name} has no effect in hvlab.");
            else yield return new(GapKind.Missing, name, $"hvlab does not emulate {name}.");
        }
    }

    static IEnumerable<string> Problems(CatalogueRow cmdlet, LiteralArguments arguments)
    {
        var named = arguments.Call.ParameterNames().Concat(arguments.Splatted).ToList();
        var given = new Dictionary<string, object>();
        foreach (var (name, value) in arguments.Values)
        {
            var parameter = cmdlet.Parameter(name);
            var spelling = named.Find(word => parameter != null && cmdlet.Parameter(word) == parameter);
            // The type of a computed value decides which parameter it binds to by position, as with -Name and -VM.
            if (parameter != null && spelling == null && (value == CallCheck.Unknown || arguments.Call.Splats().Any())) continue;
            if (name is not ("Arguments" or "InputObject") || parameter != null || cmdlet.State != "refused") given[name] = value;
            if (parameter == null) continue;
            if (spelling == null && CallCheck.OfPositional(cmdlet, parameter) is { } problem) yield return problem;
            if (spelling != null && !parameter.IsAbbreviatedAs(spelling)) yield return $"Windows has no {cmdlet.Name} -{spelling}.";
        }
        foreach (var parameter in WithoutValue(cmdlet, arguments.Call))
        {
            if (parameter.IsIn(null)) yield return $"On Windows, {cmdlet.Name} -{parameter.Name} needs a value.";
            else given.TryAdd(parameter.Name, CallCheck.Unknown);
        }
        foreach (var problem in CallCheck.Problems(cmdlet, given, release: null)) yield return problem;
    }

    /// <summary>The parameters that take a value, but are written like switches. The binder leaves them out.</summary>
    static IEnumerable<CatalogueRow> WithoutValue(CatalogueRow cmdlet, CommandAst call)
    {
        for (var index = 0; index < call.CommandElements.Count; index++)
        {
            if (call.CommandElements[index] is not CommandParameterAst { Argument: null } written) continue;
            if (call.CommandElements.ElementAtOrDefault(index + 1) is not (null or CommandParameterAst)) continue;
            if (cmdlet.Parameter(written.ParameterName) is { Type: not "switch" } parameter) yield return parameter;
        }
    }
}
