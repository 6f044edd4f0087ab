using System.Xml.Linq;

namespace Hvlab.Events;

/// <summary>An entry of the cluster's event log, filed in the log where Windows has such events, or one that a script wrote.</summary>
public sealed class EventLogRecord
{
    internal const string SystemLog = "System", Clustering = "Microsoft-Windows-FailoverClustering",
        OperationalLog = Clustering + "/Operational", HighAvailability = "Microsoft-Windows-Hyper-V-High-Availability",
        Vmms = "Microsoft-Windows-Hyper-V-VMMS", Worker = "Microsoft-Windows-Hyper-V-Worker", Services = "Service Control Manager", Admin = "-Admin";
    internal static readonly string[] Logs = [SystemLog, OperationalLog, HighAvailability + Admin, Vmms + Admin, Worker + Admin],
        Providers = [Clustering, HighAvailability, Vmms, Worker, Services];

    const int ServiceStopped = 7024, OutOfDiskSpace = 16060, MigrationFailed = 21502, PageSize = 1000;
    const int ResourceFailed = 1069, NodeRemoved = 1135;
    const byte Information = 4;

    /// <summary>The events in which the members report that a node was removed, isolated or quarantined, or has lost its disks.</summary>
    static readonly int[] AboutAbsentNode = [1011, NodeRemoved, 1672, 1673, 1675, 1680, 1681, 1682, 9024, 9066];

    readonly JsonNode row;
    readonly string reader;

    EventLogRecord(JsonNode row, string reader) => (this.row, this.reader) = (row, reader);

    /// <summary>Null for an event of the cluster.</summary>
    internal WrittenEvent Written { get; private init; }

    bool IsLostWithNode => Id == ResourceFailed && row["since"] is not null;

    /// <summary>An event's node is its subject. If that node is absent, the writer is the node whose log is read.</summary>
    string Writer => AboutAbsentNode.Contains(Id) || IsLostWithNode ? reader : row.Str("node") ?? reader;

    public DateTime TimeCreated => DateTime.UnixEpoch.AddSeconds(row.Double("at")).ToLocalTime();
    public int Id => (int)row.Long("id");
    public byte Level => row.Str("level") switch { "critical" => 1, "error" => 2, "warning" => 3, _ => Information };
    public string LevelDisplayName => Level switch { 1 => "Critical", 2 => "Error", 3 => "Warning", _ => "Information" };
    public string Message => row.Str("text");
    public string ProviderName => Written?.Source ?? Id switch { ServiceStopped => Services, >= 21000 => HighAvailability, >= 19000 or OutOfDiskSpace => Vmms, >= 18000 => Worker, _ => Clustering };
    public string LogName => Written?.Log ?? ProviderName switch
    {
        Clustering when Level == Information => OperationalLog,
        Clustering or Services => SystemLog,
        _ => Id == MigrationFailed ? SystemLog : ProviderName + Admin,
    };
    public string MachineName => $"{Writer}.{Node.Domain}";
    public long RecordId => row.Long("index");
    [Hidden, Newtonsoft.Json.JsonIgnore] public object Properties => Unmodelled.Read(this, "use Message");
    [Hidden, Newtonsoft.Json.JsonIgnore] public object TaskDisplayName => Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object ProcessId => Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object UserId => Unmodelled.Read(this);

    /// <summary>The event in Windows' schema. Only the events about a group's state have their EventData.</summary>
    public string ToXml()
    {
        XNamespace space = "http://schemas.microsoft.com/win/2004/08/events/event";
        var xml = Xml(space, TimeCreated.ToUniversalTime().ToString("o"));
        if (Id is >= 1200 and <= 1205 && row.Str("group") is { } group)
            xml.Add(new XElement(space + "EventData", new XElement(space + "Data", new XAttribute("Name", "ResourceGroup"), group)));
        else Unmodelled.Lacks("EventData", $"The EventData of event {Id} is not modelled by hvlab: use Message.");
        return xml.ToString(SaveOptions.DisableFormatting);
    }

    internal XElement Xml(XNamespace space, string time) => new(space + "Event", new XElement(space + "System",
        new XElement(space + "Provider", new XAttribute("Name", ProviderName)), new XElement(space + "EventID", Id),
        new XElement(space + "Level", Level), new XElement(space + "TimeCreated", new XAttribute("SystemTime", time)),
        new XElement(space + "EventRecordID", RecordId), new XElement(space + "Channel", LogName), new XElement(space + "Computer", MachineName)));

    /// <summary>All events of the node and of its cluster, oldest first.</summary>
    internal static IEnumerable<EventLogRecord> Read(string computerName)
    {
        var node = Node.Resolve(computerName);
        Node.RequireReachable(node);
        var written = new NodeEvents(node).Events.Select((entry, position) => OfScript(entry, position + 1, node)).ToList();
        return written.Count == 0 ? OfCluster(node) : OfCluster(node).Concat(written).OrderBy(record => record.TimeCreated);
    }

    static EventLogRecord OfScript(WrittenEvent entry, long index, string node)
    {
        var row = new JsonObject
        {
            ["at"] = (entry.TimeUtc - DateTime.UnixEpoch).TotalSeconds,
            ["id"] = (long)entry.Id,
            ["level"] = entry.EntryType.ToString().ToLowerInvariant(),
            ["text"] = entry.Message,
            ["index"] = index,
        };
        return new(row, node) { Written = entry };
    }

    static IEnumerable<EventLogRecord> OfCluster(string node)
    {
        if (Api.OfNode(node) is not { } api) yield break;
        for (var after = 0L; api.List($"/log?after={after}&limit={PageSize}").ToList() is [.., var last] page; after = last.Long("index"))
        {
            foreach (var row in page)
            {
                // Windows logs a removal on every node except the removed one.
                var isOwnRemoval = row.Long("id") == NodeRemoved && Names.Same(row.Str("node"), node);
                if (!isOwnRemoval) yield return new(row, node);
            }
        }
    }
}

/// <summary>The same event as Get-EventLog presents it.</summary>
public sealed class EventLogEntry(EventLogRecord record)
{
    public long Index => record.RecordId;
    public DateTime TimeGenerated => record.TimeCreated;
    public DateTime TimeWritten => record.TimeCreated;
    public EventLogEntryType EntryType => record.Written?.EntryType
        ?? record.Level switch { <= 2 => EventLogEntryType.Error, 3 => EventLogEntryType.Warning, _ => EventLogEntryType.Information };
    public string Source => record.ProviderName;
    public int EventID => record.Id;
    public long InstanceId => record.Id;
    public string Message => record.Message;
    public string MachineName => record.MachineName;
    [Hidden, Newtonsoft.Json.JsonIgnore] public object CategoryNumber => record.Written?.Category ?? Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object ReplacementStrings => record.Written == null ? Unmodelled.Read(this, "use Message") : new[] { Message };
}
