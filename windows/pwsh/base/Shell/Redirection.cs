using System.IO;

namespace Hvlab.Shell;

/// <summary>Opens the files that a cmd.exe line names. command_line.py calls this.</summary>
public static class Redirection
{
    /// <summary>Open a file as a script would, print its real path, and return the exit code.</summary>
    public static int Open(string path, FileMode mode, EngineIntrinsics engine)
    {
        try
        {
            var resolved = engine.SessionState.Path.GetUnresolvedProviderPathFromPSPath(path);
            using var file = File.Open(resolved, mode, mode == FileMode.Open ? FileAccess.Read : FileAccess.Write);
            Console.Out.Write(new FileInfo($"/proc/self/fd/{file.SafeFileHandle.DangerousGetHandle()}").LinkTarget);
            return 0;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or RuntimeException)
        {
            Console.Error.Write($"cannot open {path}: {error.Message}\r\n");
            return HvlabException.ExitFailed;
        }
    }
}
