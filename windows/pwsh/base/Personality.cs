namespace Hvlab;

/// <summary>Which Windows the session's node imitates, and how closely. protocol/windows/personalities.py has the table.</summary>
/// <remarks>The lab is asked once, because a node changes its release only with a restart. HVLAB_STRICT and HVLAB_RELEASE answer in its place.</remarks>
public static class Personality
{
    const int RetryAfterMs = 5000;

    static volatile List<JsonNode> installations;
    static long nextAttemptMs;

    /// <summary>Whether the lab refuses what Windows refuses, also where hvlab is otherwise lenient.</summary>
    public static bool IsStrict => Variable("HVLAB_STRICT") is { } flag ? flag == "1" : Installation?.Bool("strict") == true;

    /// <summary>The node's release, such as "2012r2", or null if no lab answers.</summary>
    public static string Release => Variable("HVLAB_RELEASE") ?? Installation?.Str("personality");

    /// <summary>Whether the node has this release or a later one. The names of releases sort by age. Without a lab, nothing is too new.</summary>
    public static bool IsAtLeast(string release) => Release is not { } own || string.CompareOrdinal(own, release) >= 0;

    /// <summary>Whether the node has a Feature, in lower case. Api.Supports asks the same of a cluster.</summary>
    public static bool Supports(string feature) => Installation?.Strings("features").Contains(feature) == true;

    /// <summary>The logical processors of a node. Where the lab states none, they are this machine's.</summary>
    public static int LogicalProcessors(string node) =>
        (installations ??= Fetch())?.Find(row => Names.Same(row.Str("node"), node))?.Long("logical_processors") is > 0 and var stated
            ? (int)stated
            : Environment.ProcessorCount;

    /// <summary>Record something that Windows refuses. Only a strict lab refuses it too.</summary>
    public static void Refuse(string name, Exception error)
    {
        Gaps.Record(GapKind.NotOnWindows, name, $"This fails on Windows. {error.Message}");
        if (IsStrict) throw error;
    }

    /// <summary>In a strict lab, record that a call has another result than on Windows.</summary>
    public static void RecordDifference(string name, string message)
    {
        if (IsStrict) Gaps.Record(GapKind.Missing, name, message);
    }

    /// <summary>As RecordDifference, for a property that lists show: it counts only if the script names it.</summary>
    public static void RecordPropertyDifference(string typeName, string property, string message)
    {
        if (IsStrict) Gaps.RecordIfNamed(new(GapKind.Missing, $"{typeName}.{property}", message), property);
    }

    /// <summary>Called by a table that has the columns of 2008 R2. A script sees them only as text.</summary>
    public static void RecordOldTable(string typeName)
    {
        if (!IsStrict || !IsAtLeast("2012")) return;
        var statements = ScriptPlace.Frames.Select(frame => frame.Position.Text);
        if (statements.Any(text => text.Contains("Out-String", StringComparison.OrdinalIgnoreCase)))
            RecordDifference($"{typeName} table", "This table has the columns of 2008 R2: name those you need.");
    }

    static string Variable(string name) => Environment.GetEnvironmentVariable(name) is { Length: > 0 } value ? value : null;

    static JsonNode Installation
    {
        get
        {
            var rows = installations ??= Fetch();
            return rows?.Find(row => Names.Same(row.Str("node"), Variable("HVLAB_NODE"))) ?? rows?[0];
        }
    }

    static List<JsonNode> Fetch()
    {
        if (Environment.TickCount64 < nextAttemptMs) return null;
        try
        {
            if (Api.Lab.ListOnce($"/installations").ToList() is { Count: > 0 } rows) return rows;
        }
        catch (HvlabException)
        {
            // Modules must load without a lab. The first cmdlet that needs the lab reports why it does not answer.
        }
        nextAttemptMs = Environment.TickCount64 + RetryAfterMs;
        return null;
    }
}
