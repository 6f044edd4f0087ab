namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A disk that all nodes see and that is not in the cluster.</summary>
public sealed partial class ClusterDiskInfo : ClusterObject
{
    internal ClusterDiskInfo(Connection connection, JsonNode row) : base(connection, row.Str("id")) =>
        CurrentRow = row;

    public override string Name
    {
        get => Key;
        set => RefuseRename(value, "a disk gets its name when it is added to the cluster");
    }

    public override string Id => Key;
    public Cluster Cluster => new(Connection);
    public uint Number => (uint)Row.Long("number");
    public ulong Size => (ulong)Row.Long("size_bytes");

    internal string OwnState => Row.Str("state");
    internal ClusterNode OwnOwnerNode => ClusterNode.Named(Connection, Row.Str("owner"));

    internal override JsonNode CurrentRow { get; }
}
