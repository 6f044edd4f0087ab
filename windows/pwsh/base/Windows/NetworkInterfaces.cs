using System.Net;
using System.Net.NetworkInformation;

namespace Hvlab.Windows;

/// <summary>What [Net.NetworkInformation.NetworkInterface] lists in scripts: the node's adapters, not those of the lab's machine.</summary>
public static class NetworkInterfaces
{
    public static Adapter[] GetAllNetworkInterfaces()
    {
        using var shell = PowerShell.Create(RunspaceMode.CurrentRunspace);
        return [.. shell.AddScript(@"HvlabNode\Get-NetAdapter -ErrorAction Stop | ForEach-Object { , ($_, ($_ | HvlabNode\Get-NetIPAddress)) }")
            .Invoke<object[]>().Select(pair => new Adapter(PSObject.AsPSObject(pair[0]), PSObject.AsPSObject(pair[1])))];
    }

    /// <summary>The id by which scripts match a node's virtual adapter in Hyper-V with the one from Get-NetAdapter.</summary>
    public static string DeviceIdOf(string node, JsonNode adapter) =>
        Names.StableId("host adapter", node, adapter.Str("switch"), adapter.Str("number")).ToString("B").ToUpperInvariant();

    /// <summary>Both the interface and its IP properties.</summary>
    public sealed class Adapter(PSObject adapter, PSObject address)
    {
        static T Read<T>(PSObject from, string name) => LanguagePrimitives.ConvertTo<T>(from.Properties[name].Value);

        public string Id => Read<string>(adapter, "InterfaceGuid");
        public string Name => Read<string>(adapter, "Name");
        public string Description => Read<string>(adapter, "InterfaceDescription");
        public int Index => Read<int>(adapter, "InterfaceIndex");
        public NetworkInterfaceType NetworkInterfaceType => NetworkInterfaceType.Ethernet;
        public OperationalStatus OperationalStatus => Read<string>(adapter, "Status") == "Up" ? OperationalStatus.Up : OperationalStatus.Down;
        public long Speed => Read<long>(adapter, "Speed");
        public string DnsSuffix => Node.Domain;
        public UnicastAddress[] UnicastAddresses => [new(IPAddress.Parse(Read<string>(address, "IPAddress")), Read<int?>(address, "PrefixLength"))];

        public PhysicalAddress GetPhysicalAddress() => PhysicalAddress.Parse((string)adapter.Properties["MacAddress"].Value);
        public Adapter GetIPProperties() => this;
        public Adapter GetIPv4Properties() => this;
        public Adapter GetIPv6Properties() => null;
    }

    public sealed record UnicastAddress(IPAddress Address, int? PrefixLength);
}
