#nullable enable
using System.Diagnostics;
using System.IO;

namespace Hvlab.Rehearsal;

/// <summary>The PowerShell processes that a script has started without waiting, as with Start-Process.</summary>
/// <remarks>On Windows they outlive the script, so what they do is a part of its work.</remarks>
static class ChildShells
{
    /// <summary>A process with this argument serves a job or a remote session, and ends with the script.</summary>
    const string ServerMode = "-s";

    public static void Wait(Shell.Report report)
    {
        foreach (var shell in Directory.GetDirectories("/proc").Select(Find).OfType<Process>().ToList())
        {
            report.Note("(the script has ended, and hvlab waits for a PowerShell that it has started)");
            using (shell) shell.WaitForExit();
        }
    }

    static Process? Find(string folder)
    {
        if (!int.TryParse(Path.GetFileName(folder), out var pid)) return null;
        try
        {
            var parent = File.ReadAllText($"{folder}/stat").Split(')')[^1].Split(' ')[2];
            var isShell = parent == $"{Environment.ProcessId}"
                && new FileInfo($"{folder}/exe").LinkTarget == Environment.ProcessPath
                && !File.ReadAllText($"{folder}/cmdline").Split('\0').Contains(ServerMode);
            return isShell ? Process.GetProcessById(pid) : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ArgumentException)
        {
            return null; // it has ended meanwhile, or is another user's
        }
    }
}
