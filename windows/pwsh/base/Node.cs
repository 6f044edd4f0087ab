namespace Hvlab;

/// <summary>The node that the session runs on, and the names of the others.</summary>
public static class Node
{
    public const string Domain = "hvlab.test";

    /// <summary>The session's node as the API spells it: the chosen one, or else the first that is running.</summary>
    public static string Current
    {
        get
        {
            if (Environment.GetEnvironmentVariable("HVLAB_NODE") is { Length: > 0 } node) return node;
            var running = Installations();
            var first = running.Find(row => row.Bool("member")) ?? running.FirstOrDefault()
                ?? throw new HvlabException("node-unreachable", "no node of the lab is running: start one with hvlab fault restart NODE");
            foreach (var name in NameVariables) Environment.SetEnvironmentVariable(name, first.Str("node"));
            return first.Str("node");
        }
    }

    internal static readonly string[] NameVariables = ["HVLAB_NODE", "COMPUTERNAME"];

    /// <summary>Whether the user named the session's node, with --node or by remoting.</summary>
    public static bool IsChosen => Environment.GetEnvironmentVariable("HVLAB_SESSION") is "node" or "remote";

    public static bool MeansLocal(string name) => name is null or "" or "." or "127.0.0.1" or "::1" || Names.Same(name, "localhost");

    /// <summary>Scripts have their own site's domain in their text, so a node or cluster answers to its name in any domain.</summary>
    public static string WithoutDomain(string name)
    {
        var full = name.TrimEnd('.');
        if (full.EndsWith("." + Domain, StringComparison.OrdinalIgnoreCase)) return full[..^(Domain.Length + 1)];
        if (!full.Contains('.') || Uri.CheckHostName(full) != UriHostNameType.Dns) return name;
        var host = full.Split('.')[0];
        var known = Api.Lab.List($"/clusters").SelectMany(row => row.Rows("nodes").Append(row)).Select(row => row.Str("name"))
            .Concat(Installations().Select(row => row.Str("node")));
        return known.Any(one => Names.Same(one, host)) ? host : name;
    }

    /// <summary>The plain name of the node or cluster that has this full name or address. Any other text stays as it is.</summary>
    public static string PlainName(string host)
    {
        if (!host.Contains('.') || !System.Net.IPAddress.TryParse(host, out _)) return WithoutDomain(host);
        bool HasAddress(JsonNode row) => row["addresses"] is JsonObject addresses && addresses.Any(one => one.Value?.ToString() == host);
        if (Installations().Find(HasAddress) is { } running) return running.Str("node");
        foreach (var cluster in Api.Lab.List($"/clusters").Select(row => Api.For(row.Str("name"))))
        {
            if (cluster.List($"/nodes").FirstOrDefault(HasAddress) is { } member) return member.Str("name");
            if (cluster.Get($"/cluster") is var row && row.Str("address") == host) return row.Str("name");
        }
        return host;
    }

    /// <summary>The setup of each node that is running.</summary>
    public static List<JsonNode> Installations() => Api.Lab.List($"/installations").ToList();

    /// <summary>The node that a -ComputerName means, for a call that logs on there.</summary>
    public static string Resolve(string computerName)
    {
        var node = Find(computerName);
        Windows.SecondHop.CheckArgument(computerName, node);
        return node;
    }

    /// <summary>The node that a -ComputerName means: by name or address, or the owner of a cluster's name.</summary>
    public static string Find(string computerName)
    {
        if (MeansLocal(computerName)) return Current;
        var name = PlainName(computerName);
        var running = Installations();
        var found = running.Find(row => Names.Same(row.Str("node"), name));
        if (found != null) return found.Str("node");
        var clusters = Api.Lab.List($"/clusters").ToList();
        var members = clusters.SelectMany(row => row.Rows("nodes")).Select(row => row.Str("name")).ToList();
        if (members.Find(member => Names.Same(member, name)) is { } down) return down;
        if (clusters.Exists(row => Names.Same(row.Str("name"), name)))
            return Api.For(name).RequiringQuorum.Get($"/groups/{"Cluster Group"}").Str("owner");
        throw HvlabException.Unknown("unknown-node", "node", computerName, members.Concat(running.Select(row => row.Str("node"))));
    }

    /// <summary>How long a running node may be missing: it reconnects when it leaves its cluster, or when the leader changes.</summary>
    internal const int ReconnectMs = 2000;

    /// <summary>The setup of a running node.</summary>
    public static JsonNode Installation(string node)
    {
        for (var deadline = Environment.TickCount64 + ReconnectMs; ; System.Threading.Thread.Sleep(100))
        {
            if (Installations().Find(row => Names.Same(row.Str("node"), node)) is { } found) return found;
            if (Environment.TickCount64 >= deadline)
                throw new HvlabException("node-unreachable", $"{node} does not answer: it is off or cut off from the network",
                    ErrorCategory.ConnectionError, node).WithHResult(RpcServerUnavailable);
        }
    }

    const uint RpcServerUnavailable = 0x800706BA;

    public static void RequireReachable(string node) => Installation(node);

    public static void RequireClusteringFeature()
    {
        if (IsChosen && LacksClusteringFeature(Installations())) throw ClusteringFeatureMissing();
    }

    internal static bool LacksClusteringFeature(IEnumerable<JsonNode> installations) => Lacks(installations, "failover_clustering");

    internal static HvlabException ClusteringFeatureMissing() => new("feature-missing",
        $"there is no module FailoverClusters on {Current}: install the Failover Clustering feature with hvlab sconfig {Current}, entry 11",
        ErrorCategory.NotInstalled, Current);

    static bool Lacks(IEnumerable<JsonNode> installations, string flag) =>
        installations.Any(row => Names.Same(row.Str("node"), Current) && !row.Bool(flag));
}
