namespace Hvlab;

/// <summary>A line of the catalogue, with the lines that are indented below it. catalogue/README.md has the format.</summary>
public sealed class CatalogueRow
{
    /// <summary>The first word of the line, or "parameter" or "property".</summary>
    public string Kind { get; internal set; }

    public string Name { get; internal set; }

    /// <summary>The type of a parameter or property, as C# spells it.</summary>
    public string Type { get; internal set; }

    public string State { get; internal set; }
    public string Text { get; internal set; }
    public List<CatalogueRow> Children { get; private set; } = [];

    /// <summary>A flag has the value null.</summary>
    public Dictionary<string, string> Options { get; private set; } = [];

    public List<CatalogueRow> Parameters => Children.FindAll(child => child.Kind == "parameter");

    public bool Has(string option) => Options.ContainsKey(option);

    public string Option(string option) => Options.TryGetValue(option, out var value) ? value : null;

    public string[] Values(string option) => Option(option)?.Split(',') ?? [];

    /// <summary>Whether this release of Windows Server has it. Null stands for the newest.</summary>
    public bool IsIn(string release)
    {
        if (Has("extension")) return false;
        if (release == null) return !Has("until");
        return string.CompareOrdinal(Option("since"), release) <= 0 && string.CompareOrdinal(release, Option("until") ?? release) <= 0;
    }

    /// <summary>The row as it holds in a lab that is not strict.</summary>
    public CatalogueRow Lenient()
    {
        var lenient = With(new() { ["no-notnull"] = null, ["no-confirms"] = null });
        if (Children.Find(child => child.Kind == "lenient") is { } differences) lenient = lenient.With(differences.Options);
        lenient.Name = lenient.Option("name") ?? Name;
        lenient.Type = lenient.Option("type") ?? Type;
        return lenient;
    }

    /// <summary>The row as it holds in a strict lab of this release, with the options of its rows `release`.</summary>
    internal CatalogueRow InRelease(string release) => Children
        .Where(child => child.Kind == "release" && string.CompareOrdinal(child.Name, release) <= 0)
        .Aggregate(this, (row, change) => row.With(change.Options));

    /// <summary>A copy with further options. The flag no-X removes the option X.</summary>
    internal CatalogueRow With(Dictionary<string, string> options)
    {
        var copy = (CatalogueRow)MemberwiseClone();
        copy.Options = new(Options);
        copy.Children = [.. Children];
        foreach (var (option, value) in options)
        {
            if (option.StartsWith("no-", StringComparison.Ordinal)) copy.Options.Remove(option[3..]);
            else copy.Options[option] = value;
        }
        return copy;
    }

    /// <summary>The name and the aliases.</summary>
    public string[] Spellings => [Name, .. Values("alias")];

    internal bool IsSpelled(string word) => Array.Exists(Spellings, spelling => Names.Same(spelling, word));

    /// <summary>The cmdlet's parameter that a name, an alias or a unique prefix means in any lab, or null.</summary>
    public CatalogueRow Parameter(string word)
    {
        var parameters = Parameters;
        var exact = parameters.Find(parameter => parameter.IsSpelled(word)) ?? parameters.Find(parameter => parameter.Lenient().IsSpelled(word));
        if (exact != null) return exact;
        var candidates = parameters.FindAll(parameter => parameter.IsAbbreviatedAs(word));
        return candidates.Count == 1 ? candidates[0] : null;
    }

    internal bool IsAbbreviatedAs(string word) =>
        Array.Exists(Spellings, spelling => spelling.StartsWith(word, StringComparison.OrdinalIgnoreCase));

    /// <summary>How a parameter is passed in each of its parameter sets.</summary>
    public ParameterUse[] Uses => Array.ConvertAll((Option("in") ?? ParameterUse.AllSets).Split(','), text => new ParameterUse(text));

    /// <summary>Whether this value of an ignored or refused parameter asks for nothing, or for what holds in hvlab anyway.</summary>
    public bool IsHarmless(object value)
    {
        if (State != "stored" && Array.Exists(Uses, use => use.IsRequired)) return false; // it says what the call acts on
        value = (value as PSObject)?.BaseObject ?? value;
        if (value is Array items) return items.Cast<object>().All(IsHarmless);
        if (value is null or "" || Guid.Empty.Equals(value)) return true;
        if (Type == "switch" && !LanguagePrimitives.IsTrue(value)) return true;
        return Array.Exists(Values("harmless"), harmless => harmless == "*" || Names.Same(harmless, value.ToString()));
    }
}

/// <summary>A parameter in one parameter set, written as `Name:0:required:piped`.</summary>
public sealed class ParameterUse(string text)
{
    public const string AllSets = "*";

    readonly string[] words = text.Split(':');

    public string Set => words[0];

    /// <summary>-1 if the parameter must be named.</summary>
    public int Position => words.Length > 1 && int.TryParse(words[1], out var position) ? position : -1;

    public bool IsRequired => Has("required");
    public bool IsPiped => Has("piped");
    public bool IsPipedByName => Has("by-name");
    public bool TakesRest => Has("rest");

    public bool AppliesTo(string set) => Set == AllSets || Set == set;

    bool Has(string word) => Array.IndexOf(words, word) > 0;
}
