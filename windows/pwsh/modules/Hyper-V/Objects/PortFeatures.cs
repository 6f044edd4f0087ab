// The ACLs and the isolation of a network adapter. The coordinator refuses those that would filter anything.

using Newtonsoft.Json;

namespace Microsoft.HyperV.PowerShell;

public abstract class VMNetworkAdapterFeature : VirtualizationObject
{
    private protected VMNetworkAdapterFeature(VMNetworkAdapter adapter) => ParentAdapter = adapter;

    [JsonIgnore] public VMNetworkAdapter ParentAdapter { get; }
    public override string ComputerName => ParentAdapter.ComputerName;

    public override string ToString() => GetType().Name;
}

public sealed partial class VMNetworkAdapterIsolationSetting : VMNetworkAdapterFeature
{
    internal VMNetworkAdapterIsolationSetting(VMNetworkAdapter adapter) : base(adapter) { }

    public VMNetworkAdapterIsolationMode IsolationMode => Enum.Parse<VMNetworkAdapterIsolationMode>(ParentAdapter.Own.Str("isolation_mode"));
    public int DefaultIsolationID => (int)ParentAdapter.Own.Long("isolation_id");
    public bool AllowUntaggedTraffic => ParentAdapter.Own.Bool("allow_untagged");
    public OnOffState MultiTenantStack => ParentAdapter.Own.Bool("multi_tenant_stack") ? OnOffState.On : OnOffState.Off;
}

/// <summary>One rule of the adapter's setting `acls`, such as "Inbound Deny remote=10.0.0.0/8".</summary>
public abstract class VMNetworkAdapterRule : VMNetworkAdapterFeature
{
    private protected VMNetworkAdapterRule(VMNetworkAdapter adapter, string text) : base(adapter) => Text = text;

    internal string Text { get; }

    internal static IEnumerable<VMNetworkAdapterRule> All(VMNetworkAdapter adapter) =>
        adapter.Own.Str("acls").Split(';', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries).Select(text => Of(adapter, text));

    internal static VMNetworkAdapterRule Of(VMNetworkAdapter adapter, string text) =>
        text.Contains(" weight=") ? new VMNetworkAdapterExtendedAclSetting(adapter, text) : new VMNetworkAdapterAclSetting(adapter, text);

    private protected T Word<T>(int index) where T : struct => Enum.Parse<T>(Text.Split(' ')[index]);
    private protected string Value(string name) => Array.Find(Text.Split(' '), word => word.StartsWith($"{name}="))?[(name.Length + 1)..];
}

public sealed partial class VMNetworkAdapterAclSetting : VMNetworkAdapterRule
{
    internal VMNetworkAdapterAclSetting(VMNetworkAdapter adapter, string text) : base(adapter, text) { }

    public VMNetworkAdapterAclDirection Direction => Word<VMNetworkAdapterAclDirection>(0);
    public VMNetworkAdapterAclAction Action => Word<VMNetworkAdapterAclAction>(1);
    public string LocalAddress => Value("local");
    public string RemoteAddress => Value("remote");
    public VMNetworkAdapterAclType? LocalAddressType => TypeOf(LocalAddress);
    public VMNetworkAdapterAclType? RemoteAddressType => TypeOf(RemoteAddress);

    static VMNetworkAdapterAclType? TypeOf(string address) => address?.ToUpperInvariant() switch
    {
        null or "" => null,
        "ANY" => VMNetworkAdapterAclType.WildcardBoth,
        "0.0.0.0/0" => VMNetworkAdapterAclType.WildcardIPv4,
        "::/0" => VMNetworkAdapterAclType.WildcardIPv6,
        _ when System.Net.NetworkInformation.PhysicalAddress.TryParse(address, out _) => VMNetworkAdapterAclType.Mac,
        _ => address.Contains(':') ? VMNetworkAdapterAclType.IPv6 : VMNetworkAdapterAclType.IPv4,
    };
}

public sealed partial class VMNetworkAdapterExtendedAclSetting : VMNetworkAdapterRule
{
    const string Any = "ANY";

    internal VMNetworkAdapterExtendedAclSetting(VMNetworkAdapter adapter, string text) : base(adapter, text) { }

    public VMNetworkAdapterExtendedAclDirection Direction => Word<VMNetworkAdapterExtendedAclDirection>(0);
    public VMNetworkAdapterExtendedAclAction Action => Word<VMNetworkAdapterExtendedAclAction>(1);
    public string LocalIPAddress => Value("local") ?? Any;
    public string RemoteIPAddress => Value("remote") ?? Any;
    public string LocalPort => Value("local_port") ?? Any;
    public string RemotePort => Value("remote_port") ?? Any;
    public string Protocol => Value("protocol") ?? Any;
    public int Weight => Convert.ToInt32(Value("weight"));
    public bool Stateful => Convert.ToBoolean(Value("stateful"));
    public int IdleSessionTimeout => Convert.ToInt32(Value("idle_timeout_s"));
    public int IsolationID => Convert.ToInt32(Value("isolation_id"));
}
