using System.Management.Automation.Language;
using System.Management.Automation.Runspaces;
using System.Text.RegularExpressions;

namespace Hvlab.Shell;

/// <summary>Runs scripts in one runspace and returns their exit codes.</summary>
sealed class Runner : IDisposable
{
    readonly Report report;
    readonly ScriptHost host;
    volatile PowerShell running;

    /// <param name="entersSessions">Whether input comes line by line, so that Enter-PSSession can redirect later lines.</param>
    public Runner(Report report, bool entersSessions)
    {
        this.report = report;
        host = new ScriptHost(report);
        Windows.EnterPSSessionCommand.SwitchesInProcess = !entersSessions;
        host.Local = RunspaceFactory.CreateRunspace(host, InitialSessionState.CreateDefault2());
        host.Local.ThreadOptions = PSThreadOptions.ReuseThread;
        host.Local.Open();
        Runspace.DefaultRunspace = host.Local;
        if (!host.UI.SupportsVirtualTerminal) PSStyle.Instance.OutputRendering = OutputRendering.PlainText;
        Console.CancelKeyPress += (_, press) =>
        {
            // A second Ctrl-C, or one between statements, ends the process.
            press.Cancel = !Interrupted && running != null;
            Interrupted = true;
            running?.BeginStop(null, null);
        };
    }

    /// <summary>Whether the last script ended the shell with `exit`.</summary>
    public bool Exited => host.ExitCode != null;

    /// <summary>Whether only `exit` and a terminating error set the exit code, as with powershell.exe -File.</summary>
    public bool IgnoresLastError { get; init; }

    public bool Interrupted { get; private set; }

    public int RunText(string text, bool childScope = false)
    {
        ScriptWatch.See(Parser.ParseInput(text, out _, out _)); // it may have no command
        if (!host.IsRunspacePushed) return Run(PowerShell.Create(host.Local).AddScript(text, childScope), text);
        return RunRemotely(text);
    }

    /// <summary>Run a script in the global scope, with its arguments as pwsh -File takes them.</summary>
    public int RunFile(string path, string text, string[] arguments)
    {
        // By name, because a CommandInfo would be bound as an advanced script, without $args.
        var lookups = host.Local.SessionStateProxy.InvokeCommand;
        var script = Internals.MainScript(host.Local, path, ClockCommands.Redirect(text));
        var others = lookups.PreCommandLookupAction;
        lookups.PreCommandLookupAction = (_, lookup) =>
        {
            if (lookup.CommandName == path) (lookup.Command, lookup.StopSearch, lookups.PreCommandLookupAction) = (script, true, others);
        };
        var command = new Command(path, isScript: false, useLocalScope: false);
        var shell = PowerShell.Create(host.Local);
        shell.Commands.AddCommand(command);
        foreach (var argument in arguments)
        {
            var named = Regex.Match(argument, @"^([-–—―][^\W\d][\w-]*)(?::(.+))?$", RegexOptions.Singleline);
            if (!named.Success) command.Parameters.Add(null, argument);
            else if (!named.Groups[2].Success) command.Parameters.Add(new CommandParameter(named.Groups[1].Value));
            else command.Parameters.Add(named.Groups[1].Value, AsSwitchValue(named.Groups[2].Value));
        }
        return Run(shell, text);
    }

    /// <summary>Wait for the programs and jobs that a script has left running, and print their output as it comes.</summary>
    public void WaitForJobs()
    {
        Rehearsal.ChildPrograms.Wait(report);
        Job[] jobs = [.. Internals.JobsOf(host.Local).Where(job => job.JobStateInfo.State is JobState.NotStarted or JobState.Running)];
        if (jobs.Length == 0) return;
        report.Note($"(the script has ended, and hvlab waits for its jobs: {string.Join(", ", jobs.Select(job => job.Name))})");
        var receive = new CmdletInfo("Receive-Job", typeof(Microsoft.PowerShell.Commands.ReceiveJobCommand));
        Run(PowerShell.Create(host.Local).AddCommand(receive).AddParameter("Job", jobs).AddParameter("Wait").AddParameter("ErrorAction", "Continue"), "");
    }

    static object AsSwitchValue(string text) => bool.TryParse(text.TrimStart('$'), out var value) ? value : text;

    int RunRemotely(string text)
    {
        var session = host.Runspace;
        var code = Run(PowerShell.Create(session).AddScript(text), text);
        if (host.ExitCode != null || session.RunspaceStateInfo.State != RunspaceState.Opened) host.PopRunspace();
        host.ExitCode = null; // `exit` ends only the session
        return code;
    }

    int Run(PowerShell shell, string text)
    {
        using var disposed = shell;
        var isLocal = shell.Runspace == host.Local;
        ErrorRecord lastError = null;
        host.ExitCode = null;
        Unmodelled.Reset();
        shell.Streams.Error.DataAdded += (_, _) =>
        {
            foreach (var error in shell.Streams.Error.ReadAll()) report.Error(lastError = error);
        };
        if (!report.AsJson) _ = isLocal ? shell.AddCommand(new CmdletInfo("Out-Screen", typeof(OutScreenCommand))) : shell.AddCommand("Out-Default");
        else if (isLocal) shell.AddCommand(new CmdletInfo("Out-Json", typeof(OutJsonCommand))).AddParameter("Output", report.Output);
        try
        {
            running = shell;
            // Only a pipeline that is added to the history leaves $? as its last statement set it.
            foreach (var value in shell.Invoke(null, new PSInvocationSettings { AddToHistory = true })) report.Output.Add(JsonOutput.Convert(value));
        }
        catch (RuntimeException error)
        {
            report.Error(lastError = (error as RemoteException)?.ErrorRecord ?? error.ErrorRecord);
            return host.ExitCode ?? ExitCodeOf(error) ?? ExitCodeOf(lastError.Exception) ?? HvlabException.ExitFailed;
        }
        catch (InvalidRunspaceStateException error)
        {
            report.Error(new ErrorRecord(error, "session-broken", ErrorCategory.ConnectionError, null));
            return HvlabException.ExitFailed;
        }
        finally
        {
            running = null;
            Windows.VolumeSpace.Settle();
            report.ClearProgress();
        }
        if (host.ExitCode is { } code) return code;
        if (IgnoresLastError) return 0;
        var succeeded = isLocal ? (bool)host.Local.SessionStateProxy.GetVariable("?") || !IsLastStatementAtFault(text, lastError) : lastError == null;
        return succeeded ? 0 : ExitCodeOf(lastError?.Exception) ?? HvlabException.ExitFailed;
    }

    /// <summary>Whether a false $? is the last statement's. An `if` or a `try` may leave it as an earlier or a caught error set it.</summary>
    static bool IsLastStatementAtFault(string text, ErrorRecord reported)
    {
        var last = Parser.ParseInput(text, out _, out _).EndBlock?.Statements.LastOrDefault();
        if (last is null or PipelineBaseAst) return true;
        if (reported == null) return false;
        var start = (last.Extent.StartLineNumber, last.Extent.StartColumnNumber);
        var frames = reported.ScriptStackTrace?.Split('\n') ?? [];
        if (frames.Length > 1 && int.TryParse(frames[^1].Split(' ')[^1], out var callLine)) return callLine >= start.StartLineNumber;
        return reported.InvocationInfo is not { ScriptLineNumber: > 0 } place || (place.ScriptLineNumber, place.OffsetInLine).CompareTo(start) >= 0;
    }

    static int? ExitCodeOf(Exception error) => HvlabException.Find(error)?.ExitCode;

    /// <summary>Close the runspace, which ends its jobs and remote sessions.</summary>
    public void Dispose() => host.Local.Dispose();
}
