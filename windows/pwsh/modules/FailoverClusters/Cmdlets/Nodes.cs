namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterNodeBody : ScopedCmdlet
{
    public string[] Name { get; set; }

    private protected override void Run() => WriteMatching(
        Connection.Nodes,
        ClusterNode.PlainNames(Targets<ClusterNode>(Name ?? [Names.All], "node")),
        ClusterNode.Named);
}

/// <summary>A cmdlet that acts on the given nodes, or else on the session's node.</summary>
public abstract class NodeCmdlet : WaitingCmdlet
{
    public string[] Name { get; set; }

    private protected string[] Nodes => ClusterNode.PlainNames(Targets<ClusterNode>(Name ?? ["."], "node"));

    /// <summary>Waits for a node, with or without quorum, and outputs it.</summary>
    private protected void WriteNodeWhen(string name, Func<JsonNode, bool> done)
    {
        var row = Connection.Nodes.Store(Poll(() => Api.Get($"/nodes/{name}"), done, Wait));
        WriteObject(new ClusterNode(Connection, row.Str("name")));
    }
}

public abstract class AddClusterNodeBody : ScopedCmdlet
{
    public string[] Name { get; set; }
    public SwitchParameter NoStorage { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void Run() =>
        Each(ClusterNode.PlainNames(Targets<ClusterNode>(Name ?? ["."], "node")), node =>
        {
            var joined = ShouldProcess(node, "Add the node to the cluster") && Admission.Request(
                force => Join(node, force),
                Force,
                refusal => Confirm(node, refusal, false));
            if (!joined)
                return;
            AwaitJoin(Connection, [node]);
            Admission.WarnIfNotValidated(this, Connection, [node]);
            WriteObject(new ClusterNode(Connection, Connection.Nodes.Fetch(node).Str("name")));
        });

    /// <summary>Adds a node. If it was just evicted, waits for AddEvictDelay to pass.</summary>
    void Join(string node, bool force)
    {
        var warned = false;
        bool IsAccepted()
        {
            try
            {
                Api.Post($"/nodes", new { node, force });
                return true;
            }
            catch (HvlabException error) when (error.Code == "evict-delay")
            {
                if (!warned)
                    WriteWarning($"{node} was recently evicted: waiting up to {JoinTimeoutS} s for the cluster's AddEvictDelay to pass.");
                warned = true;
                return false;
            }
        }
        if (!WaitUntil(IsAccepted, JoinTimeoutS))
            Api.Post($"/nodes", new { node, force });
    }
}

public abstract class RemoveClusterNodeBody : NodeCmdlet
{
    const double ReleaseTimeoutS = 20;

    public SwitchParameter Force { get; set; }

    private protected override void Run() => Each(Nodes, name =>
    {
        var row = Connection.Nodes.Fetch(name);
        name = row.Str("name");
        if (!Confirm(name, "Evict the node from the cluster", Force))
            return;
        Api.Delete($"/nodes/{name}");
        // A running node forgets its cluster and connects again. Until then no cluster can add it.
        if (Wait == 0 || !(row.Bool("connected") || row.Bool("stopped")))
            return;
        if (!WaitUntil(() => Api.Lab.Get($"/status").Strings("available").Contains(name), Wait ?? ReleaseTimeoutS))
            WriteWarning($"{name} was evicted, but has not answered since. It forgets the cluster when it next connects.");
    });
}

public abstract class ClearClusterNodeBody : NodeCmdlet
{
    public SwitchParameter Force { get; set; }

    private protected override void Run() => Each(Nodes, name =>
    {
        if (!Confirm(name, "Clear the node's cluster configuration", Force))
            return;
        if (!Api.Post($"/nodes/{name}/clear").Bool("cleared"))
            WriteVerbose($"{name} had no cluster configuration.");
    });
}

public abstract class StartClusterNodeBody : NodeCmdlet
{
    const double ConnectTimeoutS = 30;

    public SwitchParameter ForceQuorum { get; set; }
    public SwitchParameter IgnorePersistentState { get; set; }
    public SwitchParameter ClearQuarantine { get; set; }
    public SwitchParameter Force { get; set; }

    private protected override void Run()
    {
        if (ForceQuorum && !Api.Get($"/quorum").Bool("has_quorum"))
            StartWithoutQuorum(Nodes);
        else
            Start(Nodes);
    }

    void Start(string[] nodes)
    {
        // All are started before any is awaited, because together they may make the quorum.
        var started = new List<string>();
        Each(nodes.Where(name => ShouldProcess(name, "Start the cluster service")), name =>
        {
            var body = new { ignore_persistent_state = IgnorePersistentState.IsPresent };
            var action = ClearQuarantine && Api.Supports("quarantine") ? "clear-quarantine" : "start";
            try
            {
                var reply = PostUnless("node-not-stopped", Api, $"/nodes/{name}/{action}", body);
                Array.ForEach(reply.Strings("warnings"), WriteWarning);
            }
            catch (HvlabException error) when (error.Code == "node-down")
            {
                // It may be booting. The wait below reports a node that does not answer.
            }
            started.Add(name);
        });
        Each(started, name =>
        {
            if (Wait is null && !AwaitConnection(name))
            {
                throw new HvlabException(
                    "node-unreachable", $"{name} does not answer: it joins once it is running.", target: name);
            }
            WriteNodeWhen(name, row => row.Str("state") switch
            {
                _ when row.Bool("stopped") && Api.Get($"/cluster").Str("state") == "Running"
                    && Api.Get($"/nodes/{name}").Bool("stopped") => throw Superseded(name, "was stopped again"),
                "Up" or "Paused" => true,
                "Joining" => !IsQuorumInReach(),
                _ => false,
            });
        });
    }

    /// <summary>A node that restarts its service, as it does without quorum, is briefly away.</summary>
    bool AwaitConnection(string name) =>
        WaitUntil(() => Api.Get($"/nodes/{name}")["incarnation"] is not null, Wait ?? ConnectTimeoutS);

    bool IsQuorumInReach()
    {
        var quorum = Api.Get($"/quorum");
        var votes = quorum.Rows("nodes").Where(row => row.Str("state") is not ("Down" or "Unknown")).Sum(row => row.Long("votes"));
        return quorum.Bool("has_quorum") || votes >= quorum.Long("needed");
    }

    void StartWithoutQuorum(string[] nodes)
    {
        const string action =
            "Force quorum: any other node of the cluster that still runs would run VMs a second time";
        if (!ShouldProcess(string.Join(", ", nodes), action))
            return;
        Array.ForEach(nodes, name => AwaitConnection(name));
        try
        {
            // As on Windows, -ForceQuorum is itself the operator's word that no other node runs.
            Api.Post(
                $"/quorum/force",
                new { nodes, confirm = true, ignore_persistent_state = IgnorePersistentState.IsPresent });
        }
        catch (HvlabException error) when (error.Code == "quorum-present")
        {
            Start(nodes); // quorum returned while the request waited
            return;
        }
        Each(nodes, name => WriteNodeWhen(name, row => row.Str("state") is "Up" or "Paused"));
    }
}

public abstract class StopClusterNodeBody : NodeCmdlet
{
    private protected override void Run() => Each(Nodes, name =>
    {
        if (!ShouldProcess(name, "Stop the cluster service"))
            return;
        WatchingMemory(MemoryWatch.OnNode(name), () =>
        {
            Api.Post($"/nodes/{name}/stop");
            Progress($"Stopping {name}", "Moving its groups");
            WriteNodeWhen(name, row => row.Bool("stopped")
                ? row.Str("state") == "Down" && !row.Rows("running_vms").Any()
                : throw Superseded(name, "was started again"));
        });
    });
}
