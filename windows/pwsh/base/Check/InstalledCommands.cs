namespace Hvlab.Check;

/// <summary>The commands that a script would find. Importing a module runs its code, so only hvlab's and PowerShell's are imported.</summary>
sealed class InstalledCommands
{
    const string Setup = """
        Import-Module -Global Microsoft.PowerShell.Utility, Microsoft.PowerShell.Management, Microsoft.PowerShell.Security, Microsoft.PowerShell.Archive
        Import-Module -Global ([IO.Directory]::GetDirectories($args[0])) -DisableNameChecking -ErrorAction Stop
        $global:PSModuleAutoLoadingPreference = 'None'
        """;

    readonly CommandInvocationIntrinsics commands = Internals.RunningSession().InvokeCommand;
    readonly Dictionary<string, CommandInfo> known = new(StringComparer.OrdinalIgnoreCase);
    List<PSModuleInfo> modules;
    HashSet<string> exported;

    public InstalledCommands() => commands.InvokeScript(Setup, ModulePath.Folders[0]);

    List<PSModuleInfo> Available => modules ??= [.. commands.InvokeScript("Get-Module -ListAvailable").Select(module => (PSModuleInfo)module.BaseObject)];

    /// <summary>The command behind a name or an alias, or null.</summary>
    public CommandInfo Find(string name)
    {
        if (known.TryGetValue(name, out var command)) return command;
        var types = CommandTypes.Alias | CommandTypes.Function | CommandTypes.Cmdlet | CommandTypes.Application;
        command = commands.GetCommands(name, types, nameIsPattern: false).FirstOrDefault();
        if (command == null && Windows.WindowsPrograms.StandInForCommand(name) is { } standIn)
            command = commands.GetCommand(standIn, CommandTypes.Application);
        return known[name] = command is AliasInfo alias ? Find(alias.Definition) : command;
    }

    public bool HasModule(string name) => Available.Exists(module => Names.Same(module.Name, name));

    public bool IsInOtherModule(string command) =>
        (exported ??= new(Available.SelectMany(module => module.ExportedCommands.Keys), StringComparer.OrdinalIgnoreCase)).Contains(command);
}
