using System.Diagnostics;
using System.IO;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>The base of the module's cmdlets: error records, waiting, and report files.</summary>
public abstract class ClusterCmdlet : CatalogueCmdlet
{
    private protected const double JoinTimeoutS = 120;

    /// <summary>How long a wait outlasts a change of leader or a loss of quorum.</summary>
    static readonly TimeSpan OutageTimeout = TimeSpan.FromSeconds(60);

    /// <summary>Whether the session's node has the feature. If not, one error record is all that the cmdlet does.</summary>
    bool mayRun;

    protected override void BeginProcessing()
    {
        base.BeginProcessing();
        Try(() =>
        {
            Hvlab.Node.RequireClusteringFeature();
            mayRun = true;
        });
    }

    protected override void CheckCall()
    {
        if (mayRun)
            base.CheckCall();
    }

    protected override HvlabException Translate(HvlabException error)
    {
        Differences.CheckError(Declaration.Name, error);
        return error as ClusterCmdletException ?? new(error);
    }

    protected override void Process()
    {
        if (mayRun)
            ProcessInput();
    }

    private protected abstract void ProcessInput();

    /// <summary>Runs an action for each item. A failure is an error record, and the rest go on.</summary>
    private protected void Each<T>(IEnumerable<T> items, Action<T> action) =>
        ForEach(items, action);

    /// <summary>Runs an action outside ProcessRecord. A failure is an error record.</summary>
    private protected void Attempt(Action action)
    {
        if (mayRun)
            Try(action);
    }

    /// <summary>Polls until `done` accepts a row or the time is up, and returns the last row.</summary>
    private protected JsonNode Poll(Func<JsonNode> request, Func<JsonNode, bool> done, double? timeoutS)
    {
        JsonNode row = null;
        var silence = Stopwatch.StartNew();
        WaitUntil(
            () =>
            {
                try
                {
                    row = request();
                }
                catch (HvlabException error) when (IsOutage(error) && silence.Elapsed < OutageTimeout)
                {
                    return false;
                }
                silence.Restart();
                return done(row);
            },
            timeoutS);
        return row ?? request();
    }

    /// <summary>Waits until new members have joined. Throws if one is down or still joining at the end.</summary>
    private protected void AwaitJoin(Connection connection, string[] nodes)
    {
        JsonNode Missing(JsonNode cluster) => cluster.Rows("nodes").FirstOrDefault(row =>
            row.Str("state") is not ("Up" or "Paused") && nodes.Any(name => Names.Same(name, row.Str("name"))));
        var last = Poll(() => connection.Api.Get($"/cluster"), cluster => Missing(cluster) is null, JoinTimeoutS);
        if (Missing(last) is not { } node)
            return;
        var message = $"{node.Str("name")} was added to the cluster, but is {node.Str("state")} after {JoinTimeoutS} s: see hvlab events.";
        throw new HvlabException("inconclusive", message, ErrorCategory.OperationTimeout, node.Str("name")) { ExitCode = HvlabException.ExitInconclusive };
    }

    /// <summary>Returns the error for a state that the cluster no longer tries to reach.</summary>
    private protected static HvlabException Superseded(string name, string what) =>
        new("superseded", $"{name} {what}: see hvlab events.", ErrorCategory.OperationStopped, name);

    /// <summary>Writes a file at a PowerShell path, and outputs it.</summary>
    private protected void WriteFile(string path, string content)
    {
        try
        {
            var file = new FileInfo(GetUnresolvedProviderPathFromPSPath(path));
            file.Directory.Create();
            File.WriteAllText(file.FullName, content);
            WriteObject(InvokeProvider.Item.Get([file.FullName], true, true), true);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException
            or System.Management.Automation.DriveNotFoundException)
        {
            throw new HvlabException(
                "cannot-write", $"Cannot write {path}: {error.Message}", ErrorCategory.WriteError, path);
        }
    }

    /// <summary>Posts a request, and returns null for the refusal that says it is so already.</summary>
    private protected static JsonNode PostUnless(string code, Api api, FormattableString path, object body = null)
    {
        try
        {
            return api.Post(path, body);
        }
        catch (HvlabException error) when (error.Code == code)
        {
            return null;
        }
    }

    static bool IsOutage(HvlabException error) =>
        error.Code is "no-api" or "no-leader" or "not-leader" or "no-quorum";
}

/// <summary>The body of the cmdlets that the catalogue refuses. They fail before they reach it.</summary>
public abstract class RefusedBody : ClusterCmdlet
{
    private protected override void ProcessInput() { }
}
