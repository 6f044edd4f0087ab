using System.Management.Automation.Language;
using System.Management.Automation.Runspaces;

namespace Hvlab;

/// <summary>A line of a user's script.</summary>
/// <param name="Script">The script's path, or "" for code that is in no file.</param>
/// <param name="Line">Counted from 1, or 0 if it is unknown.</param>
public sealed record ScriptPlace(string Script, int Line)
{
    /// <summary>The innermost line of the user's code that this thread is running.</summary>
    public static ScriptPlace Current => Of(RunningStatement());

    internal static ScriptPlace Of(IScriptExtent extent) => HasFile(extent)
        ? new(extent.File, extent.StartLineNumber)
        : Origins.Find(extent) ?? new("", extent?.StartLineNumber ?? 0);

    /// <summary>The frames of this thread's scripts, innermost first.</summary>
    internal static IEnumerable<CallStackFrame> Frames => Runspace.DefaultRunspace is { RunspaceIsRemote: false, Debugger: { } debugger }
        ? debugger.GetCallStack().Where(frame => frame.Position is { StartLineNumber: > 0 })
        : [];

    /// <summary>Code without a file, as from Invoke-Expression or a script property, counts as a part of its caller.</summary>
    internal static IScriptExtent RunningStatement()
    {
        var statements = Frames.Select(frame => frame.Position).Where(extent => !IsTooling(extent)).ToList();
        return statements.Find(HasFile) ?? statements.Find(extent => WholeText(extent) == WholeText(statements[^1]));
    }

    /// <summary>Whether the code belongs to hvlab's modules, to PowerShell or to Pester.</summary>
    internal static bool IsTooling(IScriptExtent extent) => extent?.File is { } file && IsTooling(file);

    internal static bool IsTooling(string file) =>
        IsInHvlab(file) || file.Contains("/Pester/") || file.EndsWith("/Pester.psm1", StringComparison.Ordinal)
        || file.StartsWith(AppContext.BaseDirectory, StringComparison.Ordinal) || file.StartsWith(Modules.Cache, StringComparison.Ordinal);

    /// <summary>A user's project can have folders of the same names, but not hvlab's loader in them.</summary>
    static bool IsInHvlab(string file)
    {
        const string package = "/windows/pwsh/";
        var at = file.LastIndexOf(package, StringComparison.Ordinal);
        return at >= 0 && System.IO.File.Exists(file[..(at + package.Length)] + "base/LoadBase.ps1");
    }

    internal static bool HasFile(IScriptExtent extent) => !string.IsNullOrEmpty(extent?.File);

    internal static string WholeText(IScriptExtent extent) => extent?.StartScriptPosition.GetFullScript() ?? "";

    public override string ToString() => Script == "" ? $"line {Line}" : $"{Script}:{Line}";
}
