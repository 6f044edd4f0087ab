using Hvlab.Windows;

namespace Hvlab.Cim;

/// <summary>The classes of root/MSCluster. States have the numbers of the cluster API.</summary>
static class ClusterClasses
{
    const string Namespace = "root/MSCluster";
    const uint Unknown = uint.MaxValue;

    public static readonly CimClass[] All =
    [
        new(Namespace, "MSCluster_Cluster", Cluster, "Characteristics Flags MaxNumberOfNodes PrivateProperties QuorumLogFileSize Security Status"),
        new(Namespace, "MSCluster_Node", Nodes, "CSDVersion Characteristics Description Flags NodeHighestVersion NodeLowestVersion PrivateProperties Roles Status"),
        new(Namespace, "MSCluster_ResourceGroup", Groups, "Characteristics DefaultOwner Flags PrivateProperties Status StatusInformation"),
        new(Namespace, "MSCluster_Resource", Resources, "Characteristics Flags LastOperationStatusCode MonitorProcessId ResourceClass RestartDelay SeparateMonitor Status Subclass"),
        new(Namespace, "MSCluster_Network", Networks, "Characteristics Description Flags IPv4Addresses IPv4PrefixLengths IPv6Addresses PrivateProperties Status"),
        new(Namespace, "MSCluster_NetworkInterface", Interfaces, "Adapter AdapterId Characteristics Description DhcpEnabled Flags IPv6Addresses Status"),
        new(Namespace, "MSCluster_ClusterSharedVolume", SharedVolumes, "BackupState Characteristics Description Flags Status VolumeOffset"),
        new(Namespace, "MSCluster_DiskPartition", Partitions, "Description FileSystemFlags Flags MaximumComponentLength SerialNumber Status"),
    ];

    static Api ApiOf(string node) => Api.OfNode(node)?.RequiringQuorum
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
            { "QuorumPath", quorum["witness"].Str("path") },
        };
        var properties = api.List($"/cluster/properties").ToDictionary(row => row.Str("name"), row => row["value"]);
        cluster.Add("EnableSharedVolumes", properties["EnableSharedVolumes"].ToString() == "Enabled" ? 1u : 0u);
        cluster.Add("SharedVolumesRoot", $@"C:\{properties["SharedVolumesRoot"]}");
        return [With(cluster, properties)];
    }

    static IEnumerable<Instance> Nodes(string node)
    {
        var version = new Machine(node).Release.Version;
        return ApiOf(node).List($"/nodes").Select(row => new Instance
        {
            { "Name", row.Str("name") }, { "Id", row.Str("id") }, { "NodeInstanceID", row.Str("guid") },
            { "State", Number(row.Str("state"), "Up", "Down", "Paused", "Joining") },
            { "NodeDrainStatus", Number(row.Str("drain_status"), "NotInitiated", "InProgress", "Completed", "Failed") },
            { "NodeWeight", (uint)row.Long("weight") }, { "DynamicWeight", (uint)row.Long("votes") },
            { "MajorVersion", (uint)version.Major }, { "MinorVersion", (uint)version.Minor }, { "BuildNumber", (uint)version.Build },
        });
    }

    static IEnumerable<Instance> Groups(string node) => ApiOf(node).List($"/groups?all=true").Select(row => With(new Instance
    {
        { "Name", row.Str("name") }, { "Id", row.Str("guid") }, { "OwnerNode", row.Str("owner") },
        { "State", Number(row.Str("state"), "Online", "Offline", "Failed", "PartialOnline", "Pending") },
        { "GroupType", row.Str("type") switch { "Cluster" => 1u, "AvailableStorage" => 2u, _ => 111u } }, { "IsCore", row.Bool("core") },
    }, row["settings"].AsObject()));

    static IEnumerable<Instance> Resources(string node) => ApiOf(node).List($"/resources?all=true").Select(row =>
    {
        var parameters = new PSObject();
        foreach (var (name, value) in row["parameters"]?.AsObject() ?? []) parameters.Properties.Add(new PSNoteProperty(name, Plain(value)));
        return With(new Instance
        {
            { "Name", row.Str("name") }, { "Id", row.Str("guid") }, { "Type", row.Str("type") }, { "OwnerGroup", row.Str("group") },
            { "OwnerNode", row.Str("owner") }, { "State", ResourceState(row.Str("state")) }, { "CoreResource", row.Bool("core") },
            { "IsClusterSharedVolume", false }, { "PrivateProperties", parameters },
        }, row["settings"]?.AsObject() ?? []);
    });

    static uint ResourceState(string state) => state.Replace(" ", "") switch
    {
        "Online" => 2, "Offline" => 3, "Failed" => 4, "Pending" => 128, "OnlinePending" => 129, "OfflinePending" => 130, _ => Unknown,
    };

    static IEnumerable<Instance> Networks(string node) => ApiOf(node).List($"/networks").Select(row =>
    {
        var subnet = System.Net.IPNetwork.Parse(row.Str("subnet"));
        var mask = BitConverter.GetBytes((uint)(0xFFFFFFFF00000000 >> subnet.PrefixLength));
        Array.Reverse(mask);
        return new Instance
        {
            { "Name", row.Str("name") }, { "ID", row.Str("guid") }, { "State", Number(row.Str("state"), "Unavailable", "Down", "Partitioned", "Up") },
            { "Role", (uint)row.Long("role") }, { "Metric", (uint)row.Long("metric") }, { "AutoMetric", row.Bool("auto_metric") },
            { "Address", subnet.BaseAddress.ToString() }, { "AddressMask", string.Join('.', mask) },
        };
    });

    static IEnumerable<Instance> Interfaces(string node) => ApiOf(node).List($"/networks").SelectMany(network => network.Rows("interfaces").Select(row => new Instance
    {
        { "Name", $"{row.Str("node")} - {network.Str("name")}" }, { "Id", row.Str("guid") }, { "Node", row.Str("node") }, { "SystemName", row.Str("node") },
        { "Network", network.Str("name") }, { "Address", row.Str("address") },
        { "State", Number(row.Str("state"), "Unavailable", "Failed", "Unreachable", "Up") },
    }));

    static IEnumerable<Instance> SharedVolumes(string node) => ApiOf(node).List($"/volumes").Select(row => new Instance
    {
        { "Name", Volume.Shared(row).MountPoint.TrimEnd('\\') }, { "VolumeName", Volume.Shared(row).UniqueId },
        { "FaultState", row.Str("fault_state") switch { "NoFaults" => 0u, "NoDirectIO" => 1u, "NoAccess" => 2u, "InMaintenance" => 4u, _ => Unknown } },
    });

    /// <summary>Sizes are in MiB, as on Windows.</summary>
    static IEnumerable<Instance> Partitions(string node) => ApiOf(node).List($"/volumes").Select(Volume.Shared).Select(volume => new Instance
    {
        { "Path", volume.UniqueId }, { "VolumeGuid", volume.Id }, { "VolumeLabel", volume.Label }, { "FileSystem", volume.FileSystem },
        { "MountPoints", new[] { volume.MountPoint.TrimEnd('\\') } }, { "PartitionNumber", 1u },
        { "TotalSize", (uint?)(volume.Size >> 20) }, { "FreeSpace", (uint?)(volume.Free >> 20) },
    });
}
