using System.Net;
using Hvlab.Windows;

namespace Hvlab.Net;

public sealed record NetConnectionResult(string ComputerName, IPAddress RemoteAddress, int RemotePort, bool PingSucceeded, bool TcpTestSucceeded)
{
    public bool NameResolutionSucceeded => RemoteAddress != null;
    [Hidden, Newtonsoft.Json.JsonIgnore] public object PingReplyDetails => Unmodelled.Read(this, "no packet is sent");
    [Hidden, Newtonsoft.Json.JsonIgnore] public object InterfaceAlias => Unmodelled.Read(this, "no packet is sent");
    [Hidden, Newtonsoft.Json.JsonIgnore] public object SourceAddress => Unmodelled.Read(this, "no packet is sent");
}

[Cmdlet(VerbsDiagnostic.Test, "NetConnection"), Alias("tnc"), OutputType(typeof(NetConnectionResult))]
[Help("Tests whether a node answers, or serves a TCP port. It sends no packet.", Examples = ["Test-NetConnection node2 -CommonTCPPort WINRM"])]
public sealed class TestNetConnectionCommand : HvlabCmdlet
{
    public enum CommonPort { HTTP = 80, SMB = 445, RDP = 3389, WINRM = 5985 }

    [Parameter(Mandatory = true, Position = 0, ValueFromPipeline = true, ValueFromPipelineByPropertyName = true, HelpMessage = "A node or a cluster.")]
    [Alias("RemoteAddress", "cn")]
    public string ComputerName { get; set; }

    [Parameter(Position = 1, HelpMessage = "A port, by its service.")]
    public CommonPort CommonTCPPort { get; set; }

    [Parameter(ValueFromPipelineByPropertyName = true, HelpMessage = "A TCP port."), Alias("RemotePort"), ValidateRange(1, 65535)]
    public int Port { get; set; }

    [Parameter(HelpMessage = "Quiet returns only true or false."), ValidateSet("Quiet", "Detailed")]
    public string InformationLevel { get; set; }

    protected override void Process()
    {
        var port = Port == 0 ? (int)CommonTCPPort : Port;
        var probe = Probe.OfNodeOrGuest(ComputerName);
        var problem = probe.Problem(port);
        if (problem != null) WriteWarning($"{(port == 0 ? "Ping to " + ComputerName : $"TCP connect to ({ComputerName} : {port})")} failed: {problem}");
        WriteObject(Names.Same(InformationLevel, "Quiet") ? problem == null
            : new NetConnectionResult(ComputerName, probe.Address, port, probe.Problem() == null, port != 0 && problem == null));
    }
}

public sealed record WSManIdentity(string ProductVersion)
{
    public string wsmid => "http://schemas.dmtf.org/wbem/wsman/identity/1/wsmanidentity.xsd";
    public string ProtocolVersion => "http://schemas.dmtf.org/wbem/wsman/1/wsman.xsd";
    public string ProductVendor => "Microsoft Corporation";
}

[Cmdlet(VerbsDiagnostic.Test, "WSMan"), OutputType(typeof(WSManIdentity))]
[Help("Tests whether a node accepts remote sessions.", Examples = ["Test-WSMan node2"])]
public sealed class TestWSManCommand : HvlabCmdlet
{
    [Parameter(Position = 0, ValueFromPipeline = true, HelpMessage = "A node or a cluster. Default: the session's node."), Alias("cn")]
    public string ComputerName { get; set; }

    [Parameter(HelpMessage = "With it, the answer has the Windows version."), Alias("auth", "am")]
    public string Authentication { get; set; } = "None";

    [Parameter(HelpMessage = "Ignored: nodes have no accounts."), Credential]
    public PSCredential Credential { get; set; }

    protected override void Process()
    {
        var probe = Probe.Of(ComputerName);
        if (probe.Problem(Probe.WinRM) is { } problem) throw new HvlabException("WsManError", problem, ErrorCategory.ConnectionError, ComputerName);
        var version = Names.Same(Authentication, "None") ? "0.0.0" : new Machine(probe.Node).Release.Version.ToString(3);
        WriteObject(new WSManIdentity($"OS: {version} SP: 0.0 Stack: 3.0"));
    }
}

public sealed record DnsRecord(string Name, string Type, string IPAddress)
{
    public string IP4Address => IPAddress;
}

[Cmdlet(VerbsDiagnostic.Resolve, "DnsName"), OutputType(typeof(DnsRecord))]
[Help("Gets the address of a node or a cluster. It sends no query.", Examples = ["Resolve-DnsName node2"])]
public sealed class ResolveDnsNameCommand : HvlabCmdlet
{
    [Parameter(Mandatory = true, Position = 0, ValueFromPipeline = true, HelpMessage = "A node or a cluster.")]
    public string Name { get; set; }

    [Parameter(Position = 1, HelpMessage = "There are only A records."), ValidateSet("A", "A_AAAA", "ALL", "ANY")]
    public string Type { get; set; }

    [Parameter(HelpMessage = "Ignored: all names come from the lab.")]
    public SwitchParameter DnsOnly { get; set; }

    protected override void Process()
    {
        if (IPAddress.TryParse(Name, out _)) throw new HvlabException("unsupported", "hvlab has no reverse lookup: pass the name of a node", target: Name);
        var probe = Probe.Of(Name);
        var address = probe.Address ?? throw new HvlabException("DNS_ERROR_RCODE_NAME_ERROR", probe.Problem(), ErrorCategory.ResourceUnavailable, Name);
        WriteObject(new DnsRecord($"{Node.WithoutDomain(Name)}.{Node.Domain}", "A", address.ToString()));
    }
}
