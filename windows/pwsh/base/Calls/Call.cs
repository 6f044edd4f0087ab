using System.Diagnostics;
using System.Management.Automation.Language;
using System.Threading;

namespace Hvlab;

/// <summary>One entry of the call log, and the armed faults that fire at it. protocol/client/calls.py reads the log.</summary>
/// <remarks>A call is logged when it begins and updated later, so that one that hangs or is killed shows too.</remarks>
sealed class Call
{
    const int WritesMax = 64;

    /// <summary>It flows to the thread of -AsJob.</summary>
    static readonly AsyncLocal<Call> started = new();

    readonly string id = Guid.NewGuid().ToString("N"), name;
    readonly ScriptPlace place = ScriptPlace.Current;
    readonly long startedAt = Stopwatch.GetTimestamp();
    readonly CallArguments arguments = new();
    readonly List<string> writes = [];
    readonly Dictionary<string, object> boundParameters;
    bool hasFailed;

    /// <summary>The bound parameters of the cmdlet whose work is on the stack, or null.</summary>
    public static Dictionary<string, object> RunningArguments => started.Value?.boundParameters;

    /// <summary>Mask the secrets of the cmdlet whose work is on the stack.</summary>
    public static string Redact(string text) => started.Value?.arguments.Secrets.Redact(text) ?? text;

    public Call(string name, object boundArguments)
    {
        this.name = name;
        boundParameters = boundArguments is Dictionary<string, object> bound ? new(bound) : null;
        Log(new() { ["cmdlet"] = name, ["arguments"] = arguments.Convert(boundArguments) as JsonObject, ["pid"] = Environment.ProcessId });
        if (CallStack.CallersOf(place) is [_, ..] callers) Log(new() { ["callers"] = arguments.Convert(callers) });
    }

    /// <summary>Do the call's work, unless an armed fault prevents it. `work` is told whether its reply will be lost.</summary>
    public void Run(Action<bool> work)
    {
        var fault = Pass("call").Find(reply => reply["code"] != null);
        try
        {
            RunAndLog(() =>
            {
                if (fault == null || fault.Bool("takes_effect")) work(fault != null);
                if (fault != null) throw ErrorOf(fault);
            });
        }
        finally { Pass("return"); }
    }

    /// <summary>Whether the call's work is on the stack.</summary>
    public bool IsRunning { get; private set; }

    void RunAndLog(Action work)
    {
        var outer = started.Value;
        var result = "stopped";
        started.Value = this;
        IsRunning = true;
        try
        {
            work();
            result = "ok";
        }
        catch (Exception error) when (error is HvlabException or not (RuntimeException or FlowControlException)) // those come from downstream
        {
            Fail(error);
            throw;
        }
        finally
        {
            started.Value = outer;
            IsRunning = false;
            Log(new() { ["result"] = hasFailed ? "failed" : result, ["took_s"] = Stopwatch.GetElapsedTime(startedAt).TotalSeconds });
        }
    }

    /// <summary>Do more of the call's work at the end of its pipeline, as Restart-Computer -Wait does.</summary>
    public void Reopen(Action work)
    {
        Log(new() { ["result"] = "running", ["took_s"] = null });
        RunAndLog(work);
    }

    /// <summary>Take the call's secrets out of an error, and log it if it is the first.</summary>
    public void Fail(Exception error)
    {
        var message = arguments.Secrets.Redact(error.Message);
        if (message != error.Message) Internals.SetMessage(error, message);
        if (HvlabException.Find(error) is { } ours)
            ours.MissingNames = ours.MissingNames.Select(arguments.Secrets.Redact).ToArray();
        if (hasFailed) return;
        hasFailed = true;
        Log(new()
        {
            ["error_code"] = HvlabException.Find(error)?.Code ?? error.GetType().Name,
            ["error"] = CallArguments.Shorten(message),
            ["missing_names"] = MissingNamesOf(error),
            ["caught_at"] = CallStack.CatchThatGoesOn(),
        });
    }

    public static JsonArray MissingNamesOf(Exception error)
    {
        var names = HvlabException.MissingNamesOf(error);
        return new(names.Select(name => (JsonNode)CallArguments.Shorten(name)).ToArray());
    }

    public void NoteWrite(string request)
    {
        lock (writes)
        {
            if (writes.Count == WritesMax || writes.Contains(request)) return;
            writes.Add(request);
            Log(new() { ["writes"] = arguments.Convert(writes) });
        }
    }

    /// <summary>Send a request that changes the lab. Outside our cmdlets, as in a property's setter, it is a call of its own.</summary>
    public static JsonNode Write(string request, string body, Func<JsonNode> send)
    {
        if (request.EndsWith("/reserve", StringComparison.Ordinal)) return send(); // VolumeSpace's bookkeeping, which no script asked for
        var command = Internals.RunningCommand();
        if (command is null or HvlabCmdlet || NameOfCaller(command) is not { } name)
        {
            (command == null ? started.Value : (command as HvlabCmdlet)?.Call)?.NoteWrite(request);
            return Changes.Send(request, body, send);
        }
        JsonNode response = null;
        var call = new Call(name, name[0] != '.' ? (command as PSCmdlet)?.MyInvocation.BoundParameters : JsonNode.Parse(body ?? "{}"));
        call.Run(_ =>
        {
            call.NoteWrite(request);
            response = send();
        });
        return response;
    }

    /// <summary>Log what a file cmdlet or a .NET method does to the lab without a request.</summary>
    public static void Note(Dictionary<string, object> arguments)
    {
        if (Internals.RunningCommand() is { } command and not HvlabCmdlet && NameOfCaller(command) is { } name)
            new Call(name, arguments).Run(_ => { });
    }

    /// <summary>Begin a call for the running file cmdlet or .NET method. Null inside one of our cmdlets.</summary>
    public static Call OfFileCommand()
    {
        var command = Internals.RunningCommand();
        if (command is null or HvlabCmdlet || NameOfCaller(command) is not { } name) return null;
        return new Call(name, (name[0] != '.' ? (command as PSCmdlet)?.MyInvocation.BoundParameters : null) ?? []);
    }

    /// <summary>A file cmdlet's name, or else the member in the script's text: the JIT may have inlined that member's stack frame.</summary>
    static string NameOfCaller(object command)
    {
        if (command is Microsoft.PowerShell.Commands.CoreCommandBase fileCmdlet) return fileCmdlet.MyInvocation.MyCommand.Name;
        var statement = Parser.ParseInput(ScriptPlace.RunningStatement()?.Text ?? "", out _, out _);
        var member = statement.Find(
            part => part is InvokeMemberExpressionAst || (part is MemberExpressionAst { Parent: AssignmentStatementAst assignment } && assignment.Left == part),
            searchNestedScriptBlocks: true);
        if (member is MemberExpressionAst access) return "." + (access.Member is StringConstantExpressionAst constant ? constant.Value : "Member");
        return (command as PSCmdlet)?.MyInvocation.MyCommand.Name;
    }

    List<JsonNode> Pass(string point)
    {
        var replies = Breakpoints.Report(point, name, place);
        if (replies.Count > 0) Log(new() { ["fault"] = string.Join(", ", replies.Select(reply => reply.Str("fault"))) });
        return replies;
    }

    static HvlabException ErrorOf(JsonNode fault) =>
        new HvlabException(fault.Str("code"), fault.Str("message"), Enum.Parse<ErrorCategory>(fault.Str("category")))
        {
            IsInjected = true,
        }.WithHResult((uint)fault.Long("hresult"));

    void Log(JsonObject entry)
    {
        entry["id"] = id;
        Journal.Append("calls", entry, place);
    }
}
