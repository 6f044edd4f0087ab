using System.IO;

namespace Hvlab;

/// <summary>What it means that a command, parameter or module is not found. Each method returns null if that is no gap.</summary>
public static class CommandGaps
{
    /// <summary>Windows has these programs too, or administrators install them there. Clear-Host runs `clear`.</summary>
    static readonly string[] PortablePrograms = ["clear", "curl", "git", "hvlab", "ping", "pwsh", "python", "python3", "scp", "sftp", "ssh", "ssh-keygen", "tar"];

    /// <summary>For a program that the node's cmd.exe does not find. windows/pwsh/command_line.py calls this.</summary>
    public static void RecordUnknown(string name) => Gaps.Record(OfUnknown(name));

    internal static bool IsStandIn(CommandInfo command) => (command as CmdletInfo)?.ImplementingType == typeof(Windows.AbsentCommand);

    internal static Gap OfUnknown(string name)
    {
        if (name.EndsWith(".ps1", StringComparison.OrdinalIgnoreCase)) return null;
        return Catalogue.Cmdlet(name) != null
            ? new(GapKind.NotOnWindows, name, $"This release of Windows has no command {name}.")
            : new(GapKind.Missing, name, $"hvlab has no command {name}.") { Stub = new("command", name) };
    }

    internal static Gap OfUnknownParameter(CommandInfo command, string parameter)
    {
        // An error without the parameter's name comes from a cmdlet's own check, which records its gap.
        if (command is not CmdletInfo cmdlet || string.IsNullOrEmpty(parameter)) return null;
        var name = $"{cmdlet.Name} -{parameter}";
        var isOnWindows = WindowsPowerShell.HasOnlyOnWindows(cmdlet.Name, parameter);
        // The signatures of our cmdlets outside the catalogue may be incomplete.
        return isOnWindows || (MemberWatch.IsOurs(cmdlet.ImplementingType) && Catalogue.Cmdlet(cmdlet.Name) == null)
            ? new(GapKind.Missing, name, $"{cmdlet.Name} has no parameter -{parameter} in hvlab.")
            : new(GapKind.NotOnWindows, name, $"{cmdlet.Name} has no parameter -{parameter} on Windows.");
    }

    internal static Gap OfUnknownModule(string name) =>
        name.IndexOfAny(['/', '\\']) >= 0 ? null : new(GapKind.Missing, name, $"hvlab has no module {name}.") { Stub = new("module", name) };

    /// <summary>A script that only asks for such a module takes another branch here than on Windows.</summary>
    internal static Gap OfWindowsModule(string name) =>
        Catalogue.Find("powershell", "module", name) is { } module && !ModulePath.Folders.Any(folder => Directory.Exists(Path.Join(folder, module.Name)))
            ? OfUnknownModule(name)
            : null;

    internal static Gap OfWindowsProgram(CommandInfo command) => command is ApplicationInfo program
        && Windows.WindowsPrograms.IsForbidden(program.Path) && Windows.WindowsPrograms.StandInFor(program.Path) == null
            ? Windows.WindowsPrograms.Refusal(program.Path)
            : null;

    internal static Gap OfProgram(CommandInfo command) => command is ApplicationInfo program
        && Path.GetDirectoryName(program.Path) is "/bin" or "/sbin" or "/usr/bin" or "/usr/sbin" && !PortablePrograms.Contains(program.Name)
            ? new(GapKind.NotOnWindows, program.Name, $"{program.Name} is a Linux program here. Windows has none of that name, or a different one.")
            : null;
}
