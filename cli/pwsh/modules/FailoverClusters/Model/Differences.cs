#nullable enable
namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>The gaps of a strict lab that depend on the cluster's state, and not on the call alone.</summary>
static class Differences
{
    public static void CheckClusterName(Api api, string? cluster)
    {
        if (!Personality.IsStrict || Hvlab.Node.MeansLocal(cluster)) return;
        if (!Names.Same(Hvlab.Node.PlainName(cluster), api.Cluster)) return;
        try
        {
            var resources = api.Get($"/groups/{"Cluster Group"}").Rows("resources");
            if (resources.Any(row => row.Str("type") == "Network Name" && row.Str("state") is "Offline" or "Failed"))
                Personality.RecordDifference("Cluster Name", "In hvlab, a cluster answers while its name is offline.");
        }
        catch (HvlabException)
        {
            // The cmdlet's own request reports what is wrong.
        }
    }

    public static void CheckNewCluster(Api api, bool namesNodes, bool wantsStorage)
    {
        if (!Personality.IsStrict) return;
        if (!namesNodes)
            Personality.RecordDifference("New-Cluster -Node", "Without -Node, hvlab takes all free nodes.");
        if (wantsStorage && api.List($"/disks").Any(row => !row.Bool("clustered")))
            Personality.RecordDifference("New-Cluster", "hvlab adds no disks to Available Storage: pass -NoStorage.");
    }

    public static string[] OnlineVms(Api api, string node) => !Personality.IsStrict ? [] : api.List($"/vms")
        .Where(row => Names.Same(row.Str("node"), node) && row.Str("state") == "Online")
        .Select(row => row.Str("name")).ToArray();

    /// <summary>`vms` ran on the node before a forced drain.</summary>
    public static void CheckForcedDrain(Api api, string[] vms)
    {
        if (!Personality.IsStrict) return;
        var drained = api.List($"/vms").Where(row => vms.Contains(row.Str("name")));
        if (drained.Any(row => row.Str("state") == "Offline"))
            Personality.RecordDifference(
                "Suspend-ClusterNode -ForceDrain", "A VM that no node can run is Offline, where Windows has Failed.");
    }

    public static void CheckError(string cmdlet, HvlabException error)
    {
        if (error.Code == "no-memory" && cmdlet is "Start-ClusterGroup" or "Start-ClusterResource")
            Personality.RecordDifference(cmdlet, "A VM that fits no node stays Offline, where Windows may fail it.");
    }
}
