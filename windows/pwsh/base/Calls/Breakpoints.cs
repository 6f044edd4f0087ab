using System.IO;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Hvlab;

/// <summary>Lets the lab's armed faults act before or after a call. protocol/io/breakpoints.py describes the exchange.</summary>
static class Breakpoints
{
    const int ReplyTimeoutMs = 120_000, CloseOnExec = 0x80000;

    static readonly string Folder = FindFolder();

    /// <summary>Only a lab's own folder will do: a temporary journal lies in a folder to which other users can write.</summary>
    static string FindFolder()
    {
        var journal = Environment.GetEnvironmentVariable("HVLAB_JOURNAL");
        return Path.GetFileName(journal) == "logs" ? Path.Combine(Path.GetDirectoryName(journal), "breakpoints") : null;
    }

    /// <summary>Wait for the listeners at a point, and return the replies of those whose fault fired.</summary>
    public static List<JsonNode> Report(string point, string cmdlet, ScriptPlace place) =>
        Directory.Exists(Folder) ? AskListeners(point, cmdlet, place) : [];

    static List<JsonNode> AskListeners(string point, string cmdlet, ScriptPlace place)
    {
        var hit = new JsonObject { ["point"] = point, ["cmdlet"] = cmdlet, ["script"] = place.Script, ["line"] = place.Line, ["pid"] = Environment.ProcessId };
        // A socket's address has at most 107 bytes, so it goes through a descriptor of the folder.
        var descriptor = open(Folder, CloseOnExec, 0);
        if (descriptor < 0) return [];
        using var folder = new SafeFileHandle(descriptor, ownsHandle: true);
        return Directory.GetFiles($"/proc/self/fd/{descriptor}", $"{point}.*").Order()
            .Select(listener => Ask(listener, hit)).Where(reply => reply.Str("fault") != null).ToList();
    }

    static JsonNode Ask(string listener, JsonObject hit)
    {
        try
        {
            using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified) { ReceiveTimeout = ReplyTimeoutMs };
            socket.Connect(new UnixDomainSocketEndPoint(listener));
            socket.Send(Encoding.UTF8.GetBytes(hit.ToJsonString() + "\n"));
            using var reader = new StreamReader(new NetworkStream(socket));
            return reader.ReadLine() is { } line ? JsonNode.Parse(line) : null;
        }
        catch (Exception error) when (error is SocketException or IOException)
        {
            return null; // the listener has ended, and its fault with it
        }
    }

    [DllImport("libc")] static extern int open(string path, int flags, int mode);
}
