namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A member of a cluster.</summary>
public sealed partial class ClusterNode : ClusterObject
{
    internal ClusterNode(Connection connection, string name) : base(connection, name) { }

    public override string Name
    {
        get => Key;
        set => RefuseRename(value, "a node has the name that its topology gives it");
    }

    public override string Id => $"{Row.Long("id")}";
    public string NodeName => Key;
    public string NodeInstanceID => Row.Str("guid");
    public Cluster Cluster => new(Connection);
    public ClusterNodeState State => ReadState<ClusterNodeState>();

    internal ClusterNodeDrainStatus OwnDrainStatus =>
        Enum.Parse<ClusterNodeDrainStatus>(Row.Str("drain_status"));

    internal uint OwnDrainTarget =>
        Named(Connection, Row.Str("drain_target")) is { } target ? uint.Parse(target.Id) : NotSet;

    internal ClusterNodeFailbackStatus OwnFailbackStatus =>
        Enum.Parse<ClusterNodeFailbackStatus>(Row.Str("failback_status"));

    internal ClusterNodeStatusInformation OwnStatusInformation =>
        Row.Flags<ClusterNodeStatusInformation>("status_information");

    public uint NodeWeight
    {
        get => (uint)Row.Long("weight");
        set => Connection.Api.Patch($"/nodes/{Key}", new { weight = value });
    }

    public uint MajorVersion => (uint)Release.Version.Major;
    public uint MinorVersion => (uint)Release.Version.Minor;
    public uint BuildNumber => (uint)Release.Version.Build;
    public string CSDVersion => Release.ServicePack;
    public uint NodeHighestVersion => Release.FunctionalLevel << 16 | BuildNumber;
    public uint NodeLowestVersion => NodeHighestVersion;

    Hvlab.Windows.Release Release => Hvlab.Windows.Release.Of(Row);

    internal string OwnDrainFailureReason => Row.Str("drain_reason") ?? "";

    internal override JsonNode CurrentRow => Connection.Nodes.Read(Key);

    internal bool Owns(JsonNode row) => row.Str("owner") == Key;

    /// <summary>Returns the node that a row refers to, or null if it refers to none.</summary>
    internal static ClusterNode Named(Connection connection, string name) =>
        string.IsNullOrEmpty(name) ? null : new(connection, name);

    /// <summary>Converts "localhost", ".", a fully qualified name and an address to a node's plain name.</summary>
    internal static string PlainName(string name) =>
        name is null ? null : Node.MeansLocal(name) ? Node.Current : Node.PlainName(name);

    internal static string[] PlainNames(object names) => [.. ToStrings(names).Select(PlainName)];
}
