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

    /// <summary>Before a drain that the script does not wait for, and so can watch.</summary>
    public static void CheckDrainPace(Connection connection, string node)
    {
        if (!Personality.IsStrict || !connection.Api.Supports("move_types")) return;
        var vms = connection.Api.List($"/vms")
            .Where(row => Names.Same(row.Str("node"), node) && row.Bool("clustered") && row.Str("state") == "Online")
            .ToList();
        if (vms.Count > 1 && vms.Any(vm => MovesOffline(connection, vm)))
            Personality.RecordDifference(
                "Suspend-ClusterNode -Drain", "Only in hvlab does a quick move hold up the other VMs of a drain.");
    }

    /// <summary>The rule of move_type in coordinator/migration/move_types.py.</summary>
    static bool MovesOffline(Connection connection, JsonNode vm)
    {
        const long Quick = 1, Live = 4, ByPriority = uint.MaxValue;
        var group = connection.Groups.Read(vm.Str("name"));
        var machine = group.Rows("resources").First(row => row.Str("type") == ClusterResourceType.VirtualMachine);
        var type = machine["parameters"].Long("DefaultMoveType");
        var threshold = connection.Properties.Read("").Long("MoveTypeThreshold");
        if (type == ByPriority) type = group["settings"].Long("Priority") < threshold ? Quick : Live;
        return type == Quick ? vm.Bool("shared_storage") && vm.Str("power_state") == "Running" : type != Live;
    }

    public static void CheckResourceOwner(Connection connection, JsonNode resource)
    {
        if (IsApartFromGroup(connection, resource))
            Personality.RecordPropertyDifference(nameof(ClusterResource), "OwnerNode", DescribeOwner(resource));
    }

    /// <summary>The node's list has a resource too many, or lacks one, if a resource is apart from its group.</summary>
    public static void CheckResourcesOf(ClusterNode node)
    {
        if (!Personality.IsStrict) return;
        var connection = node.Connection;
        foreach (var resource in connection.Resources.FetchAll().Where(row => IsApartFromGroup(connection, row)))
        {
            if (node.Owns(resource) || node.Owns(connection.Groups.Read(resource.Str("group"))))
                Personality.RecordDifference("ClusterResource.OwnerNode", DescribeOwner(resource));
        }
    }

    static bool IsApartFromGroup(Connection connection, JsonNode resource) => Personality.IsStrict
        && resource.Str("group") is "Cluster Group" or "Available Storage"
        && resource.Str("owner") != connection.Groups.Read(resource.Str("group")).Str("owner");

    static string DescribeOwner(JsonNode resource) =>
        $"Only in hvlab can {resource.Str("name")} have another owner than its group.";

    public static void CheckGroupOwner(Connection connection, JsonNode group)
    {
        if (!Personality.IsStrict || !group.Bool("core")) return;
        var nodes = connection.Nodes.FetchAll();
        if (nodes.Find(row => row.Str("name") == group.Str("owner")) is not { } owner) return;
        var version = Hvlab.Windows.Release.Of(owner).Version;
        if (nodes.Any(row => row.Str("state") == "Up" && Hvlab.Windows.Release.Of(row).Version > version))
            Personality.RecordPropertyDifference(
                nameof(ClusterGroup), "OwnerNode", "In hvlab, the core groups do not move to an upgraded node.");
    }

    public static void CheckError(string cmdlet, HvlabException error)
    {
        if (error.Code is "no-memory" or "no-space" && cmdlet is "Start-ClusterGroup" or "Start-ClusterResource")
            Personality.RecordDifference(cmdlet, "A VM that fits no node stays Offline, where Windows may fail it.");
    }
}
