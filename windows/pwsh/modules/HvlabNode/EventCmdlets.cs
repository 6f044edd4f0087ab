using System.Collections;

namespace Hvlab.Events;

[Cmdlet(VerbsCommon.Get, "WinEvent", DefaultParameterSetName = "Name")]
[OutputType(typeof(EventLogRecord))]
[Help("Gets the cluster's events, newest first.",
    Description = "Every node shows the whole cluster's log. Warnings and errors are in System, and the rest in "
        + EventLogRecord.OperationalLog + ". Hyper-V's events are in its Admin logs, apart from 21502: see -ListLog *.",
    Examples = ["Get-WinEvent -FilterHashtable @{ LogName = 'System'; Id = 1135 }", "Get-WinEvent *FailoverClustering/Operational -MaxEvents 10"])]
public sealed class GetWinEventCommand : HvlabCmdlet
{
    [Parameter(Position = 0, ValueFromPipeline = true, ParameterSetName = "Name", HelpMessage = "Names of logs.")]
    [SupportsWildcards]
    public string[] LogName { get; set; }

    [Parameter(ParameterSetName = "Name", HelpMessage = "Names of providers.")]
    [SupportsWildcards]
    public string[] ProviderName { get; set; }

    [Parameter(ParameterSetName = "Name", HelpMessage = "An XPath query on the System part of the events' XML.")]
    public string FilterXPath { get; set; }

    [Parameter(Mandatory = true, ParameterSetName = "Xml", HelpMessage = "A QueryList of such queries, as Event Viewer writes it.")]
    public System.Xml.XmlDocument FilterXml { get; set; }

    [Parameter(Position = 0, Mandatory = true, ValueFromPipeline = true, ParameterSetName = "Hashtable",
        HelpMessage = "The keys are LogName, ProviderName, Id, Level, StartTime and EndTime.")]
    public Hashtable[] FilterHashtable { get; set; }

    [Parameter(Mandatory = true, ParameterSetName = "List", HelpMessage = "List the logs with these names instead.")]
    [SupportsWildcards]
    public string[] ListLog { get; set; }

    [Parameter(HelpMessage = "At most this many events.")]
    [ValidateRange(1, int.MaxValue)]
    public int MaxEvents { get; set; } = int.MaxValue;

    [Parameter(HelpMessage = "Oldest first.")]
    public SwitchParameter Oldest { get; set; }

    [Parameter(HelpMessage = "The node. Default: the session's.")]
    [Alias("Cn")]
    public string ComputerName { get; set; }

    [Parameter(HelpMessage = "Ignored: nodes have no accounts.")]
    [Credential]
    public PSCredential Credential { get; set; }

    protected override void Process()
    {
        if (ListLog != null)
        {
            var counts = EventLogRecord.Read(ComputerName).ToLookup(record => record.LogName);
            foreach (var log in Logs(ListLog)) WriteObject(new EventLogConfiguration(log, counts[log].Count()));
            return;
        }
        var tables = FilterHashtable ?? [new() { ["LogName"] = LogName, ["ProviderName"] = ProviderName }];
        foreach (var table in tables.Where(table => table["ProviderName"] == null)) NoteUnfiltered(LanguagePrimitives.ConvertTo<string[]>(table["LogName"]));
        var filters = tables.Select(table => table.Cast<DictionaryEntry>().Where(entry => entry.Value != null).Select(Test).ToList()).ToList();
        if (FilterXPath != null) filters[0].Add(EventQuery.FromXPath(FilterXPath));
        if (FilterXml != null) filters[0].Add(EventQuery.FromXml(FilterXml, ComputerName));
        var events = EventLogRecord.Read(ComputerName).Where(record => filters.Exists(tests => tests.TrueForAll(test => test(record)))).ToList();
        if (events.Count == 0)
            throw new HvlabException("NoMatchingEventsFound", "No events were found that match the specified selection criteria.", ErrorCategory.ObjectNotFound);
        if (!Oldest) events.Reverse();
        WriteObject(events.Take(MaxEvents), enumerateCollection: true);
    }

    string[] Logs(string[] patterns) => Logs(patterns, ComputerName);

    internal static string[] Logs(string[] patterns, string computer) =>
        Select([.. EventLogRecord.Logs, .. new NodeEvents(computer).Logs], patterns, "NoMatchingLogsFound", "event log");

    internal static string[] Providers(string[] patterns, string computer)
    {
        var local = new NodeEvents(computer);
        string[] known = [.. EventLogRecord.Providers, .. local.Sources.Select(source => source.Name), .. local.Events.Select(entry => entry.Source)];
        return Select(known, patterns, "NoMatchingProvidersFound", "event provider");
    }

    /// <summary>A search of the Application log that names no source would find Windows' own events too.</summary>
    internal static void NoteUnfiltered(string[] logs)
    {
        if (logs?.Any(log => Names.Same(log, NodeEvents.Application)) == true)
            Gaps.Record(GapKind.Default, "The Application log", "In hvlab, the Application log has only the events that scripts wrote.");
    }

    static string[] Select(string[] known, string[] patterns, string code, string kind) =>
        [.. patterns.SelectMany(pattern => Unmodelled.Select(known, name => name, pattern, code, kind)).Distinct()];

    Predicate<EventLogRecord> Test(DictionaryEntry entry)
    {
        T Value<T>() => LanguagePrimitives.TryConvertTo(entry.Value, out T value) ? value
            : throw new HvlabException("invalid-filter", $"'{entry.Value}' is not a valid {entry.Key}", ErrorCategory.InvalidArgument);
        Predicate<EventLogRecord> OneOf<T>(T[] values, Func<EventLogRecord, T> field) => record => values.Contains(field(record));
        Predicate<EventLogRecord> Between(DateTime start, DateTime end) => record => start <= record.TimeCreated && record.TimeCreated <= end;
        DateTime Time() => Value<DateTime>() is { Kind: DateTimeKind.Utc } utc ? utc.ToLocalTime() : Value<DateTime>();

        return entry.Key.ToString().ToLowerInvariant() switch
        {
            "logname" => OneOf(Logs(Value<string[]>()), record => record.LogName),
            "providername" => OneOf(Providers(Value<string[]>(), ComputerName), record => record.ProviderName),
            "id" => OneOf(Value<int[]>(), record => record.Id),
            "level" => OneOf(Value<int[]>(), record => record.Level),
            "starttime" => Between(Time(), DateTime.MaxValue),
            "endtime" => Between(DateTime.MinValue, Time()),
            _ => throw Unmodelled.Missing($"The event filter '{entry.Key}'", new HvlabException("invalid-filter",
                $"hvlab cannot filter by {entry.Key}: use LogName, ProviderName, Id, Level, StartTime or EndTime", ErrorCategory.InvalidArgument)),
        };
    }
}

public sealed record EventLogConfiguration(string LogName, long RecordCount)
{
    public bool IsEnabled => true;
}

public sealed record ClassicLog(string Log, EventLogEntry[] Entries)
{
    public string LogDisplayName => Log;
}

[Cmdlet(VerbsCommon.Get, "EventLog", DefaultParameterSetName = "LogName")]
[OutputType(typeof(EventLogEntry))]
[Help("Gets the cluster's warnings and errors, or the events that scripts wrote, newest first.", Examples = ["Get-EventLog System -EntryType Error -Newest 10"])]
public sealed class GetEventLogCommand : HvlabCmdlet
{
    [Parameter(ParameterSetName = "List", HelpMessage = "List the logs instead.")]
    public SwitchParameter List { get; set; }

    [Parameter(Position = 0, Mandatory = true, ParameterSetName = "LogName", HelpMessage = "System, Application or a log from New-EventLog.")]
    [Alias("LN")]
    public string LogName { get; set; }

    [Parameter(Position = 1, HelpMessage = "Event ids.")]
    public long[] InstanceId { get; set; }

    [Parameter(HelpMessage = "Nodes. Default: the session's.")]
    [Alias("Cn")]
    public string[] ComputerName { get; set; } = ["localhost"];

    [Parameter(HelpMessage = "At most this many events.")]
    public int Newest { get; set; } = int.MaxValue;

    [Parameter(HelpMessage = "Only later events.")]
    public DateTime After { get; set; } = DateTime.MinValue;

    [Parameter(HelpMessage = "Only earlier events.")]
    public DateTime Before { get; set; } = DateTime.MaxValue;

    [Parameter(HelpMessage = "Only events of these types.")]
    public EventLogEntryType[] EntryType { get; set; }

    [Parameter(HelpMessage = "Names of providers.")]
    [SupportsWildcards]
    public string[] Source { get; set; } = ["*"];

    [Parameter(HelpMessage = "Only events whose message matches.")]
    [SupportsWildcards]
    public string Message { get; set; } = "*";

    protected override void Process() => ForEach(ComputerName, LogName == null ? WriteLogs : WriteEntries);

    void WriteLogs(string computer)
    {
        var entries = EventLogRecord.Read(computer).ToLookup(record => record.LogName, record => new EventLogEntry(record));
        foreach (var log in new NodeEvents(computer).Logs) WriteObject(new ClassicLog(log, [.. entries[log]]));
    }

    void WriteEntries(string computer)
    {
        var logs = GetWinEventCommand.Logs([LogName], computer);
        var sources = GetWinEventCommand.Providers(Source, computer);
        if (Source is ["*"]) GetWinEventCommand.NoteUnfiltered(logs);
        var message = new WildcardPattern(Message, WildcardOptions.IgnoreCase);
        WriteObject(EventLogRecord.Read(computer)
            .Where(record => logs.Contains(record.LogName)).Select(record => new EventLogEntry(record))
            .Where(entry => After < entry.TimeGenerated && entry.TimeGenerated < Before && sources.Contains(entry.Source) && message.IsMatch(entry.Message)
                && InstanceId?.Contains(entry.InstanceId) != false && EntryType?.Contains(entry.EntryType) != false)
            .Reverse().Take(Newest), enumerateCollection: true);
    }
}
