using System.Globalization;
using System.IO;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Threading.Tasks;

namespace Hvlab;

/// <summary>Sends one request on a connection of its own, and maps each failure to an HvlabException.</summary>
/// <remarks>
/// HttpClient would add a third to the run time of a short script, and may repeat a request when a
/// reused connection closes. HTTP/1.0 needs no chunked encoding.
/// </remarks>
static class Http
{
    const int ConnectTimeoutMs = 15_000;

    /// <summary>Longer than the 60 s after which the coordinator itself reports an unknown outcome.</summary>
    public const int ResponseTimeoutMs = 75_000;

    /// <summary>With other coordinators to turn to, a connection is given up sooner. Nothing has been sent by then.</summary>
    const int FailoverConnectTimeoutMs = 3000;

    /// <param name="isReplaced">Asked while the server is silent; true ends the wait. Null if there is no other server.</param>
    public static JsonNode Send(string server, string method, string path, string body, string headers, int timeoutMs, Func<bool> isReplaced = null)
    {
        if (!Uri.TryCreate(server, UriKind.Absolute, out var url) || url.Scheme is not ("http" or "https") || url.Port == 0)
            throw HvlabException.NoApi($"invalid URL '{Redact(server)}': expected a value such as http://127.0.0.1:8480");
        var content = Encoding.UTF8.GetBytes(body ?? "");
        var head = $"{method} {url.AbsolutePath.TrimEnd('/')}{path} HTTP/1.0\r\nHost: {url.Authority}\r\n{headers}{Authorization(url)}"
            + (body == null ? "" : "Content-Type: application/json\r\n") + $"Content-Length: {content.Length}\r\n\r\n";
        using var stream = Connect(url, server, isReplaced == null ? timeoutMs : FailoverConnectTimeoutMs);
        try
        {
            stream.Write([.. Encoding.ASCII.GetBytes(head), .. content]);
            return Parse(server, method, ReadToEnd(stream, timeoutMs, isReplaced));
        }
        catch (IOException error)
        {
            var reason = error.GetBaseException().Message;
            if (method == "GET") throw HvlabException.NoApi($"lost the connection to the API at {Redact(server)}: {reason}");
            throw new HvlabException("inconclusive",
                $"the API's response was lost ({reason}), so the operation may have happened: check hvlab status before retrying",
                ErrorCategory.ConnectionError) { ExitCode = HvlabException.ExitInconclusive };
        }
    }

    static byte[] ReadToEnd(Stream stream, int timeoutMs, Func<bool> isReplaced)
    {
        var response = new MemoryStream();
        if (isReplaced == null)
        {
            stream.CopyTo(response);
            return response.ToArray();
        }
        // A TLS stream cannot be read again after a timeout, so one read lasts through all checks.
        var reading = stream.CopyToAsync(response);
        var deadline = Environment.TickCount64 + timeoutMs;
        while (Task.WaitAny([reading], Coordinators.RecheckIntervalMs) < 0)
        {
            if (Environment.TickCount64 >= deadline) throw new IOException("timed out");
            if (isReplaced() && !reading.IsCompleted) throw new IOException("the coordinator did not answer, and no longer leads");
        }
        reading.GetAwaiter().GetResult();
        return response.ToArray();
    }

    static Stream Connect(Uri url, string server, int timeoutMs)
    {
        Socket socket = null;
        try
        {
            var isAddress = IPAddress.TryParse(url.IdnHost, out var address);
            socket = isAddress ? new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp) : new(SocketType.Stream, ProtocolType.Tcp);
            socket.SendTimeout = Math.Min(ConnectTimeoutMs, timeoutMs); // Linux applies it to connect too
            socket.ReceiveTimeout = timeoutMs;
            if (isAddress) socket.Connect(address, url.Port);
            else socket.Connect(url.IdnHost, url.Port);
            var stream = new NetworkStream(socket, ownsSocket: true);
            return url.Scheme == "https" ? Tls.Start(stream, url.IdnHost) : stream;
        }
        catch (Exception error) when (error is SocketException or IOException)
        {
            socket?.Dispose();
            throw HvlabException.NoApi($"cannot reach the API at {Redact(server)}: {error.Message}");
        }
    }

    /// <summary>The header for the credentials in the URL, or else for HVLAB_TOKEN.</summary>
    static string Authorization(Uri url)
    {
        if (url.UserInfo != "")
            return $"Authorization: Basic {Convert.ToBase64String(Encoding.UTF8.GetBytes(Uri.UnescapeDataString(url.UserInfo)))}\r\n";
        var token = Environment.GetEnvironmentVariable("HVLAB_TOKEN")?.Trim() ?? "";
        if (token == "") return "";
        if (token.Length > 1024 || token.Any(letter => letter is < '!' or > '~'))
            throw new HvlabException("usage-error", "invalid token in HVLAB_TOKEN: expected at most 1024 printable ASCII characters without spaces",
                ErrorCategory.InvalidArgument) { ExitCode = HvlabException.ExitUsage };
        return $"Authorization: Bearer {token}\r\n";
    }

    static JsonNode Parse(string server, string method, byte[] response)
    {
        var end = response.AsSpan().IndexOf("\r\n\r\n"u8);
        if (end < 0) throw new IOException("connection closed without a response");
        var lines = Encoding.Latin1.GetString(response, 0, end).Split("\r\n");
        var content = response.AsSpan(end + 4);
        foreach (var line in lines)
        {
            if (line.StartsWith("Content-Length:", StringComparison.OrdinalIgnoreCase)
                && int.TryParse(line.AsSpan(line.IndexOf(':') + 1), out var length) && content.Length < length)
                throw new IOException("connection closed in the middle of the response");
        }
        var notOurs = $"the server at {Redact(server)} is not an hvlab API";
        if (lines[0].Split(' ') is not [_, var digits, ..] || !int.TryParse(digits, out var status)) throw HvlabException.NoApi(notOurs);
        // A proxy may give such an answer after the coordinator has applied the request.
        var mayBeApplied = method != "GET" && status is < 300 or 500 or 502 or 503 or 504;
        Exception Foreign() => mayBeApplied ? new IOException($"status {status} from {Redact(server)}") : HvlabException.NoApi($"{notOurs} (status {status})");
        JsonNode body;
        try { body = content.IsEmpty ? new JsonObject() : JsonNode.Parse(content); }
        catch (System.Text.Json.JsonException) { throw Foreign(); }
        if (status < 400) return body;
        if (body is JsonObject && body["error"] is JsonObject error && error["code"] != null) throw Refusal(status, body, error);
        throw Foreign();
    }

    static HvlabException Refusal(int status, JsonNode body, JsonNode error)
    {
        var (category, exitCode) = status switch
        {
            401 or 403 => (ErrorCategory.PermissionDenied, HvlabException.ExitFailed),
            404 => (ErrorCategory.ObjectNotFound, HvlabException.ExitFailed),
            422 => (ErrorCategory.InvalidArgument, HvlabException.ExitUsage),
            503 => (ErrorCategory.ResourceUnavailable, HvlabException.ExitFailed),
            >= 500 => (ErrorCategory.NotSpecified, HvlabException.ExitInconclusive),
            _ => (ErrorCategory.InvalidOperation, HvlabException.ExitFailed),
        };
        var refusal = new HvlabException(error.Str("code"), Remedies.Describe(error), category)
        {
            Status = status,
            Body = body,
            ExitCode = exitCode,
            IsLabLimit = error.Bool("lab_limit"),
            MissingNames = error.Str("unknown_name") is { Length: > 0 } name ? [name] : [],
        };
        return error.Str("hresult") is ['0', 'x', .. var hex] ? refusal.WithHResult(uint.Parse(hex, NumberStyles.HexNumber)) : refusal;
    }

    /// <summary>The URL without its credentials.</summary>
    static string Redact(string server)
    {
        var (slashes, at) = (server.IndexOf("//", StringComparison.Ordinal), server.LastIndexOf('@'));
        return at < 0 ? server : server[..(slashes < 0 || slashes > at ? 0 : slashes + 2)] + server[(at + 1)..];
    }
}
