using Newtonsoft.Json;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A disk that all nodes see and that is not in the cluster.</summary>
public sealed class ClusterDiskInfo : ClusterObject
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

    [Extension] public string State => Row.Str("state");
    [Extension] public ClusterNode OwnerNode => ClusterNode.Named(Connection, Row.Str("owner"));

    [Hidden, JsonIgnore] public object Partitions => Unmodelled.Read(this);
    [Hidden, JsonIgnore] public object ScsiAddress => Unmodelled.Read(this);

    internal override JsonNode CurrentRow { get; }
}
