using System.IO;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Hvlab;

/// <summary>Files of JSON lines, one for each stream, in which all pwsh processes of a lab report what scripts did.</summary>
/// <remarks>Unlike the API, files work without quorum and across a cut network. protocol/client/io/journal.py reads them.</remarks>
public static class Journal
{
    const long RotateAtBytes = 16 << 20;
    const int WriteOnly = 0x1, Create = 0x40, AppendOnly = 0x400, CloseOnExec = 0x80000, OwnerReadWrite = 0x180;

    static readonly string Folder = Environment.GetEnvironmentVariable("HVLAB_JOURNAL");

    /// <summary>Identifies one `hvlab shell` with its child processes. It is empty over WinRM.</summary>
    public static string Run { get; } = Environment.GetEnvironmentVariable("HVLAB_RUN") ?? "";

    /// <summary>Add the run, node, time and place to an entry, and append it. Returns whether it was written.</summary>
    public static bool Append(string stream, JsonObject entry, ScriptPlace place = null)
    {
        place ??= ScriptPlace.Current;
        entry["run"] = Run;
        entry["node"] ??= Environment.GetEnvironmentVariable("HVLAB_NODE") ?? "";
        entry["time"] ??= (DateTime.UtcNow - DateTime.UnixEpoch).TotalSeconds;
        entry["script"] = place.Script;
        entry["line"] = place.Line;
        if (Folder == null) return false;
        var path = PathOf(stream);
        if (Length(stream) >= RotateAtBytes) _ = rename(path, path + ".1");
        // FileMode.Append only seeks to the end, so two processes would overwrite each other's lines.
        var descriptor = open(path, WriteOnly | Create | AppendOnly | CloseOnExec, OwnerReadWrite);
        if (descriptor < 0) return false;
        using var file = new SafeFileHandle(descriptor, ownsHandle: true);
        var line = Encoding.UTF8.GetBytes(entry.ToJsonString() + "\n");
        return write(descriptor, line, line.Length) == line.Length;
    }

    /// <summary>The offset at which the next entry will begin.</summary>
    internal static long Length(string stream) => Folder != null && new FileInfo(PathOf(stream)) is { Exists: true } file ? file.Length : 0;

    /// <summary>Read this run's entries from an offset on, and advance the offset.</summary>
    internal static List<JsonNode> Read(string stream, ref long offset)
    {
        List<JsonNode> entries = [];
        if (Folder == null) return entries;
        if (Length(stream) < offset)
        {
            ReadFile(PathOf(stream) + ".1", offset, entries);
            offset = 0;
        }
        if (Length(stream) > offset) offset += ReadFile(PathOf(stream), offset, entries);
        return entries;
    }

    /// <summary>Returns the number of bytes in the complete lines that were read.</summary>
    static int ReadFile(string path, long offset, List<JsonNode> entries)
    {
        using var rest = new MemoryStream();
        try
        {
            using var file = File.OpenRead(path);
            file.Position = offset;
            file.CopyTo(rest);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return 0; // the lab was deleted meanwhile
        }
        var bytes = rest.ToArray();
        var complete = Array.LastIndexOf(bytes, (byte)'\n') + 1;
        foreach (var line in Encoding.UTF8.GetString(bytes, 0, complete).Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            try
            {
                if (JsonNode.Parse(line) is JsonObject entry && entry.Str("run") == Run) entries.Add(entry);
            }
            catch (System.Text.Json.JsonException)
            {
                // A full disk has cut the line short.
            }
        }
        return complete;
    }

    static string PathOf(string stream) => $"{Folder}/{stream}.jsonl";

    [DllImport("libc")] static extern int open(string path, int flags, int mode);
    [DllImport("libc")] static extern nint write(int descriptor, byte[] bytes, nint count);
    [DllImport("libc")] static extern int rename(string path, string newPath);
}
