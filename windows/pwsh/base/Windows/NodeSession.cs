using System.Diagnostics;
using System.IO;
using System.Management.Automation.Internal;
using System.Management.Automation.Remoting;
using System.Management.Automation.Remoting.Client;
using System.Management.Automation.Runspaces;
using System.Threading;

namespace Hvlab.Windows;

/// <summary>Opens remote sessions. Each is a child `pwsh -s` on the node, which speaks PSRP over its standard streams.</summary>
static class NodeSession
{
    /// <summary>The node that a -ComputerName means, if it accepts remote sessions.</summary>
    public static string Reach(string computerName)
    {
        var node = Node.Find(computerName);
        if (!Node.Installation(node)["remote_management"].Bool("PowerShell"))
            throw new HvlabException("remoting-disabled",
                $"{node} does not accept remote sessions: turn Windows PowerShell on with hvlab sconfig {node}, entry 4 and there 2",
                ErrorCategory.PermissionDenied, node);
        return node;
    }

    /// <summary>Open sessions in parallel. A node that cannot be reached gets an error record and no session.</summary>
    public static PSSession[] Open(PSCmdlet cmdlet, IEnumerable<string> computerNames)
    {
        var opening = new List<(Runspace Runspace, ManualResetEventSlim Settled)>();
        var errors = new List<HvlabException>();
        foreach (var name in computerNames)
        {
            try { opening.Add(BeginOpen(cmdlet, name)); }
            catch (HvlabException error) { errors.Add(error); }
        }
        var sessions = new List<PSSession>();
        foreach (var (runspace, settled) in opening)
        {
            settled.Wait();
            var node = runspace.ConnectionInfo.ComputerName;
            if (runspace.RunspaceStateInfo.State == RunspaceState.Opened) sessions.Add(PSSession.Create(runspace, "hvlab", null));
            else errors.Add(new("session-failed", $"cannot open a session with {node}: {runspace.RunspaceStateInfo.Reason?.Message}", ErrorCategory.OpenError, node));
        }
        try
        {
            foreach (var error in errors) cmdlet.WriteError(error.ToErrorRecord());
        }
        catch (RuntimeException) // -ErrorAction Stop
        {
            Close(sessions);
            throw;
        }
        return [.. sessions];
    }

    public static void Close(IEnumerable<PSSession> sessions)
    {
        foreach (var session in sessions) session.Runspace.Dispose();
    }

    static (Runspace, ManualResetEventSlim) BeginOpen(PSCmdlet cmdlet, string computerName)
    {
        var node = Reach(computerName);
        var connection = new NodeConnectionInfo { ComputerName = node, Logon = SecondHop.LogOn(cmdlet, computerName, node) };
        var runspace = RunspaceFactory.CreateRunspace(connection, cmdlet.Host, TypeTable.LoadDefaultTypeFiles());
        var settled = new ManualResetEventSlim();
        runspace.StateChanged += (_, change) =>
        {
            if (change.RunspaceStateInfo.State is RunspaceState.Opened or RunspaceState.Broken or RunspaceState.Closed) settled.Set();
        };
        runspace.OpenAsync();
        return (runspace, settled);
    }
}

public sealed class NodeConnectionInfo : RunspaceConnectionInfo
{
    public override string ComputerName { get; set; }
    public override PSCredential Credential { get; set; }
    public override AuthenticationMechanism AuthenticationMechanism { get; set; }
    public override string CertificateThumbprint { get; set; }
    internal string Logon { get; init; }

    public override RunspaceConnectionInfo Clone() => (RunspaceConnectionInfo)MemberwiseClone();

    public override BaseClientSessionTransportManager CreateClientSessionTransportManager(Guid instanceId, string sessionName, PSRemotingCryptoHelper cryptoHelper) =>
        new NodeTransport(ComputerName, Logon, instanceId, cryptoHelper);
}

/// <summary>The connection to the child process. It breaks when the node stops answering.</summary>
sealed class NodeTransport(string node, string logon, Guid instanceId, PSRemotingCryptoHelper cryptoHelper) : ClientSessionTransportManagerBase(instanceId, cryptoHelper)
{
    const int WatchIntervalMs = 500;

    Process server;
    volatile bool closed;

    public override void CreateAsync()
    {
        var start = new ProcessStartInfo(Environment.ProcessPath, ["-NoLogo", "-NoProfile", "-s", "-WorkingDirectory", Environment.CurrentDirectory])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        };
        foreach (var variable in Node.NameVariables) start.Environment[variable] = node;
        start.Environment["HVLAB_SESSION"] = "remote";
        start.Environment[SecondHop.LogonVariable] = logon;
        start.Environment.Remove("HVLAB_CLUSTER");
        server = Process.Start(start);
        SetMessageWriter(server.StandardInput);
        new Thread(Receive) { IsBackground = true }.Start();
        new Thread(Watch) { IsBackground = true }.Start();
        SendOneItem();
    }

    void Receive()
    {
        try
        {
            while (server.StandardOutput.ReadLine() is { } line) HandleDataReceived(line);
        }
        catch (IOException)
        {
            // The same as the end of the stream.
        }
        Break("its PowerShell has ended");
    }

    void Watch()
    {
        for (var seenAtMs = Environment.TickCount64; !server.WaitForExit(WatchIntervalMs);)
        {
            if (!IsKnownToBeGone()) seenAtMs = Environment.TickCount64;
            else if (Environment.TickCount64 - seenAtMs > Node.ReconnectMs) Break("the node no longer answers");
        }
    }

    bool IsKnownToBeGone()
    {
        try { return !Api.Lab.ListOnce($"/installations").Any(row => row.Str("node") == node); }
        catch (HvlabException) { return false; }
    }

    void Break(string why)
    {
        if (closed) return;
        CleanupConnection();
        var error = new PSRemotingTransportException($"the session with {node} is broken: {why}");
        RaiseErrorHandler(new TransportErrorOccuredEventArgs(error, TransportMethodEnum.ReceiveShellOutputEx));
    }

    protected override void CleanupConnection()
    {
        closed = true;
        server?.Kill();
        server?.WaitForExit(); // a request to close then fails at once, instead of waiting a minute for its reply
    }
}
