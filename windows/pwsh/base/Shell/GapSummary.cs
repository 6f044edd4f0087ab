namespace Hvlab.Shell;

/// <summary>The list of gaps with which `hvlab shell` ends.</summary>
public static class GapSummary
{
    /// <summary>For the interactive prompt, which is PowerShell's own host.</summary>
    public static void PrintAtExit()
    {
        Gaps.BeginRun();
        AppDomain.CurrentDomain.ProcessExit += (_, _) =>
        {
            if (Gaps.Take() is { Count: > 0 } gaps) Console.Error.WriteLine(Text(gaps, isInconclusive: false));
        };
    }

    internal static string Text(List<Gap> gaps, bool isInconclusive)
    {
        var count = gaps.Count == 1 ? "1 gap" : $"{gaps.Count} gaps";
        var verdict = isInconclusive ? ", and is inconclusive" : "";
        var text = $"hvlab: this run met {count} between hvlab and Windows{verdict}:\n  {string.Join("\n  ", gaps)}";
        if (!isInconclusive) return text;
        var names = gaps.Where(gap => !gap.IsAccepted).Select(gap => AcceptedGaps.Key(gap.Name)).Distinct();
        var options = names.Select(name => $"--accept-gap '{name.Replace("'", @"'\''")}'");
        return $"{text}\nChange the script, or add: {string.Join(' ', options)}";
    }
}
