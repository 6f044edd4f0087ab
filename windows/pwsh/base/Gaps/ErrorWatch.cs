using System.Management.Automation.Runspaces;
using System.Runtime.ExceptionServices;

namespace Hvlab;

/// <summary>Records the errors that come from what hvlab or Linux lacks, also if a script catches or silences them.</summary>
static class ErrorWatch
{
    static readonly string[] WindowsDrives = ["HKCU", "Cert", "WSMan", "AD", "IIS"];

    /// <summary>Sees what never reaches $Error: with -ErrorAction Ignore, in a property's getter, or in Test-Path.</summary>
    public static void OnThrown(object sender, FirstChanceExceptionEventArgs thrown)
    {
        if (thrown.Exception is HvlabException error && IsRefusal(error)) RecordRefusal(error);
        if (thrown.Exception is DriveNotFoundException drive) Gaps.Record(OfDrive(drive.ItemName));
    }

    public static Gap OfDrive(string name) => Array.Find(WindowsDrives, drive => Names.Same(drive, name)) is { } known
        ? new(GapKind.Missing, $"{known}:", $"hvlab has no drive {known}:.")
        : null;

    public static Gap OfType(string name) => new(GapKind.Missing, $"[{name}]", $"hvlab has no .NET type [{name}].");

    /// <summary>A cmdlet's name loads its module, but a type's name does not.</summary>
    static Gap OfUnloadedType(string name) =>
        Array.Find(Catalogue.ModuleNames, part => (Catalogue.Find(part, "type", name) ?? Catalogue.Find(part, "enum", name)) != null) is { } module
            ? new(GapKind.NotOnWindows, $"[{name}]", $"[{name}] exists only after Import-Module {module}, as on Windows.")
            : null;

    /// <summary>Sees each entry of $Error.</summary>
    public static void OnListed(object entry)
    {
        var record = entry as ErrorRecord ?? (entry as IContainsErrorRecord)?.ErrorRecord;
        if (record is null or RemotingErrorRecord || record.Exception is RemoteException) return; // the other process has recorded it
        var position = record.InvocationInfo is { ScriptLineNumber: > 0 } invocation ? Internals.PositionOf(invocation) : null;
        if (ScriptPlace.IsTooling(position)) return;
        Rehearsal.ScriptErrors.RecordIfCaught(record, position);
        if (Classify(record, entry as Exception ?? record.Exception) is not { } gap) return;
        if (gap.Kind == GapKind.NotOnWindows) Rehearsal.ScriptErrors.RecordUnbound(record);
        // A caught error is listed only at its `catch`, when the function that failed has left the stack.
        var running = ScriptPlace.RunningStatement();
        var isInScript = ScriptPlace.HasFile(position) || running == null || ScriptPlace.WholeText(position) == ScriptPlace.WholeText(running);
        Gaps.Record(gap with { Place = ScriptPlace.Of(isInScript ? position : running) });
    }

    static bool IsRefusal(HvlabException error) =>
        error.IsLabLimit || error.Category == ErrorCategory.NotImplemented
        || error.Code is "not-supported" or "unsupported" or "not-modelled" or "old-coordinator";

    static void RecordRefusal(HvlabException error)
    {
        if (error.IsGapRecorded) return;
        error.IsGapRecorded = true;
        var name = (Internals.RunningCommand() as PSCmdlet)?.MyInvocation.MyCommand.Name ?? error.Code;
        Gaps.Record(GapKind.Missing, name, error.Message);
    }

    static Gap Classify(ErrorRecord record, Exception error)
    {
        var command = record.InvocationInfo?.MyCommand;
        var id = record.FullyQualifiedErrorId.Split(',')[0];
        var cause = error.GetBaseException();
        foreach (var module in (cause as ScriptRequiresException)?.MissingPSSnapIns ?? new([])) new Rehearsal.Stub("module", module).Suggest();
        return id switch
        {
            "CommandNotFoundException" or "CouldNotAutoLoadModule" when command == null => CommandGaps.OfUnknown($"{record.TargetObject}"),
            "NamedParameterNotFound" when error is ParameterBindingException binding => CommandGaps.OfUnknownParameter(command, binding.ParameterName),
            "PositionalParameterNotFound" or "AmbiguousParameterSet" when command is CmdletInfo && Catalogue.Cmdlet(command.Name) != null =>
                new(GapKind.NotOnWindows, command.Name, $"Windows would not bind this call of {command.Name} either."),
            "Modules_ModuleNotFound" => CommandGaps.OfUnknownModule($"{record.TargetObject}"),
            "TypeNotFound" when record.TargetObject != null => OfUnloadedType($"{record.TargetObject}") ?? OfType($"{record.TargetObject}"),
            "TypeNotFound" or "ScriptRequiresMissingModules" or "ScriptRequiresUnmatchedPSEdition" or "RequiresMissingPSSnapIns" => Missing(),
            "ErrorLoadingAssembly" or "PathNotFound" when command?.Name == "Add-Type" => Missing(),
            _ when cause is PlatformNotSupportedException && $"{cause.Source}".EndsWith("AccessControl") =>
                new(GapKind.Missing, "Get-Acl", "Nodes keep no access control lists, so a file has no owner."),
            _ when cause is PlatformNotSupportedException or DllNotFoundException or EntryPointNotFoundException or TypeLoadException => Missing(),
            _ when cause is PSNotSupportedException && command is CmdletInfo => Missing(),
            _ => null,
        };

        Gap Missing() => new(GapKind.Missing, (command as CmdletInfo)?.Name ?? id, cause.Message.Split('\n')[0]);
    }
}
