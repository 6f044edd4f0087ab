using System.Management.Automation.Language;
using System.Runtime.Loader;

namespace Hvlab.Shell;

/// <summary>`hvlab shell` without a prompt. It takes the place of pwsh's console host, for hvlab's exit codes and --json.</summary>
static class Program
{
    /// <summary>Compile on a second thread the methods that the previous run needed, as the console host does.</summary>
    public static void CompileAhead()
    {
        AssemblyLoadContext.Default.SetProfileOptimizationRoot(System.IO.Path.GetDirectoryName(typeof(Program).Assembly.Location));
        AssemblyLoadContext.Default.StartProfileOptimization("startup.profile");
        // That thread cannot find a module's assembly by name, and most scripts need this one.
        new System.Threading.Thread(() => Modules.Preload("FailoverClusters")) { IsBackground = true }.Start();
    }

    /// <summary>Whether this process has our host, and not that of pwsh.</summary>
    public static bool IsHost { get; private set; }

    public static int Run(Request request)
    {
        IsHost = true;
        var report = new Report(request.AsJson);
        if (request.AsJson) Environment.SetEnvironmentVariable("HVLAB_JSON", "1");
        Gaps.BeginRun();
        if (request.Mode == "check") return RunCheck(report, request);
        // The parser is slow to start, and so is the runspace.
        var syntaxError = System.Threading.Tasks.Task.Run(() => SyntaxError(request.Text, request.File));
        using var runner = new Runner(report, entersSessions: request.Mode == "stdin") { IgnoresLastError = request.Mode == "unattended" };
        return request.Mode switch
        {
            "script" or "unattended" => RunScript(runner, report, request, syntaxError.Result),
            "inspect" => Rehearsal.Inspection.Run(request, report),
            "find-missing" => Rehearsal.Inspection.FindMissing(request),
            "stdin" => RunInput(runner, report),
            _ => Serve(runner, report),
        };
    }

    static int RunCheck(Report report, Request request)
    {
        using var runner = new Runner(report, entersSessions: false);
        var (script, problem) = Check.ScriptParser.Parse(request.Text, request.File);
        if (problem != null) return report.Refuse("bad-script", problem, HvlabException.ExitUsage);
        return Check.CheckCommand.Run(script, request.AsJson);
    }

    static int RunScript(Runner runner, Report report, Request request, ParseError error)
    {
        if (error != null) return report.Refuse("bad-script", error.Describe(), HvlabException.ExitUsage);
        var code = request.File == null ? runner.RunText(request.Text) : runner.RunFile(request.File, request.Text, request.Arguments);
        if (ScriptClock.IsShared && !runner.Interrupted)
        {
            if (code != 0) Journal.Append("failures", new() { ["pid"] = Environment.ProcessId, ["exit_code"] = code });
            runner.WaitForJobs();
        }
        if (runner.Interrupted) return report.Refuse("interrupted", "interrupted before completion", HvlabException.ExitFailed);
        return report.Finish(code);
    }

    /// <summary>Run each statement once it is complete.</summary>
    static int RunInput(Runner runner, Report report)
    {
        var (pending, code) = ("", 0);
        for (var more = true; more && !runner.Exited;)
        {
            string line;
            try { line = StandardInput.ReadLine(); }
            catch (HvlabException unreadable) { return report.Refuse(unreadable.Code, unreadable.Message, unreadable.ExitCode); }
            more = line != null;
            pending += line + "\n";
            var error = SyntaxError(pending, null);
            if (more && error is { IncompleteInput: true }) continue;
            if (error != null)
            {
                report.Error(new ErrorRecord(new ParseException(error.Describe()), "bad-script", ErrorCategory.ParserError, null));
                code = HvlabException.ExitUsage;
            }
            else if (!string.IsNullOrWhiteSpace(pending)) code = runner.RunText(pending);
            if (runner.Interrupted) return report.Refuse("interrupted", "interrupted before completion", HvlabException.ExitFailed);
            pending = "";
        }
        return report.Finish(code);
    }

    static int Serve(Runner runner, Report report)
    {
        while (StandardInput.ReadLine() is { } line)
        {
            ScriptWatch.Reset();
            report.Finish(runner.RunText((string)JsonNode.Parse(line), childScope: true), printsExitCode: true);
        }
        return 0;
    }

    static ParseError SyntaxError(string text, string file)
    {
        Parser.ParseInput(text, file, out _, out var errors);
        return Syntax.FirstError(errors);
    }
}
