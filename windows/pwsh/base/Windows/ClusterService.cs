#nullable enable
namespace Hvlab.Windows;

/// <summary>A cluster cmdlet talks to the cluster service of one node, and fails if that does not run.</summary>
public static class ClusterService
{
    const uint EndpointNotRegistered = 0x800706D9;

    /// <summary>Check the node that a -Cluster parameter leads to.</summary>
    /// <remarks>A cluster's name leads to a node that is up. A session without --node is on no node.</remarks>
    public static void Require(string? cluster)
    {
        var isLocal = Node.MeansLocal(cluster);
        if (isLocal && !Node.IsChosen) return;
        var name = isLocal ? Node.Current : Node.PlainName(cluster);
        if (Node.Installations().Find(row => Names.Same(row.Str("node"), name)) is not { } node) return;
        if (isLocal && !node.Bool("member"))
            throw NotRunning("no-cluster", name, ", which is in no cluster: name a cluster, or run New-Cluster");
        if (!node.Bool("cluster_service_stopped")) return;
        var error = NotRunning("cluster-service-stopped", name, ": run Start-ClusterNode, or ask another node");
        Personality.Refuse($"ClusSvc on {name}", error);
    }

    static HvlabException NotRunning(string code, string node, string rest)
    {
        var message = $"The cluster service is not running on {node}{rest}.";
        var error = new HvlabException(code, message, ErrorCategory.ConnectionError, node);
        return error.WithHResult(EndpointNotRegistered);
    }
}
