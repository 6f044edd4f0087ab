namespace Hvlab.Windows;

/// <summary>Test-Connection for the lab's nodes and guests. It sends no packet: a node answers if the coordinator hears it.</summary>
[Cmdlet(VerbsDiagnostic.Test, "Connection")]
public sealed class TestConnectionCommand : HvlabCmdlet
{
    [Parameter(Mandatory = true, Position = 0, ValueFromPipeline = true, ValueFromPipelineByPropertyName = true)]
    [Alias("TargetName", "CN", "IPAddress", "__SERVER", "Server", "Destination")]
    public string[] ComputerName { get; set; }

    [Parameter]
    [ValidateRange(1, int.MaxValue)]
    public int Count { get; set; } = 4;

    [Parameter]
    public SwitchParameter Quiet { get; set; }

    [Parameter]
    [Alias("Size", "Bytes", "BS")]
    public int BufferSize { get; set; } = 32;

    [Parameter]
    public int Delay { get; set; }

    [Parameter]
    [Alias("TTL", "MaxHops")]
    public int TimeToLive { get; set; }

    [Parameter]
    public int TimeoutSeconds { get; set; }

    [Parameter]
    public SwitchParameter IPv4 { get; set; }

    [Parameter]
    public SwitchParameter Ping { get; set; }

    protected override void Process() => ForEach(ComputerName, name =>
    {
        JsonNode installation;
        try
        {
            installation = Node.Installation(Node.Find(name));
        }
        catch (HvlabException error) when (error.Code == "unknown-node" && Guest.Find(name) is { } guest)
        {
            if (Quiet) WriteObject(guest.Problem == null);
            else if (guest.Problem != null) throw new HvlabException("TestConnectionException", guest.Problem, ErrorCategory.ResourceUnavailable, name);
            else WriteReplies(name, guest.Address);
            return;
        }
        catch (HvlabException error) when (Quiet && error.Code is ("unknown-node" or "node-unreachable"))
        {
            if (error.Code == "unknown-node") WarnOfGap($"Test-Connection reaches only the lab's nodes and guests, and {error.Message}", GapKind.Missing);
            WriteObject(false);
            return;
        }
        if (Quiet) WriteObject(true);
        else WriteReplies(name, installation["addresses"].AsObject().Select(one => System.Net.IPAddress.Parse(one.Value.ToString())).FirstOrDefault());
    });

    void WriteReplies(string name, System.Net.IPAddress address)
    {
        for (var ping = 1; ping <= Count; ping++) WriteObject(new PingStatus(name, address, ping, BufferSize));
    }
}

/// <summary>A reply, with the properties of both Windows PowerShell and PowerShell 7.</summary>
public sealed class PingStatus(string destination, System.Net.IPAddress address, int ping, int bufferSize)
{
    const string NoPackets = "no packet is sent";

    public int Ping => ping;
    public string Source => Node.Current;
    public string Destination => destination;
    public string Address => destination;
    public System.Net.IPAddress IPV4Address => address;
    public int BufferSize => bufferSize;
    public System.Net.NetworkInformation.IPStatus Status => System.Net.NetworkInformation.IPStatus.Success;
    public uint StatusCode => 0;
    [Hidden] public object Latency => Unmodelled.Read(this, NoPackets);
    [Hidden] public object ResponseTime => Unmodelled.Read(this, NoPackets);
}
