// Affinity rules and group sets. As on Windows, where they are CIM instances, they are snapshots.

namespace Microsoft.FailoverClusters.PowerShell;

public sealed class ClusterAffinityRule
{
    internal ClusterAffinityRule(JsonNode row) => Row = row;

    JsonNode Row { get; }

    public string Name => Row.Str("name");
    public RuleType RuleType => Enum.Parse<RuleType>(Row.Str("type"));
    public string[] Groups => Row.Strings("groups");
    public uint Enabled => Row.Bool("enabled") ? 1u : 0u;
    public uint SoftAntiAffinity => Row.Bool("soft") ? 1u : 0u;
}

public sealed class ClusterGroupSet
{
    internal ClusterGroupSet(JsonNode row) => Row = row;

    JsonNode Row { get; }

    public string Name => Row.Str("name");
    public string[] GroupNames => Row.Strings("groups");
    public string[] ProviderNames => Row.Strings("providers");
    public StartupSettingType StartupDelayTrigger => Enum.Parse<StartupSettingType>(Row.Str("startup_setting"));
    public uint StartupCount => (uint)Row.Long("startup_count");
    public bool IsGlobal => Row.Bool("is_global");
    public uint StartupDelay => (uint)Row.Long("startup_delay");
}
