namespace Hvlab;

/// <summary>How hvlab and Windows differ. Only `hvlab shell --check` reports Unchecked.</summary>
public enum GapKind { Missing, Ignored, Default, NotOnWindows, PowerShell7, Unchecked }

/// <summary>One use of something in which hvlab and Windows differ. protocol/client/gaps.py is its Python twin.</summary>
sealed record Gap(GapKind Kind, string Name, string Message, ScriptPlace Place = null, string Node = "")
{
    static readonly string[] KindNames = ["missing", "ignored", "default", "not-on-windows", "powershell-7", "unchecked"];

    /// <summary>The command or module that a rehearsal's stub file could define to close the gap, or null.</summary>
    public Rehearsal.Stub Stub { get; init; }

    /// <summary>Whether the user has accepted it by name, so that it does not decide the result.</summary>
    public bool IsAccepted { get; init; }

    /// <summary>Whether hvlab falls short, and not the script.</summary>
    public bool IsOurs => Kind is not (GapKind.NotOnWindows or GapKind.PowerShell7);

    public static Gap FromJson(JsonNode entry) => new(
        Kind: (GapKind)Math.Max(0, Array.IndexOf(KindNames, entry.Str("kind"))),
        Name: entry.Str("name"),
        Message: entry.Str("message"),
        Place: new(entry.Str("script"), (int)entry.Long("line")),
        Node: entry.Str("node")) { IsAccepted = (bool?)entry["accepted"] == true };

    public JsonObject ToJson() => new()
    {
        ["kind"] = KindNames[(int)Kind],
        ["name"] = Name,
        ["message"] = Message,
        ["script"] = Place.Script,
        ["line"] = Place.Line,
        ["node"] = Node,
        ["accepted"] = IsAccepted,
    };

    /// <summary>One line for a terminal. Names come from the script, so control characters are replaced.</summary>
    public override string ToString()
    {
        var text = $"{(Place.Line > 0 ? $"{Place}: " : "")}{KindNames[(int)Kind]}: {Message}{(IsAccepted ? " (accepted)" : "")}";
        return string.Concat(text.Select(character => char.IsControl(character) ? ' ' : character));
    }
}
