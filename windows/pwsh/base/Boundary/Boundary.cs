using System.Collections;
using System.IO;
using System.Runtime.ExceptionServices;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Keeps Linux from showing through. Imports works below all managed code; the rest changes what scripts see.</summary>
/// <remarks>Inside .NET, a path on C: is the Linux path of the node's folder, so that programs and the runtime can use it.</remarks>
static class Boundary
{
    const string PropertiesMissing = "FullName is a Linux path", StandInsMissing = "[IO.Path] and [Environment] are those of Linux";
    const string CaseMatters = "names of environment variables are case-sensitive";

    public static void Install()
    {
        if (Environment.GetEnvironmentVariable("HVLAB_DRIVES") != null) SystemDrive.Choose(); // pwsh -File C:\a.ps1 comes before any runspace
        Try(CaseMatters, () =>
        {
            Internals.CachedCmdlets(typeof(PSObject).Assembly);
            var providers = Internals.CachedProviders(typeof(PSObject).Assembly);
            providers[VariableProvider.Name] = new(VariableProvider.Name, typeof(VariableProvider), providers[VariableProvider.Name].HelpFileName);
        });
        Try(".NET does not know the node's name, names on C: are case-sensitive, and links may lead off it", () =>
        {
            Imports.Load();
            FileCalls.Install();
            NodeEnvironment.ReplaceHostName();
        });
        Try(StandInsMissing, StandIns.Install);
        AppDomain.CurrentDomain.FirstChanceException += Reword;
        AppDomain.CurrentDomain.FirstChanceException += ErrorWatch.OnThrown;
        Try("unknown properties are not listed as gaps", MemberWatch.Install);
    }

    /// <summary>Install the part that each runspace has of its own.</summary>
    public static void Install(SessionState session)
    {
        Try("errors name Linux paths", () => Internals.SetValue(session.PSVariable.Get("Error"), new ErrorList(session.PSVariable.GetValue("Error"))));
        session.InvokeCommand.LocationChangedAction += (_, change) => CorrectCase(change.NewPath);
        void LimitLocation() => Try(".. may lead out of a share", () => ParentFolders.LimitLocation(session));
        session.InvokeCommand.LocationChangedAction += (_, _) => LimitLocation();
        Try(".. may lead out of the start folder's drive", () => Internals.WhenOpen(session, _ => LimitLocation()));
        session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            if (((lookup.Command as AliasInfo)?.ResolvedCommand ?? lookup.Command) is CmdletInfo cmdlet)
                Try("cmdlets take a share for a Linux path", () => PathParameters.Prepare(cmdlet));
            if (lookup.Command is CmdletInfo { Verb: "Out" or "Format", Noun: not "Null" }) Try("files are listed with Unix modes", Views.UseWindowsFileView);
        };
        session.InvokeCommand.CommandNotFoundAction += (_, lookup) =>
        {
            if (NetworkPaths.IsNetworkPath(lookup.CommandName))
                lookup.Command = session.InvokeCommand.GetCommand(NetworkPaths.ToAlias(lookup.CommandName), CommandTypes.ExternalScript);
        };
        Try(PropertiesMissing, () => Internals.WhenOpen(session, runspace => Try(PropertiesMissing, () => Internals.AddTypes(runspace, PathProperties.Types()))));
    }

    /// <summary>A path as the running script is to see it.</summary>
    public static string Show(string path) => SystemDrive.ToShown(path) is var shown && shown != path && !IsHidden ? shown : path;

    /// <summary>Compress-Archive and Expand-Archive are scripts too, but they compare paths with those of the provider.</summary>
    public static bool IsHidden => Internals.RunningModule()?.Name == "Microsoft.PowerShell.Archive";

    /// <summary>A program starts in the current location, and its chdir cannot be replaced.</summary>
    static void CorrectCase(PathInfo location)
    {
        if (location.Drive is { Root: "/" } linux) linux.CurrentLocation = ScriptFolders.Find(location.ProviderPath).TrimStart('/');
        if (location.Drive is not { Name: "C" } drive || drive.Root != SystemDrive.Current) return;
        drive.CurrentLocation = SystemDrive.ToWindows(SystemDrive.ToReal(location.ProviderPath))[3..].Replace('\\', '/');
    }

    /// <summary>Change what a runspace has set up before the boundary was installed.</summary>
    public static void InstallInRunningSession(SessionState session)
    {
        Try(CaseMatters, () => Internals.SetImplementation(session.Provider.GetOne(VariableProvider.Name), typeof(VariableProvider)));
        Try(StandInsMissing, Internals.ForgetBoundMethods);
    }

    static void Try(string consequence, Action install)
    {
        try
        {
            install();
        }
        catch (Exception error)
        {
            Console.Error.WriteLine($"hvlab: in this PowerShell, {consequence} ({error.GetBaseException().Message}): "
                + "set HVLAB_PWSH to a 64-bit PowerShell 7.5 or 7.6");
        }
    }

    /// <summary>Give an exception about a file the filter's reason, or the path as the script knows it.</summary>
    static void Reword(object sender, FirstChanceExceptionEventArgs thrown)
    {
        if (SystemDrive.Current == null) return;
        var error = thrown.Exception;
        FileCalls.Explain(error);
        if (error is PSArgumentException { ParamName: "path" } && Callers.AreNormalizingPath)
            Internals.StopCurrentCmdletOnError(); // after reporting a path that leaves the drive, it would go on with C:\ itself
        ShowPaths(error);
    }

    static void ShowPaths(Exception error)
    {
        if (error is not (PSArgumentException or IOException or UnauthorizedAccessException or ItemNotFoundException)) return;
        // A path ends at a quote or at the next path. Words after it have no slashes that could change.
        var message = Regex.Replace(error.Message, @"(?<=^|[ '""])(/|[C-Zc-z]:/)((?! /)[^'""])*", path => SystemDrive.ToShown(path.Value));
        if (message != error.Message) Internals.SetMessage(error, message);
    }

    /// <summary>$Error. It is the one place that sees the errors which providers write without throwing them.</summary>
    sealed class ErrorList(object earlier) : ArrayList((ICollection)earlier)
    {
        public override void Insert(int index, object value)
        {
            if (value is ErrorRecord record) ShowPaths(record.Exception);
            ErrorWatch.OnListed(value);
            base.Insert(index, value);
        }
    }
}
