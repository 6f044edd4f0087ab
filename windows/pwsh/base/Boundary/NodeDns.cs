using System.Net;
using System.Net.Sockets;
using System.Threading.Tasks;

namespace Hvlab.Windows;

/// <summary>The methods that replace those of System.Net.Dns. The real resolver is never asked for a name or address of the lab.</summary>
public static class NodeDns
{
    public static IPHostEntry GetHostEntry(string host, AddressFamily family = AddressFamily.Unspecified) =>
        Find(host, family) ?? Dns.GetHostEntry(host, family);

    public static IPAddress[] GetHostAddresses(string host, AddressFamily family = AddressFamily.Unspecified) =>
        (IsLiteral(host) ? null : Find(host, family)?.AddressList) ?? Dns.GetHostAddresses(host, family);

    public static IPHostEntry GetHostByName(string host) => GetHostEntry(host);
    public static IPHostEntry GetHostByAddress(string address) => GetHostEntry(address);
    public static IPHostEntry Resolve(string host) => GetHostEntry(host);
    public static Task<IPHostEntry> GetHostEntryAsync(string host) => Task.Run(() => GetHostEntry(host));
    public static Task<IPAddress[]> GetHostAddressesAsync(string host) => Task.Run(() => GetHostAddresses(host));

    static bool IsLiteral(string host) => IPAddress.TryParse(host, out _) || Names.Same(host, "localhost");

    /// <summary>The entry of a node or a cluster, or null for another host. As on Windows, "" and "localhost" are the session's node.</summary>
    /// <exception cref="SocketException">The host is in the lab's domain or subnets, but has no entry.</exception>
    static IPHostEntry Find(string host, AddressFamily family)
    {
        host = host.TrimEnd('.');
        Probe probe;
        try { probe = Probe.Of(host); }
        catch (HvlabException error) when (error.Code == "no-api") { return null; } // modules can be imported without a lab
        if (probe.Node == null && Node.WithoutDomain(host) == host && !IsInLabSubnet(host)) return null;
        IPAddress[] addresses = host != "" && Node.MeansLocal(host) ? [IPAddress.Loopback] : probe.Address == null ? [] : [probe.Address];
        var notFound = new SocketException((int)SocketError.HostNotFound);
        if (probe.Node == null || family == AddressFamily.InterNetworkV6) throw notFound;
        if (addresses is []) throw Unmodelled.Missing($"The address of {host}, which is off or has none,", notFound);
        var name = host == "" || IsLiteral(host) ? probe.Node : Node.WithoutDomain(host);
        return new() { HostName = $"{name}.{Node.Domain}", Aliases = [], AddressList = addresses };
    }

    static bool IsInLabSubnet(string host) => IPAddress.TryParse(host, out var address) && Api.Lab.List($"/clusters")
        .SelectMany(cluster => Api.For(cluster.Str("name")).List($"/networks"))
        .Any(network => IPNetwork.TryParse(network.Str("subnet"), out var subnet) && subnet.Contains(address));
}
