using System.Runtime.CompilerServices;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet for affinity rules or for group sets, as its noun says.</summary>
public abstract class RuleCmdlet : ScopedCmdlet
{
    /// <summary>The cluster that each rule was read from, for when it comes back as input.</summary>
    static readonly ConditionalWeakTable<object, Connection> Origins = [];

    bool IsOfSets => !GetType().Name.Contains("AffinityRule");

    private protected string Collection => IsOfSets ? "group-sets" : "affinity-rules";

    private protected string Noun => IsOfSets ? "group set" : "affinity rule";

    private protected Connection Origin =>
        Input is PSObject piped && Origins.TryGetValue(piped.BaseObject, out var origin) ? origin : Connection;

    /// <summary>Returns the rows that the input, or else the names or patterns, select.</summary>
    private protected List<JsonNode> Select(string[] names)
    {
        var rows = Origin.Quorate.List($"/{Collection}").ToList();
        if (Input is PSObject piped && piped.Properties["Name"]?.Value is string own)
        {
            return Names.Named(rows, row => row.Str("name"), own) is { Count: > 0 } found
                ? found
                : throw HvlabException.Unknown("unknown-rule", Noun, own, rows.Select(row => row.Str("name")));
        }
        string[] patterns = Input switch
        {
            string name => [name],
            null or PowerShell.Cluster => names
                ?? throw ClusterCmdletException.Usage($"Specify the {Noun} with -Name or in the pipeline."),
            _ => throw WrongInput($"the name of any {Noun}"),
        };
        return [.. patterns.SelectMany(one => Names.Select(rows, row => row.Str("name"), one, "unknown-rule", Noun))];
    }

    private protected void Write(JsonNode row)
    {
        object rule = IsOfSets ? new ClusterGroupSet(row) : new ClusterAffinityRule(row);
        Origins.Add(rule, Origin);
        WriteObject(rule);
    }

    private protected void Create(string name, object body)
    {
        if (ShouldProcess(name, $"Create the {Noun}"))
            Write(Api.Post($"/{Collection}", body));
    }
}

/// <summary>A cmdlet that changes or removes the rules or sets that it is given.</summary>
public abstract class RuleChangeCmdlet : RuleCmdlet
{
    public string[] Name { get; set; }
    public SwitchParameter PassThru { get; set; }

    /// <summary>The fields to change, or null to remove the rule or set.</summary>
    private protected virtual object Change => null;

    private protected sealed override void Run() => Each(Select(Name), row =>
    {
        var name = row.Str("name");
        if (!ShouldProcess(name, $"{(Change is null ? "Remove" : "Change")} the {Noun}"))
            return;
        if (Change is null)
            Origin.Api.Delete($"/{Collection}/{name}");
        else
            row = Origin.Api.Patch($"/{Collection}/{name}", Change);
        if (PassThru)
            Write(row);
    });
}

public abstract class GetClusterAffinityRuleBody : RuleCmdlet
{
    public string[] Name { get; set; }

    private protected override void Run() => Select(Name ?? [Names.All]).ForEach(Write);
}

public abstract class NewClusterAffinityRuleBody : RuleCmdlet
{
    public string Name { get; set; }
    public RuleType? RuleType { get; set; }

    private protected override void Run() => Create(Name, new { name = Name, type = RuleType?.ToString() });
}

public abstract class SetClusterAffinityRuleBody : RuleChangeCmdlet
{
    public RuleType? RuleType { get; set; }
    public uint? Enabled { get; set; }
    public uint? SoftAntiAffinity { get; set; }

    private protected override object Change =>
        new { type = RuleType?.ToString(), enabled = IsSet(Enabled), soft = IsSet(SoftAntiAffinity) };

    static bool? IsSet(uint? flag) => flag is null ? null : flag == 1;
}

public abstract class RemoveClusterAffinityRuleBody : RuleChangeCmdlet;

public abstract class AddClusterGroupToAffinityRuleBody : RuleChangeCmdlet
{
    public string[] Groups { get; set; }

    private protected override object Change => new { add_groups = Groups };
}

public abstract class RemoveClusterGroupFromAffinityRuleBody : RuleChangeCmdlet
{
    public string[] Groups { get; set; }

    private protected override object Change => new { remove_groups = Groups };
}

public abstract class GetClusterGroupSetBody : RuleCmdlet
{
    public string[] Name { get; set; }
    public bool[] IsGlobal { get; set; }

    private protected override void Run() =>
        Select(Name ?? [Names.All]).FindAll(row => IsGlobal?.Contains(row.Bool("is_global")) ?? true).ForEach(Write);
}

public abstract class GetClusterGroupSetDependencyBody : RuleCmdlet
{
    public string Name { get; set; }
    public string ContainedGroup { get; set; }
    public string Provider { get; set; }
    public string DependentGroup { get; set; }

    private protected override void Run()
    {
        static bool Lists(JsonNode row, string key, string name) =>
            name is null || row.Strings(key).Any(one => Names.Same(one, name));
        var ofGroup = DependentGroup is null
            ? null
            : Select([Names.All]).Find(row => Lists(row, "groups", DependentGroup)).Str("name") ?? "";
        Select([Name ?? Names.All])
            .FindAll(row => Lists(row, "groups", ContainedGroup) && Lists(row, "providers", Provider) && Lists(row, "providers", ofGroup))
            .ForEach(Write);
    }
}

public abstract class NewClusterGroupSetBody : RuleCmdlet
{
    public string Name { get; set; }
    public string[] Group { get; set; }
    public string[] Providers { get; set; }

    private protected override void Run() => Create(Name, new { name = Name, groups = Group, providers = Providers });
}

public abstract class SetClusterGroupSetBody : RuleChangeCmdlet
{
    public StartupSettingType? StartupSetting { get; set; }
    public uint? StartupCount { get; set; }
    public uint? StartupDelay { get; set; }
    public bool? IsGlobal { get; set; }

    private protected override object Change => new
    {
        startup_setting = StartupSetting?.ToString(),
        startup_count = StartupCount,
        startup_delay = StartupDelay,
        is_global = IsGlobal,
    };
}

public abstract class RemoveClusterGroupSetBody : RuleChangeCmdlet;

public abstract class AddClusterGroupToSetBody : RuleChangeCmdlet
{
    public string Group { get; set; }

    private protected override object Change => new { add_groups = new[] { Group } };
}

public abstract class RemoveClusterGroupFromSetBody : RuleChangeCmdlet
{
    public string Group { get; set; }

    private protected override object Change => new { remove_groups = new[] { Group } };
}

public abstract class AddClusterGroupSetDependencyBody : RuleChangeCmdlet
{
    public string Provider { get; set; }

    private protected override object Change => new { add_providers = new[] { Provider } };
}

public abstract class RemoveClusterGroupSetDependencyBody : RuleChangeCmdlet
{
    public string Provider { get; set; }

    private protected override object Change => new { remove_providers = new[] { Provider } };
}
