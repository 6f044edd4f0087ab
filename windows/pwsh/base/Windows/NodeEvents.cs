using Hvlab.Windows;

namespace Hvlab.Events;

public enum EventLogEntryType { Error = 1, Warning = 2, Information = 4, SuccessAudit = 8, FailureAudit = 16 }

public sealed record EventSource(string Name, string Log);

public sealed record WrittenEvent(Guid Key, DateTime TimeUtc, string Log, string Source, int Id, EventLogEntryType EntryType, short Category, string Message);

/// <summary>The event logs, sources and events that scripts have added to one node. They are kept on its drive.</summary>
public sealed class NodeEvents
{
    public const string Application = "Application";
    const int MessageLengthMax = 32766;

    static readonly string[] BuiltInLogs = [Application, "System"];

    readonly string node;
    readonly NodeRecords<EventSource> sources;
    readonly NodeRecords<WrittenEvent> events;

    public NodeEvents(string computerName)
    {
        node = Node.Resolve(computerName);
        if (!Node.MeansLocal(computerName)) Node.RequireReachable(node);
        sources = new(node, "EventSources");
        events = new(node, "Events");
    }

    /// <summary>As on Windows, each log is also a source of its own name.</summary>
    public List<EventSource> Sources => [.. BuiltInLogs.Select(log => new EventSource(log, log)), .. sources.All];

    public List<string> Logs => [.. Sources.Select(source => source.Log).Distinct()];

    /// <summary>Oldest first.</summary>
    public List<WrittenEvent> Events => [.. events.All.OrderBy(written => written.TimeUtc)];

    public EventSource FindSource(string name) => Sources.Find(source => Names.Same(source.Name, name));

    public string FindLog(string name) => Logs.Find(log => Names.Same(log, name));

    /// <summary>Register a source, and create its log if that is new.</summary>
    public void Register(string source, string log)
    {
        var existing = FindLog(log);
        if ((FindSource(source) ?? (existing == null ? FindSource(log) : null)) is { } taken)
            throw new HvlabException("source-exists", $"the source {taken.Name} is already registered on {node}", ErrorCategory.InvalidOperation, source);
        if (existing == null) sources.Put(log, new(log, log));
        sources.Put(source, new(source, existing ?? log));
    }

    public void Write(string log, string source, int id, EventLogEntryType entryType, short category, string message)
    {
        log = RequireLog(log);
        var registered = RequireSource(source);
        if (registered.Log != log)
            throw new HvlabException("unknown-source", $"the source {source} writes to {registered.Log}, not to {log}", ErrorCategory.InvalidOperation, source);
        if (id is < 0 or > ushort.MaxValue || message.Length > MessageLengthMax)
            throw new HvlabException("bad-event", $"an event has an id up to {ushort.MaxValue}, and at most {MessageLengthMax} characters", ErrorCategory.InvalidArgument);
        var key = Guid.NewGuid();
        events.Put($"{key}", new(key, DateTime.UtcNow, log, registered.Name, id, entryType, category, message));
    }

    public void RemoveSource(string name)
    {
        if (FindLog(name) != null)
            throw new HvlabException("bad-event", $"{name} is the name of a log: remove the log instead", ErrorCategory.InvalidOperation, name);
        sources.Remove(RequireSource(name).Name);
    }

    public void RemoveLog(string name)
    {
        var log = RequireLog(name);
        if (BuiltInLogs.Contains(log))
            throw new HvlabException("not-supported", $"hvlab cannot remove the log {log}: remove its sources", ErrorCategory.NotImplemented, name);
        foreach (var written in Events.Where(written => written.Log == log)) events.Remove($"{written.Key}");
        foreach (var source in Sources.Where(source => source.Log == log)) sources.Remove(source.Name);
    }

    string RequireLog(string name) => FindLog(name) ?? throw HvlabException.Unknown("unknown-log", "event log", name, Logs);

    EventSource RequireSource(string name) => FindSource(name)
        ?? throw new HvlabException("unknown-source", $"{node} has no event source {name}: register it with New-EventLog", ErrorCategory.InvalidOperation, name);
}

/// <summary>Stands in for the static methods of [Diagnostics.EventLog] in scripts.</summary>
public static class EventLogMethods
{
    public static bool Exists(string logName, string machineName = ".") => new NodeEvents(machineName).FindLog(logName) != null;
    public static bool SourceExists(string source, string machineName = ".") => new NodeEvents(machineName).FindSource(source) != null;
    public static string LogNameFromSourceName(string source, string machineName) => new NodeEvents(machineName).FindSource(source)?.Log ?? "";
    public static void DeleteEventSource(string source, string machineName = ".") => new NodeEvents(machineName).RemoveSource(source);
    public static void Delete(string logName, string machineName = ".") => new NodeEvents(machineName).RemoveLog(logName);

    public static void CreateEventSource(string source, string logName, string machineName = ".") =>
        new NodeEvents(machineName).Register(source, string.IsNullOrEmpty(logName) ? NodeEvents.Application : logName);

    /// <summary>Unlike Write-EventLog, this registers a source that is new.</summary>
    public static void WriteEntry(string source, string message, object type = null, int eventID = 0, short category = 0)
    {
        var entryType = LanguagePrimitives.ConvertTo<EventLogEntryType>($"{type ?? "Information"}");
        if (!SourceExists(source)) CreateEventSource(source, NodeEvents.Application);
        new NodeEvents(".").Write(LogNameFromSourceName(source, "."), source, eventID, entryType, category, message);
    }
}
