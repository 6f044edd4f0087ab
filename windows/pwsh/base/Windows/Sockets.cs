using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using System.Threading.Tasks;

namespace Hvlab.Windows;

// In scripts these stand for .NET's classes. They answer for the lab's nodes from the lab, and are the real classes for other hosts.

public sealed record PingReply(IPStatus Status, IPAddress Address)
{
    [Hidden] public object RoundtripTime => Unmodelled.Read(this, "no packet is sent");
}

public sealed class Ping : System.Net.NetworkInformation.Ping
{
    public new object Send(string host) => Send(host, 5000);

    public new object Send(string host, int timeoutMs) => Probe.OfNodeOrGuest(host) is { IsInLab: true } probe
        ? new PingReply(probe.Problem() == null ? IPStatus.Success : IPStatus.TimedOut, probe.Address) : base.Send(host, timeoutMs);
}

public sealed class TcpClient : System.Net.Sockets.TcpClient
{
    Socket peer;

    public TcpClient() { }
    public TcpClient(AddressFamily family) : base(family) { }
    public TcpClient(IPEndPoint local) : base(local) { }
    public TcpClient(string host, int port) => Connect(host, port);

    public new void Connect(string host, int port) => base.Connect(Route(host, ref port), port);
    public new Task ConnectAsync(string host, int port) => base.ConnectAsync(Route(host, ref port), port);
    public new IAsyncResult BeginConnect(string host, int port, AsyncCallback callback, object state) =>
        base.BeginConnect(Route(host, ref port), port, callback, state);

    /// <summary>For a node's name, a socket of this process that accepts or refuses as the node would. It carries no data.</summary>
    string Route(string host, ref int port)
    {
        // A node's address can be a loopback address, on which its other ports are real.
        var isReal = IPAddress.TryParse(host, out var address) && IPAddress.IsLoopback(address) && port is not (Probe.Rpc or Probe.WinRM);
        if (Node.MeansLocal(host) || isReal) return host;
        if (Probe.Of(host) is not { Node: not null } probe) return host;
        peer?.Dispose();
        peer = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        peer.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        if (probe.Problem(port) == null) peer.Listen();
        port = ((IPEndPoint)peer.LocalEndPoint).Port;
        return IPAddress.Loopback.ToString();
    }

    protected override void Dispose(bool disposing)
    {
        peer?.Dispose();
        base.Dispose(disposing);
    }
}
