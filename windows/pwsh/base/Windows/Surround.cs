using System.IO;
using System.Management.Automation.Provider;
using System.Management.Automation.Runspaces;
using System.Reflection;

namespace Hvlab.Windows;

/// <summary>Makes every runspace of this process look like a session on a Windows node.</summary>
/// <remarks>
/// A profile or a module would shadow Restart-Computer in one runspace only, and not when it is called
/// by its module's name. So the cmdlets are replaced in the list from which all runspaces take them.
/// </remarks>
public static class Surround
{
    const string Management = "Microsoft.PowerShell.Management";

    /// <summary>The aliases that PowerShell has on Windows only, as pairs of name and command.</summary>
    static readonly string[] Aliases =
    [
        "ac", "Add-Content", "cat", "Get-Content", "compare", "Compare-Object", "cp", "Copy-Item", "cpp", "Copy-ItemProperty",
        "diff", "Compare-Object", "gcim", "Get-CimInstance", "gsv", "Get-Service", "gwmi", "Get-WmiObject", "kill", "Stop-Process",
        "ls", "Get-ChildItem", "man", "help", "mkdir", "New-Directory", "mount", "New-PSDrive", "mv", "Move-Item", "ps", "Get-Process",
        "rm", "Remove-Item", "rmdir", "Remove-Item", "sasv", "Start-Service", "sleep", "Start-Sleep", "sort", "Sort-Object",
        "spsv", "Stop-Service", "start", "Start-Process", "tee", "Tee-Object", "write", "Write-Output",
        "ping", "Invoke-Ping", "ping.exe", "Invoke-Ping",
        "sconfig", "Invoke-SConfig", "sconfig.cmd", "Invoke-SConfig", @"C:\Windows\System32\shutdown.exe", "shutdown.exe",
    ];

    static readonly (string Name, Type Type)[] Additions =
        [("New-Directory", typeof(NewDirectoryCommand)), ("Invoke-SConfig", typeof(InvokeSConfigCommand))];

    /// <summary>The types that stand in scripts for those of the same name in a namespace of .NET.</summary>
    static readonly (string Namespace, Type[] Types)[] Types =
    [
        ("System.Security.Principal", [typeof(WindowsIdentity), typeof(WindowsPrincipal), typeof(SecurityIdentifier), typeof(NTAccount)]),
        ("System.DirectoryServices.AccountManagement", [typeof(PrincipalContext), typeof(GroupPrincipal), typeof(PrincipalSearcher)]),
        ("Microsoft.Win32", [typeof(Registry), typeof(RegistryKey)]),
        ("System.Net.NetworkInformation", [typeof(Ping)]),
        ("System.Net.Sockets", [typeof(TcpClient)]),
        ("System.Management", Cim.Wmi.ManagementTypes),
        ("Microsoft.Management.Infrastructure", [typeof(Cim.CimInstance), typeof(Cim.CimSession)]),
        // Ansible makes these names type accelerators, which would hide the classes of our assembly.
        ("Ansible.Windows.Process", [typeof(Ansible.Process.ProcessUtil)]),
        ("Ansible.Windows.SCManager", [typeof(Ansible.Windows.SCManager.Service)]),
    ];

    /// <summary>Our cmdlet for each built-in one that it replaces.</summary>
    static readonly Dictionary<Type, Type> replacements = [];

    /// <summary>Install the surround for all runspaces that are created from now on.</summary>
    internal static void Install()
    {
        Boundary.Install();
        ProcessStarts.Install();
        FileCalls.Filter = new DiskFiles();
        ReplaceManagementCmdlets();
        var core = typeof(PSObject).Assembly;
        Replace(core, "Invoke-Command", typeof(InvokeCommandCommand));
        Replace(core, "New-PSSession", typeof(NewPSSessionCommand));
        Replace(core, "Enter-PSSession", typeof(EnterPSSessionCommand));
        Replace(core, "Exit-PSSession", typeof(ExitPSSessionCommand));
        var aliases = new List<SessionStateAliasEntry>();
        for (var at = 0; at < Aliases.Length; at += 2) aliases.Add(new(Aliases[at], Aliases[at + 1]));
        foreach (var (name, type) in Additions) // aliases must be listed with some cmdlet
            Internals.CachedCmdlets(core)[name] = new(new(name, type, null), name == Additions[0].Name ? aliases : null);
        foreach (var (space, types) in Types)
        {
            foreach (var type in types) Redirect($"{space}.{type.Name}", type);
        }
        if (ScriptClock.IsShared) Redirect("System.Diagnostics.Stopwatch", typeof(ScriptStopwatch));
        if (Rehearsal.Offline.IsOn) GoOffline();
        foreach (var (name, type) in Cim.Wmi.Accelerators) Redirect(name, type);
        foreach (var name in DirectoryService.TypeNames) Redirect(name, typeof(DirectoryService));
        Internals.CachedProviders(core)[RegistryProvider.Name] = RegistryProvider.Entry;
        Internals.CachedProviders(core)[RunspaceSetup.Name] = new(RunspaceSetup.Name, typeof(RunspaceSetup), null);
    }

    /// <summary>Install the surround in a pwsh that is already running, and in its children. LoadBase.ps1 calls this.</summary>
    public static void InstallInRunningSession(string sources, EngineIntrinsics engine)
    {
        Install();
        Environment.SetEnvironmentVariable("DOTNET_STARTUP_HOOKS", typeof(Surround).Assembly.Location);
        ModulePath.PutFirst(Path.GetFullPath("../modules", sources));
        Environment.SetEnvironmentVariable("HVLAB_CATALOGUE", Path.GetFullPath("../catalogue", sources));
        // This runspace has copied its providers and cmdlets already.
        Internals.AddProvider(engine.SessionState, RegistryProvider.Entry);
        ScriptBlock.Create($"Import-Module {Management} -Force -Global").Invoke();
        engine.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            var found = (lookup.Command as AliasInfo)?.ResolvedCommand ?? lookup.Command;
            if (found is CmdletInfo { ImplementingType: { } type } && replacements.TryGetValue(type, out var ours)) lookup.Command = new CmdletInfo(found.Name, ours);
        };
        foreach (var (name, type) in Additions)
        {
            var forward = $"function global:{name} {{ & ([Management.Automation.CmdletInfo]::new('{name}', [{type.FullName}])) @args }}";
            engine.InvokeCommand.InvokeScript(forward);
        }
        for (var at = 0; at < Aliases.Length; at += 2)
            ScriptBlock.Create("Set-Alias $args[0] $args[1] -Scope Global -Force -WhatIf:$false").Invoke(Aliases[at], Aliases[at + 1]);
        try
        {
            _ = Node.Current; // sets COMPUTERNAME
            RunspaceSetup.Apply(engine.SessionState);
            Boundary.InstallInRunningSession(engine.SessionState);
        }
        catch (HvlabException)
        {
            // Modules can be imported without a lab. The first cmdlet reports it.
        }
    }

    static void GoOffline()
    {
        Rehearsal.WebRecorder.Install();
        foreach (var name in new[] { "System.Net.Mail.SmtpClient", "Mail.SmtpClient", "SmtpClient" }) Redirect(name, typeof(Rehearsal.SmtpClient));
    }

    static void Redirect(string name, Type type)
    {
        Internals.RedirectType(name, type);
        Internals.RedirectType(name.Replace("System.", ""), type);
    }

    static void ReplaceManagementCmdlets()
    {
        var management = Assembly.Load("Microsoft.PowerShell.Commands.Management");
        Replace(management, "Restart-Computer", typeof(RestartComputerCommand));
        Replace(management, "Stop-Computer", typeof(StopComputerCommand));
        Replace(management, "Test-Connection", typeof(TestConnectionCommand));
        Replace(management, "Join-Path", typeof(JoinPathCommand));
        Replace(management, "Split-Path", typeof(SplitPathCommand));
        Replace(management, "Convert-Path", typeof(ConvertPathCommand));
        Replace(management, "Get-Item", typeof(GetItemCommand));
        Replace(management, "New-Item", typeof(NewItemCommand));
        Replace(management, "Get-ChildItem", typeof(GetChildItemCommand));
        Replace(management, "Rename-Item", typeof(RenameItemCommand));
        Replace(management, "Get-Content", typeof(GetContentCommand));
        Replace(management, "Set-Content", typeof(SetContentCommand));
        Replace(management, "Add-Content", typeof(AddContentCommand));
        System.Text.Encoding.RegisterProvider(new ByteEncoding());
        Replace(management, "Get-TimeZone", typeof(GetTimeZoneCommand));
    }

    static void Replace(Assembly assembly, string name, Type cmdlet)
    {
        var cmdlets = Internals.CachedCmdlets(assembly);
        var (original, aliases) = cmdlets[name];
        replacements[original.ImplementingType] = cmdlet;
        cmdlets[name] = new(new(name, cmdlet, original.HelpFileName), aliases);
    }
}

/// <summary>A provider without drives, because starting providers is the only hook that runs in every new runspace.</summary>
[CmdletProvider(Name, ProviderCapabilities.None)]
public sealed class RunspaceSetup : CmdletProvider
{
    public const string Name = "Hvlab";

    protected override ProviderInfo Start(ProviderInfo providerInfo)
    {
        ModulePath.RestoreFirst();
        Apply(SessionState);
        Shell.DiagnosticsToStandardError.Install(Host);
        return providerInfo;
    }

    internal static void Apply(SessionState session)
    {
        SystemDrive.Mount(session);
        Rehearsal.Stubs.Install(session); // first, so that the other hooks see a stub and not what it replaces
        Rehearsal.Offline.Install(session);
        Rehearsal.ChangingCommands.Install(session);
        Boundary.Install(session);
        session.InvokeCommand.PostCommandLookupAction += OnCommandFound;
        session.InvokeCommand.PostCommandLookupAction += Preamble.OnCommandFound;
        ProcessStarts.Install(session);
        AbsentCommand.Install(session);
        ClusteringTools.Install(session);
        ClockCommands.Install(session);
        ScriptWatch.Install(session);
    }

    static void OnCommandFound(object sender, CommandLookupEventArgs lookup)
    {
        if (lookup.Command is ExternalScriptInfo script) Decode(script);
    }

    /// <summary>Read scripts that Windows PowerShell accepts and PowerShell 7 would garble.</summary>
    static void Decode(ExternalScriptInfo script)
    {
        if (!script.Path.EndsWith(".ps1", StringComparison.OrdinalIgnoreCase)) return; // -File may name a pipe
        try
        {
            var bytes = File.ReadAllBytes(script.Path);
            if (ScriptClock.IsShared || TextFile.Utf16(bytes) != null || !System.Text.Unicode.Utf8.IsValid(bytes))
                Internals.SetText(script, ClockCommands.Redirect(TextFile.Decode(bytes)));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // PowerShell reports it when it reads the file itself.
        }
    }
}
