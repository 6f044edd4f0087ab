using System.IO;

namespace Hvlab.Shell;

/// <summary>What `hvlab shell` is to run. windows/pwsh/io/shell.py writes it to the descriptor that HVLAB_REQUEST names.</summary>
/// <param name="Mode">"script", "unattended" (a script with the exit code of powershell.exe -File), "stdin" (statement by statement),
/// "check" (run nothing), "inspect" and "find-missing" (see Rehearsal/Inspection.cs), or "serve" (one JSON string a line, each answered in JSON).</param>
/// <param name="File">The path that the text was read from, or null.</param>
sealed record Request(string Mode, bool AsJson, string Text, string File, string[] Arguments)
{
    const string Variable = "HVLAB_REQUEST";

    /// <summary>The request to this process, or null. Child processes do not inherit it.</summary>
    public static Request Take()
    {
        if (Environment.GetEnvironmentVariable(Variable) is not { } descriptor) return null;
        Environment.SetEnvironmentVariable(Variable, null);
        using var file = new FileStream(new Microsoft.Win32.SafeHandles.SafeFileHandle(int.Parse(descriptor), true), FileAccess.Read);
        var bytes = new byte[file.Length];
        file.ReadExactly(bytes);
        // Fields end with NUL. The text comes last, because only it may contain one.
        var fields = System.Text.Encoding.UTF8.GetString(bytes).Split('\0');
        var textAt = 4 + int.Parse(fields[3]);
        var start = 0;
        for (var field = 0; field < textAt; field++) start = Array.IndexOf(bytes, (byte)0, start) + 1;
        return new(fields[0], fields[1] == "json", TextFile.Decode(bytes.AsSpan(start)), fields[2] == "" ? null : fields[2], fields[4..textAt]);
    }
}
