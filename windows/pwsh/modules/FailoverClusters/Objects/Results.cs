// Plain results of cmdlets. Unlike cluster objects, they do not follow the cluster's state.

namespace Microsoft.FailoverClusters.PowerShell;

public sealed class ClusterQuorumSettings
{
    internal ClusterQuorumSettings(Connection connection, JsonNode quorum)
    {
        Cluster = new(connection);
        QuorumType = Enum.Parse<ClusterQuorumType>(quorum.Str("mode"));
        if (QuorumType != ClusterQuorumType.DiskOnly && connection.Api.Supports("majority_quorum_type"))
            QuorumType = ClusterQuorumType.Majority;
        if (quorum["witness"] is { } witness)
            QuorumResource = new(connection, witness.Str("resource"));
    }

    public Cluster Cluster { get; }
    public ClusterResource QuorumResource { get; }
    public ClusterQuorumType QuorumType { get; }
}

public sealed class ClusterOwnerNodeList
{
    internal ClusterOwnerNodeList(ClusterObject subject, IEnumerable<string> nodes)
    {
        ClusterObject = subject;
        OwnerNodes = [.. nodes.Select(node => new ClusterNode(subject.Connection, node))];
    }

    public ClusterObject ClusterObject { get; }
    public ClusterNode[] OwnerNodes { get; }
}

public sealed class ClusterResourceDependency(ClusterResource resource, string expression)
{
    public ClusterResource Resource => resource;
    public string DependencyExpression => expression;
}

public sealed class ClusterTestInfo(string category, string displayName, string description)
{
    public string Category => category;
    public string DisplayName => displayName;
    public string Description => description;
}

public sealed class ClusterSharedVolumeCheck(string name, bool sound, string[] findings)
{
    public string Name => name;
    public bool Sound => sound;
    public string[] Findings => findings;
}

/// <summary>A private property. Scripts also construct these, to pipe to Set-ClusterParameter.</summary>
public sealed partial class ClusterParameter(ClusterObject clusterObject, string name, object value)
{
    public ClusterObject ClusterObject => clusterObject;
    public string Name => name;
    public object Value { get; set; } = value;
    public bool IsReadOnly => !PrivateProperties.IsWritable(name);

    public ClusterParameterType ParameterType => ClusterObject.Unwrap(Value) switch
    {
        string => ClusterParameterType.String,
        string[] => ClusterParameterType.StringCollection,
        int or uint => ClusterParameterType.UInt32,
        _ => ClusterParameterType.Unknown,
    };

    internal ClusterObject OwnObject => clusterObject;
    internal ClusterParameterType OwnType => ParameterType;
}
