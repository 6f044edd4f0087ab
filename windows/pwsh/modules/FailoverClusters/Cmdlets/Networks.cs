namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterNetworkBody : ScopedCmdlet
{
    public string[] Name { get; set; }

    private protected override void Run() => WriteMatching(
        Connection.Networks,
        Targets<ClusterNetwork>(Name ?? [Names.All], "network"),
        (connection, name) => new ClusterNetwork(connection, name));
}

public abstract class GetClusterNetworkInterfaceBody : ScopedCmdlet
{
    public string[] Name { get; set; }
    public string[] Node { get; set; }
    public string[] Network { get; set; }

    private protected override void Run()
    {
        var patterns = Input is ClusterNode or ClusterNetwork
            ? Name ?? [Names.All]
            : Targets<ClusterNetworkInterface>(Name ?? [Names.All], "network interface");
        var nodes = Selected(Connection.Nodes, Input as ClusterNode, Node is null ? null : ClusterNode.PlainNames(Node));
        var networks = Selected(Connection.Networks, Input as ClusterNetwork, Network);
        var interfaces = (
            from network in Connection.Networks.FetchAll()
            where networks?.Contains(ClusterNetwork.NameOf(network)) != false
            from row in network.Rows("interfaces")
            where nodes?.Contains(row.Str("node")) != false
            select new ClusterNetworkInterface(new(Connection, ClusterNetwork.NameOf(network)), row.Str("node"))).ToList();
        Each(patterns, pattern => WriteObject(
            Names.Select(interfaces, one => one.Name, pattern, "unknown-interface", "network interface"), true));
    }

    /// <summary>Returns the names that the input or patterns select, or null to select all.</summary>
    static HashSet<string> Selected(RowCache rows, ClusterObject input, string[] patterns) =>
        input is not null ? [input.Key] : patterns?
            .SelectMany(pattern => Find(rows, pattern))
            .Select(rows.KeyOf)
            .ToHashSet();
}
