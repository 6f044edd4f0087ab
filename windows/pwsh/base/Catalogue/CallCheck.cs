namespace Hvlab;

/// <summary>Finds the reasons for which Windows would not bind a call.</summary>
public static class CallCheck
{
    /// <summary>Stands for an argument whose value is not known.</summary>
    public static readonly object Unknown = new();

    /// <summary>One sentence for each problem that these arguments show, even if the call has more of them.</summary>
    /// <param name="release">Null for the newest.</param>
    public static List<string> Problems(CatalogueRow cmdlet, IDictionary<string, object> arguments, string release)
    {
        if (!cmdlet.IsIn(release)) return [Absence(cmdlet, cmdlet.Name, release)];
        List<string> problems = [];
        List<CatalogueRow> given = [];
        foreach (var (name, value) in arguments)
        {
            var subject = $"{cmdlet.Name} -{name}";
            if (Names.Same(name, "WhatIf") || Names.Same(name, "Confirm"))
            {
                if (!cmdlet.Has("whatif") && !cmdlet.Has("unlisted")) problems.Add($"Windows has no {subject}.");
                continue;
            }
            if (Cmdlet.CommonParameters.Contains(name) || cmdlet.Has("unlisted")) continue;
            var parameter = cmdlet.Parameter(name);
            if (parameter == null || !parameter.IsIn(release))
            {
                problems.Add(Absence(parameter, subject, release));
                continue;
            }
            if (ValueProblem(parameter, value) is { } problem) problems.Add($"On Windows, {subject} {problem}.");
            if (given.Find(other => !ShareSet(parameter, other)) is { } rival)
                problems.Add($"On Windows, {subject} cannot be combined with -{rival.Name}.");
            given.Add(parameter);
        }
        return problems;
    }

    /// <summary>The problems of a call that a lenient signature has bound, also those of how its arguments were passed.</summary>
    /// <param name="onCommandLine">The bound parameters that did not come from the pipeline.</param>
    internal static List<string> OfBoundCall(CatalogueRow cmdlet, InvocationInfo call, List<string> onCommandLine)
    {
        var arguments = new Dictionary<string, object>(call.BoundParameters);
        var positional = call.BoundParameters.GetType().GetProperty("BoundPositionally")?.GetValue(call.BoundParameters) as List<string>;
        List<string> problems = [];
        List<CatalogueRow> given = [];
        foreach (var name in call.BoundParameters.Keys)
        {
            if (cmdlet.Parameter(name) is not { } parameter) continue;
            given.Add(parameter);
            if (!onCommandLine.Contains(name))
            {
                // Windows may bind the object to another parameter by one of its properties, which the call does not show.
                if (cmdlet.Parameters.Exists(other => Array.Exists(other.Uses, use => use.IsPipedByName && use.IsRequired))) arguments.Remove(name);
                else if (!Array.Exists(parameter.Uses, use => use.IsPiped || use.IsPipedByName))
                    problems.Add($"On Windows, {cmdlet.Name} -{name} takes no pipeline input.");
            }
            else if (positional?.Contains(name) == true && OfPositional(cmdlet, parameter) is { } problem) problems.Add(problem);
            else if (ForeignAlias(parameter, call) is { } alias) problems.Add($"Windows has no {cmdlet.Name} -{alias}.");
        }
        var dependsOnRelease = cmdlet.Has("since") || given.Exists(parameter => parameter.Has("since")); // asking for it costs a request
        problems.AddRange(Problems(cmdlet, arguments, dependsOnRelease ? Personality.Release : null));
        if (problems.Count == 0 && arguments.Count == call.BoundParameters.Count && Omission(cmdlet, given) is { } omission) problems.Add(omission);
        return problems;
    }

    /// <summary>The problem of passing this parameter by position, or null.</summary>
    internal static string OfPositional(CatalogueRow cmdlet, CatalogueRow parameter) =>
        Array.Exists(parameter.Uses, use => use.Position >= 0 || use.TakesRest) ? null : $"On Windows, {cmdlet.Name} -{parameter.Name} must be named.";

    /// <summary>The spelling of a parameter in the call's text, if only hvlab knows that spelling.</summary>
    static string ForeignAlias(CatalogueRow parameter, InvocationInfo call) => Array.Find(
        parameter.Lenient().Spellings,
        spelling => !parameter.IsAbbreviatedAs(spelling) && call.Statement?.Contains($" -{spelling} ", StringComparison.OrdinalIgnoreCase) == true);

    /// <summary>The problem of a call that has only these parameters, if Windows requires another. Otherwise null.</summary>
    static string Omission(CatalogueRow cmdlet, List<CatalogueRow> given)
    {
        var parameters = cmdlet.Parameters.FindAll(parameter => parameter.IsIn(release: null));
        List<string> sets = cmdlet.Option("default-set") is { } defaultSet ? [defaultSet] : [];
        foreach (var parameter in parameters)
        {
            foreach (var use in parameter.Uses)
            {
                if (use.Set != ParameterUse.AllSets && !sets.Contains(use.Set)) sets.Add(use.Set);
            }
        }
        if (sets.Count == 0) sets.Add(ParameterUse.AllSets);
        string problem = null;
        foreach (var set in sets)
        {
            if (!given.TrueForAll(parameter => Array.Exists(parameter.Uses, use => use.AppliesTo(set)))) continue;
            var omitted = parameters.Find(parameter =>
                !given.Contains(parameter) && Array.Exists(parameter.Uses, use => use.AppliesTo(set) && use.IsRequired));
            if (omitted == null) return null;
            problem ??= $"On Windows, this call of {cmdlet.Name} needs -{omitted.Name}.";
        }
        return problem;
    }

    static string Absence(CatalogueRow row, string subject, string release) => row == null || row.Has("extension")
        ? $"Windows has no {subject}."
        : $"{subject} came with Windows Server {row.Option("since")}, so {release} lacks it.";

    static bool ShareSet(CatalogueRow first, CatalogueRow second) =>
        Array.Exists(first.Uses, use => use.Set == ParameterUse.AllSets || Array.Exists(second.Uses, other => other.AppliesTo(use.Set)));

    static string ValueProblem(CatalogueRow parameter, object value)
    {
        if (value == Unknown) return null;
        if (value == null) return parameter.Has("notnull") || parameter.Has("notempty") ? "does not take $null" : null;
        if (value is Array items)
        {
            var takesList = parameter.Type.EndsWith(']') || parameter.Type is "object" or "PSObject";
            return items.Length > 1 && !takesList ? "takes one value, not a list" : null;
        }
        if (parameter.Has("values") && !Array.Exists(parameter.Values("values"), allowed => Names.Same(allowed, value.ToString())))
            return $"takes only {string.Join(", ", parameter.Values("values"))}";
        if (parameter.Values("range") is [var least, var most] && long.TryParse(value.ToString(), out var number)
            && (number < long.Parse(least) || number > long.Parse(most)))
            return $"takes only {least} to {most}";
        return SizeProblem(parameter, value);
    }

    /// <summary>The problem of a parameter that binds, but lacks one that its option `needs` names. Otherwise null.</summary>
    internal static string MissingCompanion(CatalogueRow parameter, IDictionary<string, object> arguments)
    {
        if (!parameter.Has("needs") || !arguments.TryGetValue(parameter.Name, out var value)) return null;
        if (value is SwitchParameter { IsPresent: false }) return null;
        return Array.Find(parameter.Values("needs"), other => !arguments.ContainsKey(other)) is { } missing ? $"needs -{missing}" : null;
    }

    /// <summary>The problem of a size that binds, but that Hyper-V refuses. The row's options `least` and `step` are the limits.</summary>
    internal static string SizeProblem(CatalogueRow parameter, object value)
    {
        if (parameter.Option("least") is not { } least || value == null || !LanguagePrimitives.TryConvertTo(value, out long bytes)) return null;
        if (bytes < LanguagePrimitives.ConvertTo<long>(least)) return $"must be at least {least}";
        return parameter.Option("step") is { } step && bytes % LanguagePrimitives.ConvertTo<long>(step) != 0 ? $"must be a multiple of {step}" : null;
    }
}
