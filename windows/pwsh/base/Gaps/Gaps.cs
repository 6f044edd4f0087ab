using System.IO;
using System.Text.RegularExpressions;

namespace Hvlab;

/// <summary>Records the gaps that a script meets, outside its streams, where it cannot silence them.</summary>
public static class Gaps
{
    const string Stream = "gaps";
    const int TextLengthMax = 1000, PerKindMax = 1000;

    static readonly HashSet<Gap> recorded = [];

    /// <summary>The gaps that the journal did not take, as on a full disk. The shell still lists its own.</summary>
    static readonly List<Gap> unwritten = [];

    static long offset;
    static object pipeline;

    /// <summary>Record a gap once for each line, by default the one that is running.</summary>
    public static void Record(GapKind kind, string name, string message, ScriptPlace place = null) => Record(new(kind, name, message, place));

    internal static void Record(Gap gap)
    {
        if (gap == null || IsAnsibleProbing()) return;
        // A module such as that of Compress-Archive opens a disk only because the script has asked for it.
        if (gap.Name != Windows.DiskFiles.GapName && IsToolingAtWork()) return;
        gap = gap with
        {
            Name = Shorten(Call.Redact(gap.Name ?? "")),
            Message = Shorten(Call.Redact(gap.Message ?? "")),
            Place = gap.Place ?? ScriptPlace.Current,
            Node = Environment.GetEnvironmentVariable("HVLAB_NODE") ?? "",
        };
        gap = gap with { IsAccepted = AcceptedGaps.Include(gap.Name) };
        lock (recorded)
        {
            if (Environment.GetEnvironmentVariable("HVLAB_WINRM_COMMAND") != null) ForgetOtherPipelines();
            if (recorded.Contains(gap) || recorded.Count(other => other.Kind == gap.Kind) >= PerKindMax) return;
            // A provider that does not find a registry key asks for its parents too.
            if (recorded.Any(other => other.Place == gap.Place && other.Name.StartsWith(gap.Name + '\\', StringComparison.Ordinal))) return;
            recorded.Add(gap);
            var entry = gap.ToJson();
            entry["command"] = Environment.GetEnvironmentVariable("HVLAB_WINRM_COMMAND");
            if (!Journal.Append(Stream, entry, gap.Place)) unwritten.Add(gap);
            gap.Stub?.Suggest();
        }
    }

    /// <summary>A runspace pool runs many commands in one process, and each must fail for its own gaps.</summary>
    static void ForgetOtherPipelines()
    {
        var running = Internals.RunningPipeline();
        if (running != pipeline) recorded.Clear();
        pipeline = running;
    }

    /// <summary>Record that a property has only a default, if the script names it. Formatting and serializing read all properties.</summary>
    public static void RecordDefault(string typeName, string property) => RecordIfNamed(Default(typeName, property), property);

    internal static Gap Default(string typeName, string property) =>
        new(GapKind.Default, $"{typeName}.{property}", $"{typeName}.{property} is only a default value in hvlab.");

    /// <summary>The name may be anywhere in the script: in a list of columns, or where a copy of the object is read.</summary>
    internal static void RecordIfNamed(Gap gap, string property)
    {
        var statement = ScriptPlace.RunningStatement();
        if (ScriptWatch.Mentions(property) || (Origins.HasSender && FileMentions(ScriptPlace.Of(statement).Script, property))) Record(gap);
    }

    static bool FileMentions(string path, string word)
    {
        try { return path != "" && Regex.IsMatch(TextFile.Decode(File.ReadAllBytes(path)), $@"(?i)(?<![\w$-]){Regex.Escape(word)}\b"); }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException) { return false; }
    }

    /// <summary>Pester, for one, probes the registry and many commands for itself. But it also passes on calls that it does not mock.</summary>
    internal static bool IsToolingAtWork() =>
        ScriptPlace.Frames.FirstOrDefault()?.Position is { } statement && ScriptPlace.IsTooling(statement)
        && !statement.File.Contains("/windows/pwsh/modules/") && Internals.RunningCommand() is not HvlabCmdlet;

    /// <summary>Ansible's setup module reads all that a host may have before each play, whether or not the play uses it.
    /// win_reboot deletes a key of Windows, and takes its return for the end of the boot.</summary>
    static bool IsAnsibleProbing() => Journal.Run == "" && ScriptPlace.WholeText(ScriptPlace.RunningStatement()) is var script
        && (script.Contains("$ansibleFacts.ansible_") || script.Contains(@"\Winlogon\AutoLogonChecked"));

    static string Shorten(string text) => text.Length > TextLengthMax ? text[..TextLengthMax] : text;

    /// <summary>Skip what earlier runs have left in the journal.</summary>
    internal static void BeginRun() => offset = Journal.Length(Stream);

    /// <summary>The gaps of this process and its children since the last call. A line that ran on several nodes counts once.</summary>
    internal static List<Gap> Take()
    {
        lock (recorded)
        {
            var gaps = Journal.Read(Stream, ref offset).ConvertAll(Gap.FromJson);
            gaps.AddRange(unwritten);
            unwritten.Clear();
            recorded.Clear();
            return gaps.Count < 2 ? gaps : [.. gaps.DistinctBy(gap => gap with { Node = "" })];
        }
    }
}
