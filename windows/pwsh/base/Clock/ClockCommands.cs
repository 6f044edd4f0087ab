using System.Management.Automation.Language;
using System.Text.RegularExpressions;

namespace Hvlab;

/// <summary>Puts the ways in which scripts wait and read the time on the script's clock. Outside a rehearsal it changes nothing.</summary>
static class ClockCommands
{
    /// <summary>The cmdlets with parameters that default to the present, and the condition under which they do.</summary>
    static readonly Dictionary<string, (string Parameters, string Condition)> Defaults = new()
    {
        ["Get-Date"] = ("Date", "-not $given.ContainsKey('UnixTimeSeconds')"),
        ["New-TimeSpan"] = ("Start End", "$PSCmdlet.ParameterSetName -eq 'Date'"),
    };

    public static void Install(SessionState session)
    {
        if (!ScriptClock.IsShared) return;
        var sleep = new CmdletInfo("Start-Sleep", typeof(StartSleepCommand));
        Dictionary<string, ScriptBlock> proxies = [];
        session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            var command = lookup.Command; // resolving an alias would search the PATH at each call
            if (command is CmdletInfo { Name: "Start-Sleep" } or AliasInfo { Definition: "Start-Sleep" }) lookup.Command = sleep;
            else if (command is CmdletInfo cmdlet && Defaults.ContainsKey(cmdlet.Name))
                lookup.CommandScriptBlock = proxies[cmdlet.Name] = proxies.GetValueOrDefault(cmdlet.Name) ?? Proxy(cmdlet);
        };
    }

    /// <summary>The cmdlets are sealed, so a function passes them the present.</summary>
    static ScriptBlock Proxy(CmdletInfo cmdlet)
    {
        var (parameters, condition) = Defaults[cmdlet.Name];
        var metadata = new CommandMetadata(cmdlet);
        return ScriptBlock.Create($$"""
            {{ProxyCommand.GetCmdletBindingAttribute(metadata)}}
            param({{Rehearsal.ConvertLikeAttribute.ParamBlockOf(cmdlet)}})
            process {
                $given = @{} + $PSBoundParameters
                $now = [Hvlab.ScriptClock]::Now
                if ({{condition}}) {
                    foreach ($name in -split '{{parameters}}') { if (-not $given.ContainsKey($name)) { $given[$name] = $now } }
                }
                & ([Management.Automation.CmdletInfo]::new('{{cmdlet.Name}}', [{{cmdlet.ImplementingType.FullName}}])) @given
            }
            """);
    }

    /// <summary>Replace [datetime]::Now and UtcNow in a script's text: PowerShell compiles them without asking any table that we could change.</summary>
    public static string Redirect(string text)
    {
        if (!ScriptClock.IsShared) return text;
        var types = Parser.ParseInput(text, out _, out _).FindAll(ReadsTime, searchNestedScriptBlocks: true)
            .Select(member => ((MemberExpressionAst)member).Expression.Extent);
        foreach (var type in types.OrderByDescending(extent => extent.StartOffset))
            text = $"{text[..type.StartOffset]}[Hvlab.ScriptClock]{text[type.EndOffset..]}";
        return text;
    }

    static bool ReadsTime(Ast node) =>
        node is MemberExpressionAst && Regex.IsMatch(node.Extent.Text, @"^\[(System\.)?DateTime\]::(Utc)?Now$", RegexOptions.IgnoreCase);
}

[Cmdlet(VerbsLifecycle.Start, "Sleep", DefaultParameterSetName = nameof(Seconds))]
public sealed class StartSleepCommand : PSCmdlet
{
    /// <summary>A time-out on one of these clocks would never come if the sleeps were skipped.</summary>
    static readonly Regex RealClock = new(@"DateTime(Offset)?\]::(Utc)?Now|::TickCount|\[Stopwatch\]", RegexOptions.IgnoreCase);
    static readonly System.Collections.Concurrent.ConcurrentDictionary<string, bool> readsRealClockByScript = [];

    [Parameter(Position = 0, Mandatory = true, ParameterSetName = nameof(Seconds), ValueFromPipeline = true, ValueFromPipelineByPropertyName = true)]
    [ValidateRange(0.0, int.MaxValue / 1000.0)]
    public double Seconds { get; set; }

    [Parameter(Mandatory = true, ParameterSetName = nameof(Milliseconds), ValueFromPipelineByPropertyName = true)]
    [ValidateRange(0, int.MaxValue), Alias("ms")]
    public int Milliseconds { get; set; }

    [Parameter(Position = 0, Mandatory = true, ParameterSetName = nameof(Duration), ValueFromPipeline = true, ValueFromPipelineByPropertyName = true)]
    [Alias("ts")]
    public TimeSpan Duration { get; set; }

    protected override void ProcessRecord()
    {
        var readsRealClock = readsRealClockByScript.GetOrAdd(ScriptPlace.RunningStatement()?.StartScriptPosition.GetFullScript() ?? "", ReadsRealClock);
        ScriptClock.Sleep(
            Seconds + Milliseconds / 1000.0 + Duration.TotalSeconds,
            // A job needs real time even while the cluster is at rest.
            maySkip: () => !readsRealClock && !JobRepository.Jobs.Exists(job => job.JobStateInfo.State is JobState.NotStarted or JobState.Running),
            isStopping: () => Stopping);
    }

    static bool ReadsRealClock(string script) => Parser.ParseInput(script, out _, out _)
        .Find(node => node is MemberExpressionAst { Static: true } && RealClock.IsMatch(node.Extent.Text), searchNestedScriptBlocks: true) != null;
}
