namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A node's adapter on a network.</summary>
public sealed partial class ClusterNetworkInterface : ClusterObject
{
    internal ClusterNetworkInterface(ClusterNetwork network, string node)
        : base(network.Connection, $"{node} - {network.Name}")
    {
        Network = network;
        Node = node;
    }

    public override string Name
    {
        get => $"{Node} - {Network.Name}";
        set => RefuseRename(value, "an interface is named after its node and its network");
    }

    public override string Id => Row.Str("guid");
    public Cluster Cluster => new(Connection);
    public ClusterNetwork Network { get; }

    /// <summary>The node's name: on Windows, too, this is no object.</summary>
    public string Node { get; }

    public ClusterNetworkInterfaceState State => ReadState<ClusterNetworkInterfaceState>();
    public string Adapter => Unmodelled.Guard(() => Network.CurrentRow).Str("name");
    public string AdapterId => Id;
    public string Address => Row.Str("address");
    public string[] Ipv4Addresses => ToStrings(Address);

    internal override JsonNode CurrentRow =>
        Network.CurrentRow.Rows("interfaces").FirstOrDefault(row => row.Str("node") == Node)
        ?? throw new HvlabException(
            "unknown-interface", $"{Node} is no longer on {Network}.", ErrorCategory.ObjectNotFound);
}
