#nullable enable
using System.IO;
using System.Threading;

namespace Hvlab.Rehearsal;

/// <summary>The shells and stand-ins, such as shutdown.exe, that a script has started without waiting.</summary>
/// <remarks>On Windows they outlive the script, so what they do to the cluster is a part of its work.</remarks>
static class ChildPrograms
{
    const int PollIntervalMs = 100;

    /// <summary>A pwsh with this argument serves a job or a remote session, and ends with the script.</summary>
    const string ServerMode = "-s";

    public static void Wait(Shell.Report report)
    {
        if (!AnyRuns()) return;
        report.Note("(the script has ended, and hvlab waits for the programs that it has started)");
        while (AnyRuns()) Thread.Sleep(PollIntervalMs);
    }

    static bool AnyRuns() => Directory.GetDirectories("/proc").Any(IsWaitedFor);

    /// <summary>A rehearsal makes the script the leader of a session, which its descendants stay in.</summary>
    static bool IsWaitedFor(string folder)
    {
        if (!int.TryParse(Path.GetFileName(folder), out var pid) || pid == Environment.ProcessId) return false;
        try
        {
            var session = File.ReadAllText($"{folder}/stat").Split(')')[^1].Split(' ')[4];
            if (session != $"{Environment.ProcessId}") return false;
            var words = File.ReadAllText($"{folder}/cmdline").Split('\0');
            if (new FileInfo($"{folder}/exe").LinkTarget == Environment.ProcessPath) return !words.Contains(ServerMode);
            // A stand-in begins as a shell script, and goes on in Python.
            return words[0] == Environment.GetEnvironmentVariable("HVLAB_PYTHON")
                || words.Any(word => word.StartsWith(Windows.WindowsPrograms.StandInFolder, StringComparison.Ordinal));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false; // it has ended meanwhile, or is another user's
        }
    }
}
