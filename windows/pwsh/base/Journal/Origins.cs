using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>Traces code in a remote session, a job or a nested powershell.exe back to the script that sent it.</summary>
/// <remarks>
/// Such code arrives as bare text. So the sender first writes to the journal where it is, and where its script blocks
/// begin. A block is known by a hash, because its text may hold a secret.
/// </remarks>
static class Origins
{
    const string Stream = "origins", Variable = "HVLAB_ORIGIN";

    static readonly object gate = new();
    static readonly Dictionary<string, ScriptPlace> blockStarts = [];

    /// <summary>The parent's process id, and the offset of its entry for the command that started this process.</summary>
    static readonly string[] parent = Environment.GetEnvironmentVariable(Variable)?.Split(':');

    static long offset = parent is [_, var start] && long.TryParse(start, out var parsed) ? parsed : 0;
    static ScriptPlace sender;
    static JsonObject commandLines;
    static bool servesSession;
    static CommandAst lastAnnounced;

    public static bool HasSender => parent != null;

    /// <summary>Call this before a command that may run code in another process or runspace.</summary>
    public static void Announce(string command, CommandAst call, Ast script)
    {
        lock (gate)
        {
            if (call != null && call == lastAnnounced) return;
            lastAnnounced = call;
            var literals = call?.CommandElements.OfType<ScriptBlockExpressionAst>().Select(literal => literal.ScriptBlock).ToList() ?? [];
            var blocks = new JsonObject();
            foreach (var block in literals.Count > 0 ? literals : script.All<ScriptBlockAst>().Where(block => block.Parent != null))
            {
                if (block.Extent.Text is not ['{', .. var text, '}']) continue;
                var place = ScriptPlace.Of(block.Extent);
                place = blockStarts[Hash(text)] = place with { Line = place.Line + LeadingLines(text) };
                blocks[Hash(text)] = place.Line;
            }
            // PowerShell sends a block of one simple pipeline as commands, without any text.
            var origin = literals is [{ EndBlock.Statements: [var only] }] ? ScriptPlace.Of(only.Extent) : ScriptPlace.Current;
            Environment.SetEnvironmentVariable(Variable, $"{Environment.ProcessId}:{Journal.Length(Stream)}");
            Journal.Append(Stream, new JsonObject { ["pid"] = Environment.ProcessId, ["command"] = command, ["blocks"] = blocks, ["lines"] = LinesOfCommands(literals) }, origin);
        }
    }

    /// <summary>A block of several simple pipelines has no text either. A command that it has only once is known by its name.</summary>
    static JsonObject LinesOfCommands(List<ScriptBlockAst> blocks) => new(blocks.SelectMany(block => block.All<CommandAst>())
        .GroupBy(call => call.GetCommandName()?.ToLowerInvariant() ?? "")
        .Where(calls => calls.Count() == 1)
        .Select(calls => KeyValuePair.Create(Hash(calls.Key), (JsonNode)ScriptPlace.Of(calls.First().Extent).Line)));

    static ScriptPlace PlaceOfRunningCommand() =>
        Internals.RunningCommand() is PSCmdlet { MyInvocation.InvocationName: { Length: > 0 } name } && commandLines?[Hash(name.ToLowerInvariant())] is { } line
            ? sender with { Line = (int)line }
            : null;

    /// <summary>Where code without a file was written, or else the line that sent it. Null if no script sent it.</summary>
    public static ScriptPlace Find(IScriptExtent extent)
    {
        lock (gate)
        {
            if (HasSender && (sender == null || servesSession)) ReadParent();
            if (extent == null) return PlaceOfRunningCommand() ?? sender;
            var text = ScriptPlace.WholeText(extent);
            return blockStarts.Count > 0 && blockStarts.TryGetValue(Hash(text), out var start)
                ? start with { Line = start.Line + extent.StartLineNumber - 1 - LeadingLines(text) }
                : sender;
        }
    }

    static void ReadParent()
    {
        foreach (var entry in Journal.Read(Stream, ref offset).Where(entry => entry.Str("pid") == parent[0]))
        {
            if (sender == null) servesSession = entry.Str("command") == "New-PSSession";
            else if (!servesSession || entry.Str("command") != "Invoke-Command") continue;
            sender = new(entry.Str("script"), (int)entry.Long("line"));
            commandLines = entry["lines"] as JsonObject;
            foreach (var (hash, line) in entry["blocks"].AsObject()) blockStarts[hash] = sender with { Line = (int)line };
        }
    }

    static string Hash(string text) => Names.StableId(text.Trim()).ToString("N");

    static int LeadingLines(string text) => text.TakeWhile(char.IsWhiteSpace).Count(character => character == '\n');
}
