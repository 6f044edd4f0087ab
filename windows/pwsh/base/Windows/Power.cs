using System.Threading.Tasks;

namespace Hvlab.Windows;

/// <summary>What Restart-Computer and Stop-Computer share. `hvlab power` does the work, on the lab's machine.</summary>
public abstract class PowerCommand : HvlabCmdlet
{
    /// <summary>How long the session's own node stays up, so that a remote caller gets its reply.</summary>
    const int OwnNodeDelayS = 2;

    [Parameter(Position = 0, ValueFromPipeline = true, ValueFromPipelineByPropertyName = true)]
    [Alias("CN", "__SERVER", "Server", "IPAddress")]
    [ValidateNotNullOrEmpty]
    public string[] ComputerName { get; set; } = ["localhost"];

    [Parameter(Position = 1)]
    [Credential]
    public PSCredential Credential { get; set; }

    [Parameter]
    [Alias("f")]
    public SwitchParameter Force { get; set; }

    [Parameter]
    public string WsmanAuthentication { get; set; }

    [Parameter]
    [ValidateSet("DCOM", "WSMan")]
    public string Protocol { get; set; }

    private protected static bool IsSessionOn(string node) =>
        Environment.GetEnvironmentVariable("HVLAB_SESSION") == "remote" && Names.Same(node, Node.Current);

    /// <summary>Begin the operation. The task has the last reply. Returns null if the user declined.</summary>
    protected Task<JsonNode> Begin(string operation, string node, string description, bool isAwaited, params string[] options)
    {
        Node.RequireReachable(node);
        if (!ShouldProcess(node, description)) return null;
        Call.NoteWrite($"POWER /nodes/{node}/{operation}");
        var isOwn = IsSessionOn(node);
        var program = HvlabProgram.Start(["power", operation, .. options, "--detach", "--json", "--report-vacated",
            $"--delay={(isOwn ? OwnNodeDelayS : 0)}", $"--api={Api.Url}", "--", node]);
        HvlabProgram.ReadReply(program);
        var vacated = Task.Run(() => HvlabProgram.ReadReply(program));
        if (!isAwaited) PowerWarnings.WriteLater(this, node, vacated);
        return Task.Run(async () =>
        {
            using (program)
            {
                await vacated;
                return HvlabProgram.ReadReply(program);
            }
        });
    }
}

[Cmdlet(VerbsLifecycle.Restart, "Computer", SupportsShouldProcess = true)]
public sealed class RestartComputerCommand : PowerCommand
{
    readonly List<(string Node, Task<JsonNode> Restart)> restarts = [];

    [Parameter]
    public SwitchParameter Wait { get; set; }

    [Parameter]
    [Alias("TimeoutSec")]
    [ValidateRange(-1, int.MaxValue)]
    public int Timeout { get; set; } = -1;

    [Parameter]
    [ValidateSet("Wmi", "WinRM", "PowerShell")]
    public string For { get; set; }

    [Parameter]
    public short Delay { get; set; }

    protected override void BeginProcessing()
    {
        string[] ofWait = [nameof(Timeout), nameof(For), nameof(Delay)];
        if (Wait || Array.Find(ofWait, MyInvocation.BoundParameters.ContainsKey) is not { } given) return;
        var error = new HvlabException("RestartComputerInvalidParameter", $"-{given} is valid only with -Wait: add -Wait");
        try { Personality.Refuse($"Restart-Computer -{given}", error); }
        catch (HvlabException) { ThrowTerminatingError(ToErrorRecord(error)); }
    }

    /// <summary>Outside a remote session, a script that names a node may be meant for a management machine.</summary>
    static bool IsOwnComputer(string name, string node) => name == "." || Names.Same(name, "localhost") || IsSessionOn(node);

    protected override void Process() => ForEach(ComputerName, name =>
    {
        var node = Node.Resolve(name);
        if (Wait && IsOwnComputer(name, node))
        {
            var message = $"a script cannot wait for the restart of its own computer {node}: leave out -Wait";
            Personality.Refuse("Restart-Computer -Wait", new HvlabException("CannotWaitLocalComputer", message, target: node));
        }
        // On Windows, -Wait knows nothing of the cluster, and returns once the computer answers.
        string[] options = Wait && Personality.IsStrict ? ["--late-service"] : [];
        if (Begin("restart", node, "Restart the emulated node", isAwaited: Wait, options) is { } restart && Wait)
            restarts.Add((node, restart));
    });

    protected override void EndProcessing() => ForEach(restarts, one =>
    {
        Progress($"Restarting computer {one.Node}", "Waiting for it to start");
        if (!WaitUntil(() => one.Restart.IsCompleted, Timeout < 0 ? null : Timeout))
            throw new HvlabException("RestartComputerTimeout", $"{one.Node} did not restart within {Timeout} s; the restart goes on",
                ErrorCategory.OperationTimeout, one.Node);
        PowerWarnings.Write(this, one.Restart.GetAwaiter().GetResult());
    });
}

[Cmdlet(VerbsLifecycle.Stop, "Computer", SupportsShouldProcess = true)]
public sealed class StopComputerCommand : PowerCommand
{
    protected override void Process() =>
        ForEach(ComputerName, name => Begin("off", Node.Resolve(name), "Shut down the emulated node", isAwaited: false));
}
