namespace Hvlab.Events;

[Cmdlet(VerbsCommon.New, "EventLog")]
[Help("Registers event sources on a node, and creates their log if it is new.", Examples = ["New-EventLog Application Nightly"])]
public sealed class NewEventLogCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, HelpMessage = "Application, System or a log of your own."), Alias("LN")]
    public string LogName { get; set; }

    [Parameter(Position = 1, Mandatory = true, HelpMessage = "Names of the new sources."), Alias("SRC")]
    public string[] Source { get; set; }

    [Parameter(Position = 2, HelpMessage = "Nodes. Default: the session's."), Alias("CN"), ValidateNotNullOrEmpty]
    public string[] ComputerName { get; set; } = ["."];

    protected override void Process() => ForEach(ComputerName, computer => ForEach(Source, source => new NodeEvents(computer).Register(source, LogName)));
}

[Cmdlet(VerbsCommunications.Write, "EventLog")]
[Help("Writes an event to a log of one node.", Examples = ["Write-EventLog Application Nightly 77 Information finished"])]
public sealed class WriteEventLogCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, HelpMessage = "The log of the source."), Alias("LN")]
    public string LogName { get; set; }

    [Parameter(Position = 1, Mandatory = true, HelpMessage = "A source from New-EventLog."), Alias("SRC")]
    public string Source { get; set; }

    [Parameter(Position = 2, Mandatory = true, HelpMessage = "From 0 to 65535."), Alias("ID", "EID")]
    public int EventId { get; set; }

    [Parameter(Position = 3, HelpMessage = "Default: Information."), Alias("ET")]
    public EventLogEntryType EntryType { get; set; } = EventLogEntryType.Information;

    [Parameter(Position = 4, Mandatory = true, HelpMessage = "The event's text."), Alias("MSG")]
    public string Message { get; set; }

    [Parameter(HelpMessage = "The number of the task category.")]
    public short Category { get; set; } = 1;

    [Parameter(HelpMessage = "Ignored."), Alias("RD")]
    public byte[] RawData { get; set; }

    [Parameter(HelpMessage = "The node. Default: the session's."), Alias("CN")]
    public string ComputerName { get; set; }

    protected override void Process()
    {
        Unmodelled.Parameters(this, nameof(RawData));
        new NodeEvents(ComputerName).Write(LogName, Source, EventId, EntryType, Category, Message);
    }
}

[Cmdlet(VerbsCommon.Remove, "EventLog", DefaultParameterSetName = "Default", SupportsShouldProcess = true)]
[Help("Removes logs or sources that New-EventLog has made.", Examples = ["Remove-EventLog -Source Nightly"])]
public sealed class RemoveEventLogCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, ParameterSetName = "Default", HelpMessage = "Logs, with their sources and events."), Alias("LN")]
    public string[] LogName { get; set; } = [];

    [Parameter(Mandatory = true, ParameterSetName = "Source", HelpMessage = "Sources. Their events stay."), Alias("SRC")]
    public string[] Source { get; set; } = [];

    [Parameter(Position = 1, HelpMessage = "Nodes. Default: the session's."), Alias("CN"), ValidateNotNullOrEmpty]
    public string[] ComputerName { get; set; } = ["."];

    protected override void Process() => ForEach(ComputerName, computer =>
    {
        var events = new NodeEvents(computer);
        ForEach(LogName.Where(log => ShouldProcess(log)), events.RemoveLog);
        ForEach(Source.Where(source => ShouldProcess(source)), events.RemoveSource);
    });
}
