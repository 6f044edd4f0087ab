using System.Text.Json;
using Hvlab.Windows;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>Reads and writes the private properties of resources and of the VM resource type.</summary>
static class PrivateProperties
{
    /// <summary>A property of the VM resource type that the API has among the cluster's.</summary>
    const string Threshold = "MoveTypeThreshold";

    /// <summary>The other properties of the VM resource type, and their fields in the API.</summary>
    static readonly Dictionary<string, string> NetworkLists = new()
    {
        ["MigrationNetworkOrder"] = "order",
        ["MigrationExcludeNetworks"] = "exclude",
    };

    /// <summary>The writable properties, with the values that -Delete restores.</summary>
    static readonly Dictionary<string, object> Defaults = new(StringComparer.OrdinalIgnoreCase)
    {
        ["OfflineAction"] = 1u,
        ["CheckHeartbeat"] = 1u,
        ["DefaultMoveType"] = uint.MaxValue,
        ["MigrationNetworkOrder"] = "",
        ["MigrationExcludeNetworks"] = "",
        ["Address"] = "",
    };

    /// <summary>The properties that a resource has on Windows and that hvlab does not model.</summary>
    static readonly Dictionary<string, string[]> Missing = new()
    {
        [ClusterResourceType.VirtualMachine] =
        [
            "CheckApplicationHealth", "DefaultMoveType", "ShutdownAction",
            "StartMemory", "VirtualNumaCount",
        ],
        [ClusterResourceType.Configuration] = ["DependsOnSharedVolumes", "VmStoreRootPath"],
        [ClusterResourceType.PhysicalDisk] =
        [
            "CsvEnableBlockCache", "CsvEnforceWriteThrough", "DiskArbInterval", "DiskIdType", "DiskPath",
            "DiskReload", "DiskRunChkDsk", "DiskSignature", "DiskVolumeInfo", "EnableBlockCache",
            "MaxIoLatency",
        ],
        [ClusterResourceType.NetworkName] =
            ["HostRecordTTL", "PublishPTRRecords", "RegisterAllProvidersIP"],
        [ClusterResourceType.IPAddress] = ["EnableNetBIOS", "OverrideAddressMatch", "ProbePort"],
        [ClusterResourceType.CloudWitness] = ["ArbitrationDelay", "PrimaryKey", "PrimaryToken"],
        [ClusterResourceType.FileShareWitness] = ["ArbitrationDelay"],
    };

    public static bool IsWritable(string name) => name == Threshold || Defaults.ContainsKey(name);

    /// <summary>The read-only properties of a VM report its state. Those of other resources include settings.</summary>
    public static bool IsOfVM(ClusterObject subject) =>
        ResourceOf(subject)?.CurrentRow.Str("type") == ClusterResourceType.VirtualMachine;

    public static bool ListsNetworks(string name) => NetworkLists.ContainsKey(name);

    public static object DefaultOf(ClusterParameter parameter) =>
        parameter.Name == Threshold ? ThresholdRow(parameter.ClusterObject).Long("default") : Defaults[parameter.Name];

    /// <summary>Null if the personality lacks the property.</summary>
    static JsonNode ThresholdRow(ClusterObject subject) =>
        subject.Connection.Quorate.List($"/cluster/properties").FirstOrDefault(row => row.Str("name") == Threshold);

    public static bool IsMissing(ClusterObject subject, string name) =>
        ResourceOf(subject) is { } resource
        && Missing[resource.CurrentRow.Str("type")].Any(known => Names.Same(known, name));

    public static List<ClusterParameter> Read(ClusterObject subject)
    {
        if (ResourceOf(subject) is { } resource)
        {
            return [.. resource.CurrentRow["parameters"].AsObject()
                .Select(pair => new ClusterParameter(
                    subject, pair.Key, pair.Key == "SharePath" ? WitnessShares.ToShare($"{pair.Value}") : ValueOf(pair.Value)))];
        }
        if (subject is not ClusterResourceType { Name: ClusterResourceType.VirtualMachine })
            return [];
        var lists = subject.Connection.Quorate.Get($"/migration-networks");
        var names = subject.Connection.Networks.FetchAll().ToDictionary(row => row.Str("name"), ClusterNetwork.NameOf);
        string Join(string list) => string.Join(';', lists.Strings(list).Select(one => names.GetValueOrDefault(one, one)));
        List<ClusterParameter> found = [new(subject, "MigrationNetworkOrder", Join("order")), new(subject, "MigrationExcludeNetworks", Join("banned"))];
        if (ThresholdRow(subject) is { } row)
            found.Add(new(subject, Threshold, ValueOf(row["value"])));
        return found;
    }

    /// <summary>Writes values by their exact names. Returns the cluster's warning, if any.</summary>
    public static string Write(ClusterObject subject, Dictionary<string, object> values)
    {
        if (ResourceOf(subject) is { } resource)
        {
            resource.Change(values);
            return null;
        }
        var connection = subject.Connection;
        var networks = values.Keys.Any(ListsNetworks) ? NetworksBody(subject, values) : null;
        if (values.TryGetValue(Threshold, out var threshold))
        {
            if (networks is not null)
                connection.Api.Check("PUT", $"/migration-networks", networks);
            connection.Api.Patch($"/cluster/properties", new Dictionary<string, object> { [Threshold] = threshold });
        }
        return networks is null ? null : connection.Api.Put($"/migration-networks", networks).Str("warning");
    }

    static Dictionary<string, object> NetworksBody(ClusterObject subject, Dictionary<string, object> values)
    {
        var namesById = subject.Connection.Networks.FetchAll().ToDictionary(
            row => row.Str("guid"), row => row.Str("name"), StringComparer.OrdinalIgnoreCase);
        var body = Read(subject).Where(current => ListsNetworks(current.Name)).ToDictionary(
            current => NetworkLists[current.Name],
            object (current) => $"{values.GetValueOrDefault(current.Name, current.Value)}"
                .Split(';', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
                .Select(network => namesById.GetValueOrDefault(network, network))
                .ToArray());
        body["fallback"] = true;
        return body;
    }

    static ClusterResource ResourceOf(ClusterObject subject) =>
        subject is ClusterSharedVolume ? new(subject.Connection, subject.Key) : subject as ClusterResource;

    static object ValueOf(JsonNode value) => value?.GetValueKind() switch
    {
        JsonValueKind.Number => (uint)value.GetValue<long>(),
        JsonValueKind.True => 1u,
        JsonValueKind.False => 0u,
        JsonValueKind.Array => value.AsArray().Select(item => $"{item}").ToArray(),
        _ => (object)$"{value}",
    };
}
