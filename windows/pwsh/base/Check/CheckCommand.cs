using System.Management.Automation.Language;

namespace Hvlab.Check;

/// <summary>`hvlab shell --check`: prints the gaps in a script's text.</summary>
static class CheckCommand
{
    const string Limits = "Only a run shows what depends on values, on the lab's release, or on objects whose type the text does not give.";

    public static int Run(ScriptBlockAst script, bool asJson)
    {
        var installed = new InstalledCommands();
        var loaded = new LoadedScripts(script);
        var checks = loaded.Scripts.ConvertAll(file => new ScriptCheck(file, loaded, installed));
        var gaps = checks.SelectMany(check => check.Gaps().Where(gap => gap != null).Distinct().OrderBy(gap => gap.Place.Line)).ToList();
        if (asJson)
        {
            var commands = checks.SelectMany(check => check.Commands()).Select(call => ToJson(call.Name, call.Extent, script));
            Shell.Report.Print(new JsonObject
            {
                ["gaps"] = new JsonArray([.. gaps.Select(gap => gap.ToJson())]),
                ["commands"] = new JsonArray([.. commands]),
            });
        }
        else
        {
            foreach (var gap in gaps) Console.Out.WriteLine(gap);
            Console.Out.WriteLine(gaps.Count == 0 ? $"The text shows no gap. {Limits}" : Limits);
        }
        if (gaps.Exists(gap => !gap.IsOurs)) return HvlabException.ExitFailed;
        return gaps.Count > 0 ? HvlabException.ExitInconclusive : 0;
    }

    static JsonObject ToJson(string command, IScriptExtent call, ScriptBlockAst script)
    {
        var entry = new JsonObject { ["name"] = command, ["line"] = call.StartLineNumber };
        if (call.File != script.Extent.File) entry["script"] = call.File;
        return entry;
    }
}
