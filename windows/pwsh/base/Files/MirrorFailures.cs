#nullable enable

using System.IO;

namespace Hvlab.Windows;

/// <summary>Why VolumeMirror could not create a placeholder. Without it, a script misses a disk that exists.</summary>
/// <remarks>The caller holds the mirror's lock.</remarks>
static class MirrorFailures
{
    static readonly Dictionary<string, string> causes = new(FileNameComparer.Instance);
    static readonly HashSet<string> reported = new(FileNameComparer.Instance);

    /// <summary>Create one placeholder. Its failure must not keep the others from being created.</summary>
    public static void Record(string path, Action create)
    {
        try
        {
            create();
            causes.Remove(path);
            reported.Remove(path);
        }
        catch (Exception error) when (error is HvlabException or IOException or UnauthorizedAccessException)
        {
            causes[path] = error.Message;
        }
    }

    /// <summary>Report once what has failed at or below a path that the script is about to use.</summary>
    public static void Report(string usedPath)
    {
        if (usedPath == "") return;
        foreach (var (path, cause) in causes)
        {
            var isAffected = FileNameComparer.Instance.Equals(path, usedPath)
                || FileNameComparer.IsBelow(path, usedPath);
            if (!isAffected || reported.Contains(path)) continue;
            reported.Add(path);
            Console.Error.WriteLine($"hvlab: {path} exists in the lab, but cannot be shown as a file ({cause})");
        }
    }
}
