using System.Buffers.Binary;
using System.Net;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A subnet that connects nodes.</summary>
public sealed partial class ClusterNetwork : ClusterObject
{
    internal ClusterNetwork(Connection connection, string name) : base(connection, name) { }

    public override string Name
    {
        get => Key;
        set => Rename($"/networks/{Key}/rename", value);
    }

    public override string Id => Row.Str("guid");
    public Cluster Cluster => new(Connection);
    public ClusterNetworkState State => ReadState<ClusterNetworkState>();
    public string Address => Subnet[0];

    public string AddressMask
    {
        get
        {
            if (Subnet is not [_, var prefixLength])
                return "";
            var mask = new byte[4];
            BinaryPrimitives.WriteUInt32BigEndian(mask, (uint)(~0ul << 32 - int.Parse(prefixLength)));
            return $"{new IPAddress(mask)}";
        }
    }

    public string[] Ipv4Addresses => Subnet is [var address, _] ? [address] : [];
    public string[] Ipv4PrefixLengths => Subnet[1..];

    public ClusterNetworkRole Role
    {
        get => (ClusterNetworkRole)Row.Long("role");
        set => Change(new { role = (int)value });
    }

    public uint Metric { get => (uint)Row.Long("metric"); set => Change(new { metric = value }); }

    public bool AutoMetric
    {
        get => Row.Bool("auto_metric");
        set => Change(new { auto_metric = value });
    }

    internal override JsonNode CurrentRow => Connection.Networks.Read(Key);

    private protected override RowCache RenamedIn => Connection.Networks;

    internal static string NameOf(JsonNode row) => row.Str("display_name") ?? row.Str("name");

    /// <summary>The address and the prefix length, or only "" if the topology names no subnet.</summary>
    string[] Subnet => (Row.Str("subnet") ?? "").Split('/');

    private protected override void KeepReleasedJson(Dictionary<string, object> fields)
    {
        fields[nameof(Role)] = (int)Role;
        fields[nameof(Address)] = Row.Str("subnet");
    }

    void Change(object body) => Connection.Api.Patch($"/networks/{Key}", body);
}
