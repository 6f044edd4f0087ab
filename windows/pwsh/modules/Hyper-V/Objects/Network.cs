using Newtonsoft.Json;

namespace Microsoft.HyperV.PowerShell;

/// <summary>A network adapter of a VM. Once it is removed, it shows its last settings.</summary>
public partial class VMNetworkAdapter : VMComponentObject
{
    private protected readonly long number;
    JsonNode last;

    internal VMNetworkAdapter(VirtualMachine vm, JsonNode row) : base(vm) => (number, last) = (row.Long("number"), row);

    private protected virtual JsonNode Current => Row.Rows("adapters").FirstOrDefault(one => one.Long("number") == number);
    internal JsonNode Own => last = Current ?? last;

    internal virtual void Change(Dictionary<string, object> settings) => Owner.Api.Patch($"/vms/{Owner.CurrentName}/adapters/{number}", settings);
    internal virtual void Remove() => Owner.Api.Delete($"/vms/{Owner.CurrentName}/adapters/{number}");

    bool IsActive => IsManagementOs || Owner.State == VMState.Running;
    OnOffState OnOff(string key) => Own.Bool(key) ? OnOffState.On : OnOffState.Off;

    public override string Name => Own.Str("name");
    public override string Id => number == 1 ? base.Id : $"{base.Id}--{number}";
    public override bool IsDeleted => base.IsDeleted || Current == null;
    public string SwitchName => Own.Str("switch") is { Length: > 0 } name ? name : null;
    public Guid? SwitchId => Connected ? VMSwitch.IdOf(ComputerName, SwitchName) : null;
    public bool IsManagementOs => Owner == null;
    public bool Connected => SwitchName != null;

    // A guest does not say which adapter has an address, so one of several shows only the address from the lab.
    public string[] IPAddresses => IsManagementOs || !IsActive || !Row.Bool("data_exchange_service") ? []
        : Hvlab.Windows.Guest.HasNoNetworkStack(Row) ? MadeUpAddresses()
        : Row["guest_name"] != null && Row.Rows("adapters").Count() == 1 ? Row.Strings("guest_addresses")
        : Own.Str("address") is { Length: > 0 } address ? [address] : [];

    string[] MadeUpAddresses()
    {
        if (Hvlab.Windows.Guest.AddressOf(Row, Own) is { } address) return Row["guest_name"] == null ? [] : [address];
        if (Connected) Gaps.RecordDefault(nameof(VMNetworkAdapter), nameof(IPAddresses));
        return [];
    }

    public VMNetworkAdapterOperationalStatus[] Status => IsActive ? [VMNetworkAdapterOperationalStatus.Ok] : null;
    public string[] StatusDescription => IsActive ? ["OK"] : null;
    public string MacAddress => Own.Str("mac");
    public bool DynamicMacAddressEnabled => Own.Str("static_mac") == "";
    public OnOffState MacAddressSpoofing => OnOff("mac_spoofing");
    public VMNetworkAdapterVlanSetting VlanSetting => new(this);
    [Hidden, JsonIgnore] public object KnownMacAddress => MacAddress; // released

    public bool IsLegacy => Own.Bool("legacy");
    public bool IsSynthetic => !IsLegacy;
    public OnOffState DhcpGuard => OnOff("dhcp_guard");
    public OnOffState RouterGuard => OnOff("router_guard");
    public OnOffState AllowTeaming => OnOff("allow_teaming");
    internal OnOffState OwnDeviceNaming => OnOff("device_naming");
    public OnOffState IeeePriorityTag => OnOff("ieee_priority_tag");
    internal bool OwnClusterMonitored => Own.Bool("protected_network");
    public VMNetworkAdapterPortMirroringMode PortMirroringMode => Enum.Parse<VMNetworkAdapterPortMirroringMode>(Own.Str("port_mirroring"));
    public IovInterruptModerationValue IovInterruptModeration => Enum.Parse<IovInterruptModerationValue>(Own.Str("iov_interrupt_moderation"));
    public uint VMQWeight => (uint)Own.Long("vmq_weight");
    public uint IovWeight => (uint)Own.Long("iov_weight");
    public uint IovQueuePairsRequested => (uint)Own.Long("iov_queue_pairs");
    public uint IPsecOffloadMaxSA => (uint)Own.Long("ipsec_offload_max_sa");
    internal uint OwnStormLimit => (uint)Own.Long("storm_limit");
    internal uint OwnDynamicIPAddressLimit => (uint)Own.Long("dynamic_ip_address_limit");
    public VMNetworkAdapterIsolationSetting IsolationSetting => new(this);
    public VMNetworkAdapterAclSetting[] AclList => [.. VMNetworkAdapterRule.All(this).OfType<VMNetworkAdapterAclSetting>()];
    public VMNetworkAdapterExtendedAclSetting[] ExtendedAclList => [.. VMNetworkAdapterRule.All(this).OfType<VMNetworkAdapterExtendedAclSetting>()];

    public VMNetworkAdapterBandwidthSetting BandwidthSetting =>
        Own.Long("maximum_bandwidth") + Own.Long("minimum_bandwidth") + Own.Long("bandwidth_weight") == 0 ? null : new(Own);
}

public sealed class VMNetworkAdapterBandwidthSetting
{
    readonly JsonNode row;

    internal VMNetworkAdapterBandwidthSetting(JsonNode row) => this.row = row;

    public long MaximumBandwidth => row.Long("maximum_bandwidth");
    public long MinimumBandwidthAbsolute => row.Long("minimum_bandwidth");
    public long MinimumBandwidthWeight => row.Long("bandwidth_weight");
}

public sealed partial class VMNetworkAdapterVlanSetting : VMNetworkAdapterFeature
{
    internal VMNetworkAdapterVlanSetting(VMNetworkAdapter adapter) : base(adapter) { }

    JsonNode Own => ParentAdapter.Own;
    int IdIf(VMNetworkAdapterVlanMode mode) => OperationMode == mode ? (int)Own.Long("vlan_id") : 0;

    static List<int> Expand(string list) => list?.Split(',').Select(part => Array.ConvertAll(part.Split('-'), int.Parse))
        .SelectMany(ends => Enumerable.Range(ends[0], ends[^1] - ends[0] + 1)).Distinct().Order().ToList();

    public VMNetworkAdapterVlanMode OperationMode => Enum.TryParse(Own.Str("vlan_mode"), out VMNetworkAdapterVlanMode mode) ? mode : VMNetworkAdapterVlanMode.Private;
    public VMNetworkAdapterPrivateVlanMode PrivateVlanMode => Enum.TryParse(Own.Str("vlan_mode"), out VMNetworkAdapterPrivateVlanMode mode) ? mode : default;
    public int AccessVlanId => IdIf(VMNetworkAdapterVlanMode.Access);
    public int NativeVlanId => IdIf(VMNetworkAdapterVlanMode.Trunk);
    public int PrimaryVlanId => IdIf(VMNetworkAdapterVlanMode.Private);
    public int SecondaryVlanId => (int)Own.Long("secondary_vlan_id");
    public string AllowedVlanIdListString => OperationMode == VMNetworkAdapterVlanMode.Trunk ? Own.Str("vlan_list") : null;
    public string SecondaryVlanIdListString => PrivateVlanMode == VMNetworkAdapterPrivateVlanMode.Promiscuous ? Own.Str("vlan_list") : null;
    public List<int> AllowedVlanIdList => Expand(AllowedVlanIdListString) ?? [];
    public List<int> SecondaryVlanIdList => Expand(SecondaryVlanIdListString);
}

/// <summary>A virtual switch of one node, as it was when it was read or last changed.</summary>
public sealed partial class VMSwitch : VirtualizationObject
{
    const string DescriptionStart = "hvlab Ethernet Adapter (";

    readonly Computer computer;
    JsonNode row;

    internal VMSwitch(Computer computer, JsonNode row) => (this.computer, this.row) = (computer, row);

    internal static Guid IdOf(string node, string name) => Names.StableId("switch", node, name.ToUpperInvariant());

    /// <summary>The network of an adapter, by the name or the description that Get-NetAdapter gives.</summary>
    internal static string NetworkOf(string adapter) =>
        adapter.StartsWith(DescriptionStart, StringComparison.OrdinalIgnoreCase) ? adapter[DescriptionStart.Length..].TrimEnd(')') : adapter;

    internal void Change(Dictionary<string, object> settings) => row = computer.Cluster.Patch($"/nodes/{ComputerName}/switches/{Name}", settings);
    internal IEnumerable<VMNetworkAdapter> HostAdapters => row.Rows("host_adapters").Select(adapter => new VMInternalNetworkAdapter(computer, adapter));

    internal VMNetworkAdapter AddHostAdapter(Dictionary<string, object> settings)
    {
        row = computer.Cluster.Post($"/nodes/{ComputerName}/switches/{Name}/adapters", settings);
        return HostAdapters.Last();
    }

    internal void Remove() => computer.Cluster.Delete($"/nodes/{ComputerName}/switches/{Name}");

    public string Name => row.Str("name");
    public Guid Id => IdOf(ComputerName, Name);
    public override string ComputerName => computer.Name;
    public VMSwitchType SwitchType => Enum.Parse<VMSwitchType>(row.Str("type"));
    public string Notes => row.Str("notes");
    object[] OwnExtensions => DerivedProperty.Default<object[]>(this, [], nameof(Extensions)); // Windows has two or three
    public string NetAdapterInterfaceDescription => row.Str("network") is { Length: > 0 } name ? $"{DescriptionStart}{name})" : null;
    public string[] NetAdapterInterfaceDescriptions => NetAdapterInterfaceDescription is { } one ? [one] : null;
    public bool AllowManagementOS => row.Bool("allow_management_os");
    public VMSwitchBandwidthMode BandwidthReservationMode => Enum.Parse<VMSwitchBandwidthMode>(row.Str("bandwidth_mode"));
    public long DefaultFlowMinimumBandwidthAbsolute => row.Long("default_flow_bandwidth");
    public long DefaultFlowMinimumBandwidthWeight => row.Long("default_flow_weight");

    public override string ToString() => $"VMSwitch (Name = '{Name}') [Id = '{Id}']";
}
