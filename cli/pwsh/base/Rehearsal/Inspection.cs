#nullable enable
using Hvlab.Check;

namespace Hvlab.Rehearsal;

/// <summary>Answers the questions of lab/rehearsal/inspection.py.</summary>
static class Inspection
{
    /// <summary>Print the files that the script loads, and what the stub files in its arguments define.</summary>
    public static int Run(Shell.Request request, Shell.Report report)
    {
        var content = Stubs.Load(request.Arguments);
        if (content.Problem != null) return report.Refuse("bad-stubs", content.Problem, HvlabException.ExitUsage);
        var stubs = content.Functions.Select(function => new Stub("command", function.Name))
            .Concat(content.Modules.Select(name => new Stub("module", name)));
        var files = Follow(request)?.Scripts.Skip(1).Select(script => (JsonNode?)script.Extent.File) ?? [];
        Shell.Report.Print(new JsonObject { ["files"] = new JsonArray([.. files]), ["stubs"] = ToJson(stubs) });
        return 0;
    }

    /// <summary>Print the commands and modules that the script's text uses and hvlab lacks.</summary>
    public static int FindMissing(Shell.Request request)
    {
        var installed = new InstalledCommands();
        var loaded = Follow(request);
        var gaps = loaded?.Scripts.SelectMany(script => new ScriptCheck(script, loaded, installed).Gaps()) ?? [];
        Shell.Report.Print(new JsonObject { ["stubs"] = ToJson(gaps.Select(gap => gap?.Stub).OfType<Stub>()) });
        return 0;
    }

    /// <summary>Null for a script with a syntax error, which its run reports.</summary>
    static LoadedScripts? Follow(Shell.Request request) =>
        ScriptParser.Parse(request.Text, request.File) is ({ } script, null) ? new(script) : null;

    static JsonArray ToJson(IEnumerable<Stub> stubs) => new([.. stubs.Distinct().Select(stub => stub.ToJson())]);
}
