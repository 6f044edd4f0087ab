using System.Management.Automation.Host;
using System.Threading;

namespace Hvlab;

/// <summary>The base class of hvlab's cmdlets: error records, waiting, progress and confirmation.</summary>
public abstract class HvlabCmdlet : PSCmdlet
{
    const int PollIntervalMs = 100;

    ProgressRecord progress;

    /// <summary>Process one pipeline object. An HvlabException becomes a non-terminating error.</summary>
    protected abstract void Process();

    /// <summary>The log entry of the latest pipeline object.</summary>
    internal Call Call { get; private set; }

    protected override void ProcessRecord()
    {
        Call = new(MyInvocation.MyCommand.Name, MyInvocation.BoundParameters);
        ReportErrors(() => Call.Run(replyIsLost =>
        {
            if (replyIsLost) Internals.DiscardOutput(this, () => Changes.Track(Process));
            else Changes.Track(Process);
        }));
    }

    protected void ForEach<T>(IEnumerable<T> items, Action<T> action)
    {
        foreach (var item in items) Try(() => action(item));
    }

    protected void Try(Action action)
    {
        void Tracked() => Changes.Track(action);
        if (Call is { IsRunning: false }) ReportErrors(() => Call.Reopen(Tracked));
        else ReportErrors(Tracked);
    }

    void ReportErrors(Action action)
    {
        try
        {
            action();
            CompleteProgress();
        }
        catch (HvlabException error)
        {
            Call?.Fail(error);
            CompleteProgress();
            WriteError(ToErrorRecord(error));
        }
    }

    public virtual ErrorRecord ToErrorRecord(HvlabException error) => error.ToErrorRecord();

    /// <summary>Warn that the result differs from Windows', and record that, because a script may silence the warning.</summary>
    protected void WarnOfGap(string message, GapKind kind = GapKind.Ignored)
    {
        if (!Unmodelled.IsWhatIf(this)) Gaps.Record(kind, MyInvocation.MyCommand.Name, message);
        WriteWarning(message);
    }

    /// <summary>Poll until `done` holds. Returns false on timeout.</summary>
    protected bool WaitUntil(Func<bool> done, double? timeoutS = null)
    {
        var clock = ScriptStopwatch.StartNew();
        var report = new WaitReport(MyInvocation.MyCommand.Name);
        while (!done())
        {
            var leftS = timeoutS - clock.Elapsed.TotalSeconds;
            if (leftS <= 0) return false;
            report.StillWaiting(leftS);
            Thread.Sleep(PollIntervalMs);
            if (Stopping) throw new PipelineStoppedException();
        }
        return true;
    }

    protected void Progress(string activity, string status, int percent = -1)
    {
        status = string.IsNullOrWhiteSpace(status) ? "Working" : status;
        percent = Math.Clamp(percent, -1, 100);
        if (progress != null && (progress.Activity, progress.StatusDescription, progress.PercentComplete) == (activity, status, percent)) return;
        WriteProgress(progress = new ProgressRecord(0, activity, status) { PercentComplete = percent });
    }

    void CompleteProgress()
    {
        if (progress == null) return;
        WriteProgress(new ProgressRecord(0, progress.Activity, progress.StatusDescription) { RecordType = ProgressRecordType.Completed });
        progress = null;
    }

    /// <summary>Whether to do something irreversible. A person is asked; a script must pass -Force or -Confirm:$false.</summary>
    protected virtual bool Confirm(string target, string action, bool force)
    {
        if (!ShouldProcess(target, action)) return false;
        if (force || MyInvocation.BoundParameters.ContainsKey("Confirm")) return true;
        return Ask(() => ShouldContinue($"{action}: {target}. Are you sure?", "Confirm"), target, action, "-Force");
    }

    /// <summary>Put a question to the user. If nobody can answer, fail with the argument that answers it.</summary>
    private protected static bool Ask(Func<bool> question, string target, string action, string remedy)
    {
        try
        {
            return question();
        }
        catch (Exception error) when (error is HostException or PSInvalidOperationException or NotImplementedException)
        {
            throw new HvlabException("confirmation-required", $"{action}: {target}: pass {remedy} if that is meant", target: target);
        }
    }
}
