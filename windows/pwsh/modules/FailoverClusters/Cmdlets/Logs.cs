using System.Text.RegularExpressions;

namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterLogBody : ScopedCmdlet
{
    const int PageSize = 500;

    /// <summary>The label of each event level, and the lowest ClusterLogLevel that shows it.</summary>
    static readonly Dictionary<string, (string Label, int LogLevel)> Levels = new()
    {
        ["critical"] = ("ERR  ", 1),
        ["error"] = ("ERR  ", 1),
        ["warning"] = ("WARN ", 2),
        ["info"] = ("INFO ", 3),
    };

    public string[] Node { get; set; }
    public string Destination { get; set; } = ".";
    public uint? TimeSpan { get; set; }
    public SwitchParameter UseLocalTime { get; set; }
    public SwitchParameter SkipClusterState { get; set; }

    private protected override void Run()
    {
        var patterns = ClusterNode.PlainNames(Node ?? Targets<ClusterNode>([Names.All], "node"));
        var members = Api.List($"/nodes").Select(row => row.Str("name")).ToList();
        var events = ReadEvents();
        Each(patterns, pattern =>
        {
            foreach (var node in Names.Select(members, name => name, pattern, "unknown-node", "node"))
            {
                var lines = events.Where(row => (row.Str("node") ?? node) == node).Select(Line);
                WriteFile($"{Destination}/{node}_cluster.log", string.Concat(lines));
            }
        });
    }

    List<JsonNode> ReadEvents()
    {
        var logLevel = Api.List($"/cluster/properties?all=true")
            .First(row => row.Str("name") == nameof(PowerShell.Cluster.ClusterLogLevel)).Long("value");
        var since = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() / 1000.0 - 60.0 * TimeSpan;
        var events = new List<JsonNode>();
        for (long after = 0; Api.List($"/log?after={after}&limit={PageSize}").ToList() is [.., var last] page;)
        {
            events.AddRange(page.Where(
                row => !(row.Double("at") < since) && Levels[row.Str("level")].LogLevel <= logLevel));
            after = last.Long("index");
        }
        return events;
    }

    /// <summary>Formats an event as in cluster.log, with its term and index as process and thread.</summary>
    string Line(JsonNode row)
    {
        var at = DateTimeOffset.FromUnixTimeMilliseconds((long)(row.Double("at") * 1000));
        var component = row["group"] is not null ? "RCM" : row["node"] is not null ? "NODE" : "CORE";
        var text = Regex.Replace(row.Str("text"), @"[\p{C}\p{Zl}\p{Zp}-[\p{Cs}]]", found => $"\\u{(int)found.Value[0]:x4}");
        return FormattableString.Invariant(
            $"{row.Long("term"):x8}.{row.Long("index"):x8}::{(UseLocalTime ? at.ToLocalTime() : at):yyyy/MM/dd-HH:mm:ss.fff}")
            + $" {Levels[row.Str("level")].Label} [{component}] {row.Long("id")}: {text}\n";
    }
}

public abstract class SetClusterLogBody : ScopedCmdlet
{
    public int? Level { get; set; }
    public int? Size { get; set; }

    private protected override void Run()
    {
        RequireClusterInput();
        var (cluster, values) = (new Cluster(Connection), new Dictionary<string, object>());
        if (Level is not null)
            values[nameof(cluster.ClusterLogLevel)] = Level;
        if (Size is not null)
            values[nameof(cluster.ClusterLogSize)] = Size;
        if (values.Count == 0)
            throw ClusterCmdletException.Usage("Specify -Level or -Size.");
        if (!ShouldProcess(Connection.Identity.Str("name"), $"Set {string.Join(", ", values.Keys)}"))
            return;
        cluster.Change(values, WriteWarning);
        WriteObject(cluster);
    }
}
