namespace Hvlab.Net;

/// <summary>A node's interface on one of the lab's networks, after which it is named, or its virtual adapter on a switch.</summary>
public sealed class NetAdapter
{
    const int FirstIndex = 2;

    /// <summary>The speed of a virtual adapter without an uplink, and of a network whose topology sets no rate.</summary>
    const ulong NominalBitsPerS = 10_000_000_000;

    string mac, address, subnet;
    ulong bitsPerS;

    NetAdapter() { }

    internal static List<NetAdapter> Of(string computerName)
    {
        var node = Node.Resolve(computerName);
        Node.RequireReachable(node);
        var cluster = Api.OfNode(node);
        var networks = (cluster ?? Api.Lab).List($"/networks").ToList();
        List<NetAdapter> physical = [.. networks.SelectMany((network, position) => network.Rows("interfaces")
            .Where(row => row.Str("node") == node).Select(row => OnNetwork(network, row, FirstIndex + position)))];
        var ports = from virtualSwitch in cluster?.List($"/nodes/{node}/switches") ?? []
                    from row in virtualSwitch.Rows("host_adapters")
                    select (Row: row, Uplink: physical.Find(adapter => adapter.Name == virtualSwitch.Str("network")));
        return [.. physical, .. ports.Select((port, position) => OnSwitch(node, port.Row, port.Uplink, position, FirstIndex + networks.Count + position))];
    }

    static NetAdapter OnNetwork(JsonNode network, JsonNode row, int index) => new()
    {
        Name = network.Str("name"),
        InterfaceDescription = $"hvlab Ethernet Adapter ({network.Str("name")})",
        InterfaceGuid = $"{{{row.Str("guid")?.ToUpperInvariant()}}}",
        InterfaceIndex = index,
        Status = row.Str("state") == "Failed" ? "Disconnected" : "Up",
        PSComputerName = row.Str("node"),
        mac = MacOf(row.Str("node"), network.Str("name")),
        address = row.Str("address"),
        subnet = network.Str("subnet"),
        bitsPerS = network.Long("rate_bytes_per_s") is > 0 and var rate ? 8 * (ulong)rate : NominalBitsPerS,
    };

    /// <summary>A locally administered address, which like the adapter's GUID follows from names.</summary>
    static string MacOf(string node, string network) =>
        BitConverter.ToString([0x02, .. Names.StableId("adapter", node, network).ToByteArray()[..5]]);

    /// <summary>The first adapter of an external switch has the address of the uplink. Any other has a link-local one, as without DHCP.</summary>
    static NetAdapter OnSwitch(string node, JsonNode row, NetAdapter uplink, int position, int index)
    {
        var macBytes = Convert.FromHexString(row.Str("mac"));
        var addressOwner = row.Long("number") == 1 ? uplink : null;
        return new()
        {
            Name = $"vEthernet ({row.Str("name")})",
            InterfaceDescription = "Hyper-V Virtual Ethernet Adapter" + (position == 0 ? "" : $" #{position + 1}"),
            InterfaceGuid = Windows.NetworkInterfaces.DeviceIdOf(node, row),
            InterfaceIndex = index,
            Status = uplink?.Status ?? "Up",
            Virtual = true,
            PSComputerName = node,
            mac = BitConverter.ToString(macBytes),
            address = addressOwner?.address ?? $"169.254.{macBytes[^2]}.{macBytes[^1]}",
            subnet = addressOwner == null ? NetIPAddress.LinkLocal : addressOwner.subnet,
            bitsPerS = uplink?.bitsPerS ?? NominalBitsPerS,
        };
    }

    internal NetIPAddress Address => new(this, address, subnet);

    public string Name { get; private init; }
    public string InterfaceAlias => Name;
    public string InterfaceDescription { get; private init; }
    public string InterfaceGuid { get; private init; }
    public string DeviceID => InterfaceGuid;
    public int ifIndex => InterfaceIndex;
    public int InterfaceIndex { get; private init; }
    public string Status { get; private init; }
    public string MediaConnectionState => Status == "Up" ? "Connected" : Status;
    public string AdminStatus => "Up";
    public bool HardwareInterface => !Virtual;
    public bool Virtual { get; private init; }
    public string PSComputerName { get; private init; }
    public string MacAddress => mac;
    public ulong Speed => Status == "Up" ? bitsPerS : 0;
    public ulong ReceiveLinkSpeed => Speed;
    public ulong TransmitLinkSpeed => Speed;

    public string LinkSpeed => Speed switch
    {
        >= 1_000_000_000 => FormattableString.Invariant($"{Speed / 1e9:0.#} Gbps"),
        >= 1_000_000 => FormattableString.Invariant($"{Speed / 1e6:0.#} Mbps"),
        >= 1_000 => FormattableString.Invariant($"{Speed / 1e3:0.#} Kbps"),
        _ => $"{Speed} bps",
    };
}

[Cmdlet(VerbsCommon.Get, "NetAdapter"), OutputType(typeof(NetAdapter))]
[Help("Gets a node's network adapters: one for each of its networks, and its virtual ones.", Examples = ["New-VMSwitch external -NetAdapterName (Get-NetAdapter)[0].Name"])]
public sealed class GetNetAdapterCommand : HvlabCmdlet
{
    [Parameter(Position = 0, HelpMessage = "Names of adapters."), Alias("ifAlias", "InterfaceAlias"), SupportsWildcards]
    public string[] Name { get; set; } = [Names.All];

    [Parameter(HelpMessage = "Descriptions of adapters."), Alias("ifDesc"), SupportsWildcards]
    public string[] InterfaceDescription { get; set; }

    [Parameter(ValueFromPipelineByPropertyName = true, HelpMessage = "Indexes of adapters."), Alias("ifIndex")]
    public int[] InterfaceIndex { get; set; }

    [Parameter(HelpMessage = "No adapter is hidden.")]
    public SwitchParameter IncludeHidden { get; set; }

    [Parameter(HelpMessage = "Only physical adapters.")]
    public SwitchParameter Physical { get; set; }

    [Parameter(HelpMessage = "Nodes, or CIM sessions. Default: the session's node."), Alias("Session")]
    public string[] CimSession { get; set; } = ["localhost"];

    protected override void Process() => ForEach(CimSession, computer =>
    {
        var adapters = NetAdapter.Of(computer).FindAll(one => InterfaceIndex?.Contains(one.InterfaceIndex) ?? true);
        if (Physical) adapters.RemoveAll(adapter => adapter.Virtual);
        ForEach(InterfaceDescription ?? Name, wanted => WriteObject(
            Names.Select(adapters, one => InterfaceDescription == null ? one.Name : one.InterfaceDescription, wanted, "unknown-adapter", "network adapter"),
            enumerateCollection: true));
    });
}

public sealed class NetIPAddress(NetAdapter adapter, string address, string subnet)
{
    internal const string LinkLocal = "169.254.0.0/16";

    internal bool IsVirtual => adapter.Virtual;

    public string IPAddress => address;
    public string IPv4Address => address;
    public int InterfaceIndex => adapter.InterfaceIndex;
    public int ifIndex => InterfaceIndex;
    public string InterfaceAlias => adapter.Name;
    public string AddressFamily => "IPv4";
    public string Type => "Unicast";
    public byte? PrefixLength => subnet?.Split('/') is [_, var length] ? byte.Parse(length) : (byte?)Unmodelled.Read(this, "the network has no subnet");
    public string PrefixOrigin => subnet == LinkLocal ? "WellKnown" : "Manual";
    public string SuffixOrigin => subnet == LinkLocal ? "Link" : "Manual";
    public string AddressState => "Preferred";
    public bool SkipAsSource => false;
    public string PSComputerName => adapter.PSComputerName;

    public override string ToString() => address;
}

[Cmdlet(VerbsCommon.Get, "NetIPAddress"), OutputType(typeof(NetIPAddress))]
[Help("Gets a node's addresses: one IPv4 address for each adapter.", Examples = ["Get-NetAdapter management | Get-NetIPAddress -AddressFamily IPv4"])]
public sealed class GetNetIPAddressCommand : HvlabCmdlet
{
    [Parameter(Position = 0, HelpMessage = "Addresses."), SupportsWildcards]
    public string[] IPAddress { get; set; }

    [Parameter(ValueFromPipelineByPropertyName = true, HelpMessage = "Names of adapters."), Alias("ifAlias"), SupportsWildcards]
    public string[] InterfaceAlias { get; set; }

    [Parameter(HelpMessage = "Indexes of adapters."), Alias("ifIndex")]
    public string[] InterfaceIndex { get; set; }

    [Parameter(HelpMessage = "IPv4 or IPv6.")] public string[] AddressFamily { get; set; }
    [Parameter(HelpMessage = "Manual, or WellKnown for a link-local address.")] public string[] PrefixOrigin { get; set; }
    [Parameter(HelpMessage = "All addresses are Preferred.")] public string[] AddressState { get; set; }
    [Parameter(HelpMessage = "All addresses are Unicast.")] public string[] Type { get; set; }

    [Parameter(ValueFromPipelineByPropertyName = true, HelpMessage = "Nodes, or CIM sessions. Default: the session's node.")]
    [Alias("Session", "PSComputerName")]
    public string[] CimSession { get; set; } = ["localhost"];

    protected override void Process() => ForEach(CimSession, computer =>
    {
        var found = NetAdapter.Of(computer).ConvertAll(adapter => adapter.Address);
        foreach (var (name, value) in MyInvocation.BoundParameters)
        {
            if (typeof(NetIPAddress).GetProperty(name) is not { } property) continue;
            found = [.. ((string[])value).SelectMany(wanted => Names.Select(
                found, one => property.GetValue(one).ToString(), wanted, "CmdletizationQuery_NotFound", $"address with {name}"))];
        }
        // A shared external switch and its uplink have the same address.
        WriteObject(found.Where(address => !address.IsVirtual || found.Count(other => other.IPAddress == address.IPAddress) == 1), enumerateCollection: true);
    });
}
