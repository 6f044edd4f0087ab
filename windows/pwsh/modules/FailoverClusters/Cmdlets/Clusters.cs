using System.Diagnostics;
using System.Net;

namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterBody : ClusterCmdlet
{
    public string Name { get; set; }
    public string Domain { get; set; }

    private protected override void ProcessInput()
    {
        var name = Name ?? (Domain is null ? "." : "*");
        if (Domain is not null && !Node.MeansLocal(name) && !name.AsSpan().ContainsAny('*', '?') && !Exists(name))
            return;
        Each(name.AsSpan().ContainsAny('*', '?') ? Connection.Matching(name) : [name], cluster =>
        {
            var connection = Connection.To(cluster);
            connection.Identity = connection.Quorate.Get($"/cluster");
            WriteObject(new Cluster(connection));
        });
    }

    static bool Exists(string cluster)
    {
        try
        {
            return Api.For(cluster) is not null;
        }
        catch (HvlabException error) when (error.Code == "unknown-cluster")
        {
            return false;
        }
    }
}

public abstract class NewClusterBody : ClusterCmdlet
{
    public string Name { get; set; }
    public string[] Node { get; set; }
    public string[] StaticAddress { get; set; }
    public string[] IgnoreNetwork { get; set; }
    public SwitchParameter NoStorage { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void ProcessInput()
    {
        CheckAddresses();
        if (!ShouldProcess(Name, "Form the cluster"))
            return;
        var nodes = Node is null
            ? Api.Lab.Get($"/status").Strings("available")
            : ClusterNode.PlainNames(Node);
        var (mode, address) = (NoStorage ? "NodeMajority" : null, StaticAddress?[0].Split('/')[0]);
        var formed = Admission.Request(
            force => Api.Lab.Post($"/clusters", new { name = Name, nodes, mode, address, force }),
            Force,
            refusal => Confirm(Name, refusal, false));
        if (!formed)
            return;
        Connection.CloseAll();
        var connection = Connection.To(Name);
        AwaitJoin(connection, nodes);
        Admission.WarnIfNotValidated(this, connection, nodes);
        Differences.CheckNewCluster(connection.Api, namesNodes: Node is not null, wantsStorage: !NoStorage);
        WriteObject(new Cluster(connection));
    }

    /// <summary>Whether the text is an address, with or without a prefix length.</summary>
    static bool IsAddress(string text) => IPAddress.TryParse(text, out _)
        || (text.Split('/') is [var address, var prefix] && IPAddress.TryParse(address, out _)
            && byte.TryParse(prefix, out var length) && length <= 128);

    void CheckAddresses()
    {
        if (StaticAddress?.FirstOrDefault(text => !IsAddress(text)) is { } address)
            throw ClusterCmdletException.Usage($"Invalid address '{address}': expected one like 10.0.0.5 or 10.0.0.5/24.");
        if (IgnoreNetwork?.FirstOrDefault(text => !IsAddress(text)) is { } network)
            throw ClusterCmdletException.Usage($"Invalid network '{network}': expected one like 10.0.0.0/24.");
        if (StaticAddress?.Length > 1)
            WarnOfGap($"A cluster has one address in hvlab: only {StaticAddress[0]} is recorded.");
    }
}

public abstract class RemoveClusterBody : ScopedCmdlet
{
    const double RemoveTimeoutS = 60, ReleaseTimeoutS = 20;

    public SwitchParameter CleanupAD { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void Run()
    {
        RequireClusterInput();
        if (!Confirm(Api.Get($"/cluster").Str("name"), "Remove the cluster permanently", Force))
            return;
        var nodes = Api.List($"/nodes").Where(row => row.Bool("connected"))
            .Select(row => row.Str("name")).ToList();
        var elapsed = Stopwatch.StartNew();
        WaitUntil(() => TryRemove(mayRetry: elapsed.Elapsed.TotalSeconds < RemoveTimeoutS));
        Connection.CloseAll();
        string[] Busy() => [.. nodes.Except(Api.Lab.Get($"/status").Strings("available"))];
        if (!WaitUntil(() => Busy().Length == 0, ReleaseTimeoutS))
        {
            var message = $"The cluster was removed, but {string.Join(", ", Busy())} did not become "
                + "available in time: check hvlab status.";
            throw new HvlabException("inconclusive", message, ErrorCategory.OperationTimeout) { ExitCode = 4 };
        }
    }

    bool TryRemove(bool mayRetry)
    {
        try
        {
            Api.Delete($"/cluster");
            return true;
        }
        catch (HvlabException error) when (mayRetry && error.Code == "witness-remains")
        {
            CheckVolumes();
            Api.Put($"/quorum", new { mode = "NodeMajority" });
        }
        catch (HvlabException error) when (mayRetry && error.Code == "disks-remain")
        {
            CheckVolumes();
            ReleaseDisks();
        }
        return false;
    }

    /// <summary>A shared volume that still has files keeps the cluster, which must then keep its witness and disks.</summary>
    void CheckVolumes()
    {
        foreach (var volume in Api.List($"/volumes"))
            Api.Check("DELETE", $"/volumes/{volume.Str("name")}");
    }

    void ReleaseDisks()
    {
        foreach (var disk in Api.List($"/disks"))
        {
            if (disk.Str("volume") is { Length: > 0 } volume)
                Api.Delete($"/volumes/{volume}");
            else if (disk.Bool("clustered") && disk.Str("state") is "Online" or "Offline")
                Api.Delete($"/disks/{disk.Str("id")}");
        }
    }
}

public abstract class StartClusterBody : ClusterCmdlet
{
    const double QuorumTimeoutS = 120;

    public string Name { get; set; }
    public SwitchParameter IgnorePersistentState { get; set; }
    public int? Wait { get; set; }

    private protected override void ProcessInput()
    {
        var connection = Connection.To(Name, needsMembership: false);
        var cluster = new Cluster(connection);
        if (!ShouldProcess(connection.Identity.Str("name"), "Start the cluster"))
            return;
        connection.Api.Post(
            $"/cluster/start", new { ignore_persistent_state = IgnorePersistentState.IsPresent });
        var row = Poll(() => connection.Api.Get($"/cluster"), IsRunning, Wait ?? QuorumTimeoutS);
        if (Wait is null && !row.Bool("has_quorum"))
        {
            throw new HvlabException(
                "no-quorum",
                $"{cluster} was started, but has no quorum after {QuorumTimeoutS} s: see hvlab quorum.");
        }
        WriteObject(cluster);
    }

    static bool IsRunning(JsonNode cluster) => cluster.Str("state") != "Running"
        ? throw Superseded(cluster.Str("name"), "was stopped again")
        : cluster.Bool("has_quorum") && cluster.Rows("nodes").All(node => node.Str("state") != "Joining");
}

public abstract class StopClusterBody : WaitingCmdlet
{
    public SwitchParameter Force { get; set; }

    private protected override void Run()
    {
        RequireClusterInput();
        var name = Api.Get($"/cluster").Str("name");
        if (!Confirm(name, "Stop the cluster and all its VMs", Force))
            return;
        WatchingMemory(_ => true, () =>
        {
            Api.Post($"/cluster/stop");
            Progress($"Stopping {name}", "Taking groups offline");
            Poll(
                () => Api.Get($"/cluster"),
                row => row.Str("state") == "Running" ? throw Superseded(name, "was started again") : row.Str("state") == "Stopped",
                Wait);
        });
    }
}

public abstract class UpdateClusterFunctionalLevelBody : ScopedCmdlet
{
    public SwitchParameter Force { get; set; }

    private protected override void Run()
    {
        RequireClusterInput();
        var isConfirmed = Confirm(Connection.Identity.Str("name"), "Update the functional level permanently", Force);
        Api.Post($"/cluster/upgrade", new { dry_run = !isConfirmed });
        if (isConfirmed)
            WriteObject(new Cluster(Connection));
    }
}
