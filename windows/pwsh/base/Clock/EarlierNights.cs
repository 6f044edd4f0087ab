#nullable enable

namespace Hvlab;

/// <summary>Dates what a script has made in the earlier nights of a rehearsal, in which its clock was behind.</summary>
public static class EarlierNights
{
    /// <summary>Oldest first. windows/rehearsal/history.py writes the file between two runs.</summary>
    static readonly JsonArray nights = Read();

    /// <summary>Convert a Unix time that the cluster has recorded.</summary>
    public static DateTime LocalTime(double recordedAt)
    {
        var night = nights.FirstOrDefault(each => recordedAt <= each.Double("ended_at"));
        return DateTime.UnixEpoch.AddSeconds(recordedAt - (night?.Double("age_s") ?? 0)).ToLocalTime();
    }

    static JsonArray Read()
    {
        var path = $"{Environment.GetEnvironmentVariable("HVLAB_JOURNAL")}/earlier-nights.json";
        if (!ScriptClock.IsShared || !System.IO.File.Exists(path)) return [];
        return JsonNode.Parse(System.IO.File.ReadAllText(path))!.AsArray();
    }
}
