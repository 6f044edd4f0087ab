#nullable enable
using System.Management.Automation.Language;
using Hvlab.Check;

namespace Hvlab.Rehearsal;

/// <summary>Answers the questions of windows/rehearsal/inspection.py.</summary>
static class Inspection
{
    /// <summary>Print the script's outline, the files that it loads, and what the stub files define.</summary>
    public static int Run(Shell.Request request, Shell.Report report)
    {
        var content = Stubs.Load(request.Arguments);
        if (content.Problem != null) return report.Refuse("bad-stubs", content.Problem, HvlabException.ExitUsage);
        var stubs = content.Functions.Select(function => new Stub("command", function.Name))
            .Concat(content.Modules.Select(name => new Stub("module", name)));
        var loaded = Follow(request);
        var files = loaded?.Scripts.Skip(1).Select(script => (JsonNode?)script.Extent.File) ?? [];
        var texts = loaded?.Scripts.Skip(1).Select(script => (JsonNode?)ScriptPlace.WholeText(script.Extent)) ?? [];
        Shell.Report.Print(new JsonObject
        {
            ["text"] = request.Text,
            ["files"] = new JsonArray([.. files]),
            ["texts"] = new JsonArray([.. texts]),
            ["stubs"] = ToJson(stubs),
            ["commands"] = loaded == null ? [] : new JsonArray([.. ChangingCommands.In(loaded)]),
            ["uncalled"] = loaded == null ? [] : new JsonArray([.. UncalledFunctions(loaded.Scripts[0])]),
        });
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

    static IEnumerable<JsonNode> UncalledFunctions(ScriptBlockAst script)
    {
        var defined = script.EndBlock?.Statements.OfType<FunctionDefinitionAst>() ?? [];
        var byName = defined.ToLookup(function => function.Name.Split(':')[^1], StringComparer.OrdinalIgnoreCase);
        return byName.Select(functions => functions.Key)
            .Except(script.All<CommandAst>().Select(call => call.GetCommandName()), StringComparer.OrdinalIgnoreCase)
            .OrderByDescending(name => CountChangingCommands(name, byName))
            .Select(name => (JsonNode)name);
    }

    /// <summary>Also counts those in the functions that this one calls.</summary>
    static int CountChangingCommands(string function, ILookup<string, FunctionDefinitionAst> definitions)
    {
        List<string> reached = [function];
        for (var index = 0; index < reached.Count; index++)
        {
            var calls = definitions[reached[index]].SelectMany(definition => definition.All<CommandAst>());
            var names = calls.Select(call => call.GetCommandName()).OfType<string>();
            reached.AddRange(names.Except(reached, StringComparer.OrdinalIgnoreCase).ToList());
        }
        return reached.Count(name => ChangingCommands.NameOf(name) != null);
    }

    /// <summary>Null for a script with a syntax error, which its run reports.</summary>
    static LoadedScripts? Follow(Shell.Request request) =>
        ScriptParser.Parse(request.Text, request.File) is ({ } script, null) ? new(script) : null;

    static JsonArray ToJson(IEnumerable<Stub> stubs) => new([.. stubs.Distinct().Select(stub => stub.ToJson())]);
}
