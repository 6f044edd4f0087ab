using System.Net;

namespace Hvlab.Windows;

/// <summary>What the lab knows of a host that a script probes. Nothing is sent to the host, and no name is looked up.</summary>
/// <param name="Node">The node that answers to the name, or null if the name is not the lab's.</param>
/// <param name="Installation">The node's setup, or null if it does not answer.</param>
public sealed record Probe(string Name, string Node, IPAddress Address, JsonNode Installation)
{
    public const int Rpc = 135, WinRM = 5985;

    /// <summary>The guest that answers to the name, if no node does.</summary>
    public Guest Guest { get; private init; }

    public bool IsInLab => Node != null || Guest != null;

    public static Probe OfNodeOrGuest(string name)
    {
        var probe = Of(name);
        return probe.Node == null && Guest.Find(name) is { } guest ? probe with { Guest = guest, Address = guest.Address } : probe;
    }

    public static Probe Of(string name)
    {
        var cluster = Api.Lab.List($"/clusters").FirstOrDefault(row => Names.Same(row.Str("name"), Hvlab.Node.WithoutDomain(name ?? "")));
        string node;
        try { node = Hvlab.Node.Find(name); }
        catch (HvlabException error) when (error.Code == "unknown-node") { return new(name, null, null, null); }
        var installation = Hvlab.Node.Installations().Find(row => row.Str("node") == node);
        var addresses = (installation ?? Api.OfNode(node)?.Get($"/nodes/{node}"))?["addresses"]?.AsObject();
        var address = cluster == null ? addresses?.FirstOrDefault().Value?.ToString() : Api.For(name).Get($"/cluster").Str("address");
        return new(name, node, IPAddress.TryParse(name, out var given) || IPAddress.TryParse(address, out given) ? given : null, installation);
    }

    /// <summary>Why a connection to the TCP port would fail, or for port 0 a ping. Null if it would succeed.</summary>
    public string Problem(int port = 0)
    {
        if (Guest != null && (port == 0 || Guest.Problem != null)) return Guest.Problem;
        if (Node == null)
        {
            var limit = Guest == null ? $"there is no node '{Name}', and hvlab reaches only the lab's nodes and guests" : "hvlab does not probe the ports of a guest";
            Gaps.Record(GapKind.Missing, Name, $"The answer of {Name} is unknown: {limit}.");
            return limit;
        }
        if (Installation == null) return $"{Node} does not answer: it is off or cut off from the network";
        var ports = Ports().Order().ToList();
        return port == 0 || ports.Contains(port) ? null : $"{Node} serves only the TCP ports {string.Join(", ", ports)}";
    }

    IEnumerable<int> Ports()
    {
        yield return Rpc; // stands for the cmdlets that take -ComputerName without a session
        if (Installation["remote_management"].Bool("PowerShell")) yield return WinRM;
        foreach (var (_, service) in Installation["services"].AsObject())
        {
            if (service.ToString().Split(' ') is ["TCP", var port]) yield return int.Parse(port);
        }
    }
}
