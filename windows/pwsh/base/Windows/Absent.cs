using System.Management.Automation.Runspaces;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Stands in for a command of a part of Windows that hvlab leaves out, and fails with the name of that part.</summary>
/// <remarks>It is in no module, so a script that asks Get-Command or Get-Module still learns that the part is absent.</remarks>
public sealed class AbsentCommand : PSCmdlet
{
    internal const string ActiveDirectory = "Active Directory";

    [Parameter(ValueFromPipeline = true)] public PSObject InputObject { get; set; }
    [Parameter(ValueFromRemainingArguments = true, Position = 0)] public object[] Arguments { get; set; }

    static string PartOf(string command) => command == "New-Object" ? "COM"
        : Catalogue.Find("host", "command", command.EndsWith(".exe", StringComparison.OrdinalIgnoreCase) ? command[..^4] : command)?.Text;

    internal static string Message(string part, string what) => $"hvlab does not emulate {part}: test {what} on Windows";

    protected override void BeginProcessing()
    {
        var name = MyInvocation.MyCommand.Name;
        var call = name == "New-Object" ? "New-Object -ComObject" : name;
        if (call == name) new Rehearsal.Stub("command", name).Suggest();
        var error = Unmodelled.Missing(call, new CommandNotFoundException(Message(PartOf(name), call)) { CommandName = name });
        var record = new ErrorRecord(error, nameof(CommandNotFoundException), ErrorCategory.ObjectNotFound, name);
        if (!StartsTask(name)) ThrowTerminatingError(record);
        Internals.StopOnError(this);
        WriteError(record);
    }

    /// <summary>Such an error ends the script unless it is caught, because the next lines would wait for ever for the task.</summary>
    bool StartsTask(string command) => Names.Same(command, "Start-ScheduledTask")
        || (Arguments ?? []).Any(argument => $"{argument}".StartsWith("Schedule.Service", StringComparison.OrdinalIgnoreCase));

    internal static void Install(SessionState session)
    {
        session.InvokeCommand.CommandNotFoundAction += (_, lookup) =>
        {
            if (PartOf(lookup.CommandName) != null) Use(lookup.CommandName, lookup);
        };
        session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            if (lookup.Command is CmdletInfo { Name: "New-Object" } && AsksForCom()) Use("New-Object", lookup);
        };
    }

    static void Use(string name, CommandLookupEventArgs lookup) => lookup.Command = new CmdletInfo(name, typeof(AbsentCommand));

    /// <summary>New-Object has no -ComObject on Linux and cannot be subclassed, so this reads the statement that is running.</summary>
    static bool AsksForCom() => Runspace.DefaultRunspace?.Debugger?.GetCallStack().FirstOrDefault()?.Position.Text is { } statement
        && statement.Contains("-Com", StringComparison.OrdinalIgnoreCase)
        && Regex.IsMatch(statement, @"^[^{]*New-Object\s+-Com", RegexOptions.IgnoreCase);
}

/// <summary>Stands for [adsi], [adsisearcher] and their classes.</summary>
public sealed class DirectoryService
{
    internal static readonly string[] TypeNames =
        ["adsi", "adsisearcher", "System.DirectoryServices.DirectoryEntry", "System.DirectoryServices.DirectorySearcher"];

    public DirectoryService() : this(null) { }

    public DirectoryService(string path) =>
        throw Unmodelled.Missing("ADSI",
            new HvlabException("unsupported", AbsentCommand.Message(AbsentCommand.ActiveDirectory, "ADSI"), ErrorCategory.NotImplemented, path));
}
