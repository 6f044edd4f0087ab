using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Threading;

namespace Hvlab;

/// <summary>The API client of one cluster. Like cli/io/client.py, it retries only requests that certainly had no effect.</summary>
public sealed class Api
{
    const string Prefix = "/api/v1";
    const double RetryTimeoutS = 3, TakeoverTimeoutS = 12;
    const int FillTimeoutMs = 3_600_000;
    const int RetryIntervalMs = 100, BackgroundTimeoutMs = 5000, Misdirected = 421, Unavailable = 503;

    static long requestCount, writeCount;
    static Tuple<(string Node, long Writes), Api> clusterOfNode;

    readonly string headers;

    Api(string cluster, string headers = "") => (Cluster, this.headers) = (cluster, headers);

    /// <summary>Takes a request's method, path and body, and returns the answer, or null to have the request sent.</summary>
    Func<string, string, JsonNode, JsonNode> interceptor;

    /// <summary>The cluster's name in the path, or "" for the lab's first cluster.</summary>
    public string Cluster { get; }

    /// <summary>How many requests this process has made, and how many of them were not GET.</summary>
    public static long RequestCount => Interlocked.Read(ref requestCount);
    public static long WriteCount => Interlocked.Read(ref writeCount);

    /// <summary>The client for paths without a cluster.</summary>
    public static Api Lab { get; } = new("");

    /// <summary>The session's cluster: that of --cluster, or else that of the session's node, or else the first.</summary>
    public static Api Session
    {
        get
        {
            if (Environment.GetEnvironmentVariable("HVLAB_CLUSTER") is { Length: > 0 } named) return new(named);
            if (!Node.IsChosen) return Lab;
            var key = (Node.Current, WriteCount); // a write may have evicted the node
            if (clusterOfNode is { } known && known.Item1 == key) return known.Item2;
            var found = OfNode(key.Current);
            if (found != null) clusterOfNode = new(key, found);
            return found ?? Lab;
        }
    }

    /// <summary>The cluster that -Cluster names, by its own name or by that of one of its nodes.</summary>
    public static Api For(string cluster)
    {
        if (Node.MeansLocal(cluster)) return Session;
        var clusters = Lab.List($"/clusters").ToList();
        var name = clusters.Exists(row => row.Str("name") == cluster) ? cluster : Node.PlainName(cluster);
        var found = clusters.Find(row => Names.Same(row.Str("name"), cluster) || Names.Same(row.Str("name"), name))
            ?? clusters.Find(row => HasNode(row, name))
            ?? throw HvlabException.Unknown("unknown-cluster", "cluster", cluster, clusters.Select(row => row.Str("name")));
        return new(found.Str("name"));
    }

    /// <summary>The cluster that a node belongs to, or null.</summary>
    public static Api OfNode(string node) =>
        Lab.List($"/clusters").FirstOrDefault(row => HasNode(row, node)) is { } found ? new(found.Str("name")) : null;

    static bool HasNode(JsonNode cluster, string node) => cluster.Rows("nodes").Any(row => Names.Same(row.Str("name"), node));

    /// <summary>The same client, but its reads fail without quorum instead of returning stale data.</summary>
    public Api RequiringQuorum => new(Cluster, "Hvlab-Require-Quorum: 1\r\n") { interceptor = interceptor };

    /// <summary>The same client for an object that the cluster does not have yet, whose requests `answer` takes.</summary>
    public Api Intercepted(Func<string, string, JsonNode, JsonNode> answer) => new(Cluster, headers) { interceptor = answer };

    /// <summary>Whether the cluster's functional level has a Feature of protocol/windows/personalities.py, in lower case.</summary>
    public bool Supports(string feature) => Get($"/cluster").Strings("features").Contains(feature);

    public JsonNode Get(FormattableString path) => Request("GET", path, null);
    public IEnumerable<JsonNode> List(FormattableString path) => Get(path).AsArray();
    public JsonNode Post(FormattableString path, object body = null) => Request("POST", path, body);
    public JsonNode Put(FormattableString path, object body = null) => Request("PUT", path, body);
    public JsonNode Patch(FormattableString path, object body = null) => Request("PATCH", path, body);
    public JsonNode Delete(FormattableString path) => Request("DELETE", path, null);

    /// <summary>Post a question. It changes nothing, so it does not count as a write.</summary>
    public JsonNode Ask(FormattableString path, object body) => Retry("POST", Target(path), Serialize(body));

    /// <summary>Throw the refusal that a write would get now, and change nothing. Its route must take `dry_run`.</summary>
    public void Check(string method, FormattableString path, object body = null)
    {
        if (interceptor != null) return; // the cluster does not have the object
        var target = Target(path);
        Retry(method, $"{target}{(target.Contains('?') ? '&' : '?')}dry_run=true", body == null ? null : Serialize(body));
    }

    /// <summary>Read without retries and with a short timeout, for work that the user did not ask for.</summary>
    internal JsonNode GetOnce(FormattableString path) => Http.Send(Server(Servers()), "GET", Target(path), null, headers, BackgroundTimeoutMs);
    internal IEnumerable<JsonNode> ListOnce(FormattableString path) => GetOnce(path).AsArray();

    /// <summary>Post something that does not change the cluster, without retries.</summary>
    internal void PostOnce(FormattableString path, object body) =>
        Http.Send(Server(Servers()), "POST", Target(path), Serialize(body), RequiringQuorum.headers, Coordinators.ProbeTimeoutMs);

    string Target(FormattableString path) => Prefix + (Cluster == "" ? "" : "/clusters/" + Escape(Cluster)) + Format(path);

    static string Format(FormattableString path) => string.Format(path.Format, Array.ConvertAll(path.GetArguments(), part => (object)Escape(part)));

    static string Server(string[] servers, bool isWrite = false) => servers.Length == 1 ? servers[0] : Coordinators.Locate(servers, isWrite);

    JsonNode Request(string method, FormattableString path, object body)
    {
        if (interceptor?.Invoke(method, Format(path), body == null ? null : JsonNode.Parse(Serialize(body))) is { } answer) return answer;
        if (method == "GET" && path.Format.StartsWith("/volumes")) Windows.VolumeSpace.Settle();
        Interlocked.Increment(ref requestCount);
        if (method == "GET") return Retry(method, Target(path), null);
        var content = body == null ? null : Serialize(body);
        try { return Call.Write($"{method} {Format(path)}", content, () => Retry(method, Target(path), content)); }
        finally { Interlocked.Increment(ref writeCount); }
    }

    JsonNode Retry(string method, string target, string content)
    {
        var servers = Servers();
        var isWrite = method != "GET";
        // The answer comes when the image has been copied. The node ends a copy that stalls.
        var fillsDisk = content?.Contains("\"disk_image\":\"") == true;
        var timeoutMs = fillsDisk ? FillTimeoutMs : Http.ResponseTimeoutMs;
        var server = Server(servers, isWrite);
        var clock = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                Func<bool> isReplaced = servers.Length == 1 ? null : () => Coordinators.IsReplaced(servers, server);
                return Http.Send(server, method, target, content, headers, timeoutMs, isReplaced);
            }
            catch (HvlabException error)
            {
                if (error.Code == "no-api" || error.Status is Misdirected or Unavailable) Coordinators.Forget();
                if (clock.Elapsed.TotalSeconds >= RetryWindowS(error, hasChoice: servers.Length > 1)) throw;
                Thread.Sleep(RetryIntervalMs);
                var reported = error.Status == Misdirected ? Coordinators.Probe(server).Str("leader_api") : null;
                if (reported != null && UsesTls(server) && !UsesTls(reported))
                    throw HvlabException.NoApi($"the leader's API at {reported} does not use TLS, so the request was not sent to it: start that coordinator with --api-cert");
                // A leader in the list has just missed its probe. If it is lost, another takes over in this time.
                var mayBeLost = reported != null && servers.Contains(Trim(reported)) && clock.Elapsed.TotalSeconds < 2 * RetryTimeoutS;
                server = reported == null || mayBeLost ? Server(servers, isWrite) : Trim(reported);
            }
        }
    }

    static bool UsesTls(string url) => url.StartsWith("https:", StringComparison.OrdinalIgnoreCase);

    double RetryWindowS(HvlabException error, bool hasChoice) => error switch
    {
        { Code: "cluster-stopped" } => 0,
        { Code: "no-api" or "not-leader" or "no-leader" or "no-quorum" or "stopping" } when hasChoice => TakeoverTimeoutS,
        { Code: "no-quorum" } when headers != "" => 0,
        { Code: "no-api" } or { Status: Misdirected or Unavailable } => RetryTimeoutS,
        _ => 0,
    };

    /// <summary>The value of HVLAB_API. In a pwsh that hvlab did not start, it defaults to the running lab's.</summary>
    public static string Url =>
        Environment.GetEnvironmentVariable("HVLAB_API") is { Length: > 0 } url ? url : HvlabProgram.FindApi();

    /// <summary>HVLAB_COORDINATORS completes HVLAB_API, unless a script has pointed that at another cluster.</summary>
    static string[] Servers()
    {
        var url = Url;
        var all = (Environment.GetEnvironmentVariable("HVLAB_COORDINATORS") ?? "").Split(',');
        return Array.ConvertAll(Array.IndexOf(all, url) >= 0 ? all : url.Split(','), Trim);
    }

    static string Trim(string url)
    {
        url = url.Trim().TrimEnd('/');
        return url.EndsWith(Prefix, StringComparison.Ordinal) ? url[..^Prefix.Length] : url;
    }

    static string Escape(object value)
    {
        var text = value is bool flag ? (flag ? "true" : "false") : Convert.ToString(value, CultureInfo.InvariantCulture);
        return text is "." or ".." ? text.Replace(".", "%2E") : Uri.EscapeDataString(text);
    }

    static string Serialize(object body) => body is JsonNode node ? node.ToJsonString() : JsonSerializer.Serialize(body, Bodies.Options);

    static class Bodies
    {
        public static readonly JsonSerializerOptions Options = new() { DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull };
    }
}
