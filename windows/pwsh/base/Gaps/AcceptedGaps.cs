#nullable enable
using System.IO;

namespace Hvlab;

/// <summary>The gaps that the user has accepted by name. protocol/client/gaps.py writes such lists.</summary>
static class AcceptedGaps
{
    const char Separator = ';';

    /// <summary>The variable is read each time, because a play or a script may set it for itself.</summary>
    public static bool Include(string name)
    {
        var names = $"{Environment.GetEnvironmentVariable("HVLAB_ACCEPT_GAPS")}{Separator}{OfLab()}";
        return names.Split(Separator, StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Contains(Key(name), StringComparer.OrdinalIgnoreCase);
    }

    /// <summary>A name as it can stand in a list.</summary>
    public static string Key(string name) =>
        string.Concat(name.Select(letter => letter == Separator || char.IsControl(letter) ? '_' : letter)).Trim();

    static string OfLab()
    {
        var file = $"{Environment.GetEnvironmentVariable("HVLAB_JOURNAL")}/accepted-gaps";
        try { return File.Exists(file) ? File.ReadAllText(file) : ""; }
        catch (IOException) { return ""; } // the lab was deleted meanwhile
    }
}
