using System.IO;

namespace Hvlab.Shell;

/// <summary>Reads lines from standard input in the encodings of TextFile, without waiting for later lines.</summary>
static class StandardInput
{
    const int LineBytesMax = 1 << 20;

    static readonly Stream input = new BufferedStream(Console.OpenStandardInput());
    static System.Text.Encoding utf16;
    static bool started;

    /// <summary>The next line, or null at the end of the input.</summary>
    public static string ReadLine()
    {
        if (!Console.IsInputRedirected) return Console.ReadLine();
        var bytes = new List<byte>();
        for (int next; !EndsLine(bytes) && (next = input.ReadByte()) >= 0;)
        {
            bytes.Add((byte)next);
            if (!started && bytes.Count == 2) (started, utf16) = (true, TextFile.Utf16(bytes.ToArray()));
            if (bytes.Count > LineBytesMax) throw Unreadable($"a line is too long: the limit is {LineBytesMax:N0} characters");
        }
        started = true;
        if (bytes.Count == 0) return null;
        var line = utf16?.GetString(bytes.ToArray()) ?? TextFile.Decode(bytes.ToArray());
        if (line.Contains('\0')) throw Unreadable("it has zero bytes, but no byte order mark: save it as UTF-8");
        return line.TrimStart('\uFEFF').TrimEnd('\r', '\n');
    }

    static bool EndsLine(List<byte> bytes) => utf16 == null
        ? bytes is [.., (byte)'\n']
        : bytes.Count > 0 && bytes.Count % 2 == 0 && utf16.GetString([bytes[^2], bytes[^1]]) == "\n";

    static HvlabException Unreadable(string why) =>
        new("usage-error", $"cannot read standard input: {why}", ErrorCategory.ReadError) { ExitCode = HvlabException.ExitUsage };
}
