using System.Threading;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>How a long operation waits and reports, either in a cmdlet or in a job.</summary>
sealed record Operation(Action<Func<bool>> Wait, Action<string, int> Progress, Action<string> Warn)
{
    /// <summary>Warn that the result differs from Windows', and record that, because a script may silence the warning.</summary>
    public void WarnOfGap(string name, string message, GapKind kind = GapKind.Ignored)
    {
        Gaps.Record(kind, name, message);
        Warn(message);
    }

    /// <summary>Poll until `isOver` holds. If the user stops the command, post `cancel` first.</summary>
    public JsonNode Follow(Api api, Func<JsonNode> read, Func<JsonNode, bool> isOver, FormattableString cancel)
    {
        JsonNode row = null;
        try
        {
            Wait(() => isOver(row = read()));
            return row;
        }
        catch (PipelineStoppedException)
        {
            try { api.Post(cancel); }
            catch (HvlabException) { } // it has ended, or is past the point where it can be cancelled
            throw;
        }
    }

    /// <summary>Show how much of a storage move, export or import has been copied.</summary>
    public void ShowCopied(JsonNode row) =>
        Progress("Copying", row.Long("total_bytes") == 0 ? -1 : (int)(100 * row.Long("copied_bytes") / row.Long("total_bytes")));

    /// <summary>Throw if a VM's record of its latest storage move or transfer is of a later one.</summary>
    public static void RequireLatest(long latest, long number, string subject)
    {
        if (latest == number) return;
        throw new HvlabException("inconclusive", $"{subject} has ended, but a later one replaced its record: see hvlab events")
        {
            ExitCode = HvlabException.ExitInconclusive,
        };
    }

    /// <summary>Throw unless a migration, storage move, export or import has completed.</summary>
    public static void RequireCompleted(JsonNode row, string code, string subject, object target)
    {
        if (row.Str("memory_lost") is { Length: > 0 } cause)
            throw new HvlabException("memory-lost", $"{subject} lost the guest's memory: {cause}", ErrorCategory.OperationStopped, target);
        if (row.Str("outcome") == "completed") return;
        var error = new HvlabException(code, $"{subject} {row.Str("outcome")}: {row.Str("reason")}", ErrorCategory.OperationStopped, target);
        throw row.Str("hresult") is { } hresult ? error.WithHResult(Convert.ToUInt32(hresult, 16)) : error;
    }
}

/// <summary>The job of -AsJob. It runs in a thread of this process.</summary>
public sealed class VmJob : Job
{
    const int PollIntervalMs = 100;

    readonly Thread thread;
    readonly Func<HvlabException, ErrorRecord> toErrorRecord;
    volatile bool isStopping;

    internal VmJob(string command, string activity, Func<Operation, object> work, bool isOutput, Func<HvlabException, ErrorRecord> toErrorRecord)
        : base(command)
    {
        this.toErrorRecord = toErrorRecord;
        PSJobTypeName = nameof(VmJob);
        var operation = new Operation(Wait,
            (status, percent) => Progress.Add(new ProgressRecord(0, activity, status) { PercentComplete = percent }),
            message => Warning.Add(new WarningRecord(message)));
        SetJobState(JobState.Running);
        thread = new(() => SetJobState(Run(() => work(operation), isOutput))) { IsBackground = true };
        thread.Start();
    }

    JobState Run(Func<object> work, bool isOutput)
    {
        try
        {
            object result = null;
            Changes.Track(() => result = work());
            if (isOutput) Output.Add(PSObject.AsPSObject(result));
            return JobState.Completed;
        }
        catch (PipelineStoppedException)
        {
            return JobState.Stopped;
        }
        catch (Exception error) // an exception that left the thread would end the process
        {
            Error.Add(error is HvlabException ours ? toErrorRecord(ours) : new ErrorRecord(error, "internal", ErrorCategory.NotSpecified, null));
            return JobState.Failed;
        }
    }

    void Wait(Func<bool> done)
    {
        while (!done())
        {
            Thread.Sleep(PollIntervalMs);
            if (isStopping) throw new PipelineStoppedException();
        }
    }

    public override string StatusMessage => "";
    public override string Location => "localhost";
    public override bool HasMoreData => Output.Count + Error.Count + Warning.Count > 0;

    public override void StopJob()
    {
        isStopping = true;
        thread.Join();
    }
}
