namespace Microsoft.Windows.ServerManager.Commands;

public enum InstallState { Available, Installed }
public enum RestartState { No, Yes, Maybe }
public enum FeatureOperationExitCode { Success = 0, NoChangeNeeded = 1003 }

/// <summary>A role or feature of a node. Failover Clustering is the only one that can change.</summary>
public sealed record Feature(string Name, string DisplayName, string FeatureType, bool Installed)
{
    internal const string Clustering = "Failover-Clustering";

    public InstallState InstallState => Installed ? InstallState.Installed : InstallState.Available;

    public override string ToString() => DisplayName;

    /// <summary>Whether it is installed and removed together with Failover Clustering.</summary>
    internal bool FollowsClustering => Name.Contains("Clustering");

    internal static List<Feature> Of(JsonNode installation)
    {
        var clustering = installation.Bool("failover_clustering");
        return
        [
            new("Hyper-V", "Hyper-V", "Role", true),
            new(Clustering, "Failover Clustering", "Feature", clustering),
            new("Multipath-IO", "Multipath I/O", "Feature", true),
            new("RSAT-Clustering", "Failover Clustering Tools", "Feature", clustering),
            new("RSAT-Clustering-PowerShell", "Failover Cluster Module for Windows PowerShell", "Feature", clustering),
            new("RSAT-Hyper-V-Tools", "Hyper-V Management Tools", "Feature", true),
            new("Hyper-V-PowerShell", "Hyper-V Module for Windows PowerShell", "Feature", true),
        ];
    }

    internal static List<Feature> Select(List<Feature> all, string pattern) =>
        Names.Select(all, feature => feature.Name, pattern, "unknown-feature", "feature in hvlab named");
}

public sealed record FeatureOperationResult(Feature[] FeatureResult)
{
    public bool Success => true;
    public RestartState RestartNeeded => RestartState.No;
    public FeatureOperationExitCode ExitCode => FeatureResult.Length == 0 ? FeatureOperationExitCode.NoChangeNeeded : FeatureOperationExitCode.Success;
}
