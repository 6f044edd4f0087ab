using System.Text.Json;
using Hvlab.Windows;

namespace Hvlab.Cim;

/// <summary>The classes of root/MSCluster. States have the numbers of the cluster API.</summary>
static class ClusterClasses
{
    public const string Namespace = "root/MSCluster";
    const uint Unknown = uint.MaxValue;

    public static readonly CimClass[] All =
    [
        new(Namespace, "MSCluster_Cluster", Cluster),
        new(Namespace, "MSCluster_Node", Nodes),
        new(Namespace, "MSCluster_ResourceGroup", Groups),
        new(Namespace, "MSCluster_Resource", Resources),
        new(Namespace, "MSCluster_Network", Networks),
        new(Namespace, "MSCluster_NetworkInterface", Interfaces),
        new(Namespace, "MSCluster_ClusterSharedVolume", SharedVolumes),
        new(Namespace, "MSCluster_DiskPartition", Partitions, Keys: "Path"),
        new(Namespace, "MSCluster_Disk", node => Disks(node, isClustered: true), Keys: "Id"),
        new(Namespace, "MSCluster_AvailableDisk", node => Disks(node, isClustered: false), Keys: "Id"),
    ];

    public static IEnumerable<Association> Associations =>
    [
        .. Association.Table(Namespace, "MSCluster_", Association.Component, """
            ClusterToNetwork                Cluster                   Network
            ClusterToResource               Cluster                   Resource
            ClusterToResourceGroup          Cluster                   ResourceGroup
            ClusterToClusterSharedVolume    Cluster                   ClusterSharedVolume
            NodeToActiveGroup               Node.Name                 ResourceGroup.OwnerNode
            NodeToActiveResource            Node.Name                 Resource.OwnerNode
            NodeToNetworkInterface          Node.Name                 NetworkInterface.Node
            NetworkToNetworkInterface       Network.Name              NetworkInterface.Network
            ResourceGroupToResource         ResourceGroup.Name        Resource.OwnerGroup
            ResourceGroupToPreferredNode    ResourceGroup.preferred   Node.Name
            ResourceToPossibleOwner         Resource.possible         Node.Name
            ResourceToDisk                  Resource.disk             Disk.UniqueId
            ResourceToDiskPartition         Resource.disk             DiskPartition.disk
            DiskToDiskPartition             Disk.UniqueId             DiskPartition.disk
            ClusterSharedVolumeToResource   ClusterSharedVolume.disk  Resource.disk
            ClusterSharedVolumeToPartition  ClusterSharedVolume.disk  DiskPartition.disk
            """),
        .. Association.Table(Namespace, "MSCluster_", Association.Dependency, """
            ClusterToNode                Cluster        Node
            ResourceToDependentResource  Resource.Name  Resource.providers
            """),
    ];

    public static Api ApiOf(string node) => Api.OfNode(node)?.RequiringQuorum
        ?? throw new HvlabException("not-a-member", $"{node} is in no cluster, so {Namespace} has no instances there", ErrorCategory.ResourceUnavailable, node);

    /// <summary>The position of a word in a list, which is its number.</summary>
    static uint Number(string word, params string[] words) => unchecked((uint)Array.IndexOf(words, word));

    static object Plain(JsonNode value) => value switch
    {
        JsonArray list => list.Select(item => item?.ToString()).ToArray(),
        JsonValue number when number.TryGetValue(out uint whole) => whole,
        _ => value?.ToString(),
    };

    static Instance With(Instance instance, IEnumerable<KeyValuePair<string, JsonNode>> settings)
    {
        foreach (var (name, value) in settings.Where(setting => instance.IndexOf(setting.Key) < 0)) instance.Add(name, Plain(value));
        return instance;
    }

    static IEnumerable<Instance> Cluster(string node)
    {
        var api = ApiOf(node);
        var (name, quorum) = (api.Get($"/cluster").Str("name"), api.Get($"/quorum"));
        var type = Number(quorum.Str("mode"), "", "NodeMajority", "NodeAndFileShareMajority", "NodeAndDiskMajority", "DiskOnly");
        string[] types = ["Unknown", "Node Majority", "Node and File Share Majority", "Node and Disk Majority", "Disk Only"];
        var cluster = new Instance
        {
            { "Name", name }, { "Fqdn", $"{name}.{Node.Domain}" }, { "QuorumType", types[type] }, { "QuorumTypeValue", type },
            { "QuorumPath", quorum["witness"].Str("kind") == "Cloud" ? "" : Windows.WitnessShares.ToShare(quorum["witness"].Str("path")) },
        };
        var properties = api.List($"/cluster/properties").ToDictionary(row => row.Str("name"), row => row["value"]);
        cluster.Add("EnableSharedVolumes", properties["EnableSharedVolumes"].ToString() == "Enabled" ? 1u : 0u);
        cluster.Add("ClusterFunctionalLevel", Release.Of(api.Get($"/cluster")).FunctionalLevel);
        cluster.Add("SharedVolumesRoot", $@"C:\{properties["SharedVolumesRoot"]}");
        return [With(cluster, properties)];
    }

    static IEnumerable<Instance> Nodes(string node)
    {
        static Version VersionOf(JsonNode row) => Release.Of(row).Version;
        return ApiOf(node).List($"/nodes").Select(row => new Instance
        {
            { "Name", row.Str("name") }, { "Id", row.Str("id") }, { "NodeInstanceID", row.Str("guid") },
            { "State", Number(row.Str("state"), "Up", "Down", "Paused", "Joining") },
            { "NodeDrainStatus", Number(row.Str("drain_status"), "NotInitiated", "InProgress", "Completed", "Failed") },
            { "NodeWeight", (uint)row.Long("weight") }, { "DynamicWeight", (uint)row.Long("votes") },
            { "MajorVersion", (uint)VersionOf(row).Major }, { "MinorVersion", (uint)VersionOf(row).Minor }, { "BuildNumber", (uint)VersionOf(row).Build },
        });
    }

    static IEnumerable<Instance> Groups(string node) => ApiOf(node).List($"/groups?all=true").Select(row => With(new Instance(("preferred", row.Strings("preferred_owners")))
    {
        { "Name", row.Str("name") }, { "Id", row.Str("guid") }, { "OwnerNode", row.Str("owner") },
        { "State", Number(ClusterStates.OfGroup(row), "Online", "Offline", "Failed", "PartialOnline", "Pending") },
        { "GroupType", row.Str("type") switch { "Cluster" => 1u, "AvailableStorage" => 2u, _ => 111u } }, { "IsCore", row.Bool("core") },
    }, row["settings"].AsObject()));

    static IEnumerable<Instance> Resources(string node) => ApiOf(node).List($"/resources?all=true").Concat(VolumeResources(node)).Select(row =>
    {
        var parameters = new PSObject();
        foreach (var (name, value) in row["parameters"]?.AsObject() ?? [])
            parameters.Properties.Add(new PSNoteProperty(name, name == "SharePath" ? Windows.WitnessShares.ToShare($"{value}") : Plain(value)));
        return With(new Instance(("disk", row.Str("disk_id")), ("possible", row.Strings("possible_owners")), ("providers", row.Strings("depends_on")))
        {
            { "Name", row.Str("name") }, { "Id", row.Str("guid") }, { "Type", row.Str("type") }, { "OwnerGroup", row.Str("group") },
            { "OwnerNode", row.Str("owner") }, { "State", ResourceState(ClusterStates.OfResource(row)) }, { "CoreResource", row.Bool("core") },
            { "IsClusterSharedVolume", row.Bool("is_volume") }, { "StatusInformation", row.Bool("maintenance") ? 1ul : 0ul }, { "PrivateProperties", parameters },
        }, row["settings"]?.AsObject() ?? []);
    });

    /// <summary>The shared volumes as rows of /resources, which leaves them out as Get-ClusterResource does. Each is in a hidden group of its own.</summary>
    static IEnumerable<JsonNode> VolumeResources(string node) => ApiOf(node).List($"/volumes").Select(row => JsonSerializer.SerializeToNode(new
    {
        name = row.Str("disk"), guid = row.Str("guid"), type = "Physical Disk", group = row.Str("guid"), owner = row.Str("owner"),
        state = row.Str("resource_state"), maintenance = row.Bool("maintenance"), disk_id = row.Str("disk_id"), is_volume = true,
        possible_owners = row.Rows("nodes").Select(one => one.Str("node")),
        parameters = new { DiskIdGuid = $"{{{row.Str("guid")}}}", DiskUniqueIds = row.Str("disk_id"), MaintenanceMode = row.Bool("maintenance") ? 1 : 0 },
    }));

    static IEnumerable<Instance> Disks(string node, bool isClustered) =>
        ApiOf(node).List($"/disks").Where(row => row.Bool("clustered") == isClustered).Select(row => new Instance
        {
            { "Name", row.Str("number") }, { "Id", $"{{{row.Str("guid")}}}" }, { "GptGuid", $"{{{row.Str("guid")}}}" }, { "Signature", 0u },
            { "UniqueId", row.Str("id") }, { "Number", (uint?)row["number"] }, { "Size", (ulong)row.Long("size_bytes") },
        });

    static uint ResourceState(string state) => state.Replace(" ", "") switch
    {
        "Online" => 2, "Offline" => 3, "Failed" => 4, "Pending" => 128, "OnlinePending" => 129, "OfflinePending" => 130, _ => Unknown,
    };

    static IEnumerable<Instance> Networks(string node) => ApiOf(node).List($"/networks").Select(row =>
    {
        var subnet = System.Net.IPNetwork.Parse(row.Str("subnet"));
        return new Instance
        {
            { "Name", NetworkName(row) }, { "ID", row.Str("guid") }, { "State", Number(row.Str("state"), "Unavailable", "Down", "Partitioned", "Up") },
            { "Role", (uint)row.Long("role") }, { "Metric", (uint)row.Long("metric") }, { "AutoMetric", row.Bool("auto_metric") },
            { "Address", subnet.BaseAddress.ToString() }, { "AddressMask", Mask(subnet) },
        };
    });

    static string NetworkName(JsonNode row) => row.Str("display_name") ?? row.Str("name");

    public static string Mask(System.Net.IPNetwork subnet) =>
        string.Join('.', Enumerable.Reverse(BitConverter.GetBytes((uint)(0xFFFFFFFF00000000 >> subnet.PrefixLength))));

    static IEnumerable<Instance> Interfaces(string node) => ApiOf(node).List($"/networks").SelectMany(network => network.Rows("interfaces").Select(row => new Instance
    {
        { "Name", $"{row.Str("node")} - {NetworkName(network)}" }, { "Id", row.Str("guid") }, { "Node", row.Str("node") }, { "SystemName", row.Str("node") },
        { "Network", NetworkName(network) }, { "Address", row.Str("address") },
        { "State", Number(row.Str("state"), "Unavailable", "Failed", "Unreachable", "Up") },
    }));

    static IEnumerable<Instance> SharedVolumes(string node) => ApiOf(node).List($"/volumes").Select(row => new Instance(("disk", row.Str("disk_id")))
    {
        { "Name", Volume.Shared(row).MountPoint.TrimEnd('\\') }, { "VolumeName", Volume.Shared(row).UniqueId },
        { "FaultState", row.Str("fault_state") switch { "NoFaults" => 0u, "NoDirectIO" => 1u, "NoAccess" => 2u, "InMaintenance" => 4u, _ => Unknown } },
    });

    /// <summary>Sizes are in MiB, as on Windows.</summary>
    static IEnumerable<Instance> Partitions(string node) => ApiOf(node).List($"/volumes").Select(row => Partition(row.Str("disk_id"), Volume.Shared(row)));

    static Instance Partition(string disk, Volume volume) => new(("disk", disk))
    {
        { "Path", volume.UniqueId }, { "VolumeGuid", volume.Id }, { "VolumeLabel", volume.Label }, { "FileSystem", volume.FileSystem },
        { "MountPoints", new[] { volume.MountPoint.TrimEnd('\\') } }, { "PartitionNumber", 1u },
        { "TotalSize", (uint?)(volume.Size >> 20) }, { "FreeSpace", (uint?)(volume.Free >> 20) },
    };
}
