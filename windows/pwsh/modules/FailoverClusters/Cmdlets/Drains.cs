namespace Microsoft.FailoverClusters.PowerShell;

public abstract class SuspendClusterNodeBody : ScopedCmdlet
{
    [ThreadStatic] static int? boundSeconds;

    SwitchParameter wait;
    int? seconds;

    public string[] Name { get; set; }
    public string TargetNode { get; set; }
    public SwitchParameter Drain { get; set; }
    public SwitchParameter ForceDrain { get; set; }

    public SwitchParameter Wait
    {
        get => wait;
        set => (wait, seconds, boundSeconds) = (value, boundSeconds, null);
    }

    public string WaitLimit { get; set; }

    /// <summary>Takes the seconds from `-Wait:30` and from splatting, which a switch would lose.</summary>
    internal sealed class WaitSecondsAttribute : ArgumentTransformationAttribute
    {
        public override object Transform(EngineIntrinsics engine, object value)
        {
            boundSeconds = AsSeconds($"{value}");
            return boundSeconds is null ? value : new SwitchParameter(true);
        }
    }

    protected override void BeginProcessing()
    {
        base.BeginProcessing();
        if (Wait && seconds is null && !Personality.IsStrict)
            TakeSecondsFromArguments();
    }

    private protected override void Run()
    {
        if (WaitLimit is not null)
            throw ClusterCmdletException.Usage($"Unexpected argument '{WaitLimit}': separate node names by commas.");
        if (TargetNode is not null && !Drain && !ForceDrain)
            throw ClusterCmdletException.Usage($"The target node '{TargetNode}' needs -Drain.");
        Each(ClusterNode.PlainNames(Targets<ClusterNode>(Name ?? ["."], "node")), Suspend);
    }

    void Suspend(string name)
    {
        var drain = Drain || ForceDrain;
        if (!ShouldProcess(name, drain ? "Pause and drain the node" : "Pause the node"))
            return;
        var body = new { drain, to = ClusterNode.PlainName(TargetNode), force = ForceDrain.IsPresent };
        JsonNode row = null;
        void Pause()
        {
            var online = ForceDrain ? Differences.OnlineVms(Api, name) : [];
            if (drain && !Wait) Differences.CheckDrainPace(Connection, name);
            var reply = Api.Post($"/nodes/{name}/pause", body);
            var waits = MyInvocation.BoundParameters.ContainsKey(nameof(Wait)) ? Wait.IsPresent : reply.Bool("wait");
            row = drain && waits ? AwaitDrain(name) : Connection.Nodes.Fetch(name);
            if (ForceDrain && waits) Differences.CheckForcedDrain(Api, online);
        }
        if (drain)
            MemoryWatch.Run(Api, MemoryWatch.OfVms(Connection.Nodes.Fetch(name).Strings("vms")), WriteWarning, Pause);
        else
            Pause();
        WriteObject(new ClusterNode(Connection, row.Str("name")));
    }

    JsonNode AwaitDrain(string name)
    {
        var total = 1;
        var last = Poll(
            () => Connection.Nodes.Fetch(name),
            row =>
            {
                var left = row.Strings("vms").Length;
                total = Math.Max(total, left);
                Progress($"Draining {name}", $"{left} of {total} VMs left", 100 * (total - left) / total);
                return row.Str("drain_status") != "InProgress";
            },
            seconds);
        return last.Str("drain_status") switch
        {
            "Failed" => throw new HvlabException("drain-failed", last.Str("drain_reason"), target: name),
            "NotInitiated" => throw new HvlabException(
                "drain-failed", $"{name} was resumed before its drain was complete.", target: name),
            _ => last,
        };
    }

    /// <summary>
    /// PowerShell binds the number in `-Wait 30` to the next free positional parameter. Takes it from
    /// there, and moves the positional arguments after it one place forward.
    /// </summary>
    void TakeSecondsFromArguments()
    {
        var bound = MyInvocation.BoundParameters;
        var positional = (List<string>)bound.GetType().GetProperty("BoundPositionally").GetValue(bound);
        var values = positional.ConvertAll(name => ClusterObject.ToStrings(bound[name]));
        var at = values.FindLastIndex(value => value is [var text] && AsSeconds(text) is not null);
        if (at < 0)
            return;
        seconds = AsSeconds(values[at][0]);
        values.RemoveAt(at);
        foreach (var (name, value) in positional.Zip([.. values, null]))
        {
            if (name == nameof(Name))
                Name = value;
            else if (name == nameof(TargetNode))
                TargetNode = value?[0];
            else
                WaitLimit = value?[0];
        }
    }

    static int? AsSeconds(string text) => int.TryParse(text, out var number) && number >= 0 ? number : null;
}

public abstract class ResumeClusterNodeBody : NodeCmdlet
{
    public ResumeClusterNodeFailbackType Failback { get; set; }

    private protected override void Run() => Each(Nodes, name =>
    {
        if (!ShouldProcess(name, "Resume the node"))
            return;
        Api.Post($"/nodes/{name}/resume", new { failback = $"{Failback}" });
        WriteNodeWhen(name, row => row.Bool("paused") ? throw Superseded(name, "was paused again") : true);
    });
}
