using System.IO;
using System.Runtime.InteropServices;
using System.Security;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>The folders and configuration files that Windows has for a VM, and for an export of it.</summary>
public static class VMLayout
{
    public const string DefaultFolder = @"C:\ProgramData\Microsoft\Windows\Hyper-V";
    public const string Machines = "Virtual Machines", HardDisks = "Virtual Hard Disks", Snapshots = "Snapshots";

    const int FileNameBytesMax = 192;
    const string Notice = "<!-- hvlab has only the identity of the VM in this file. -->";

    /// <summary>A VM's name as that of a file or folder. `file_name` in protocol/naming.py has the same rule.</summary>
    public static string FileName(string name)
    {
        var bytes = 0;
        var fitting = Regex.Replace(name, @"[<>:""/\\|?*\p{Z}-[ ]]", "_").EnumerateRunes().TakeWhile(rune => (bytes += rune.Utf8SequenceLength) <= FileNameBytesMax);
        return string.Concat(fitting).Trim(' ', '.') is { Length: > 0 } trimmed ? trimmed : "_";
    }

    /// <summary>The folder of a VM's configuration.</summary>
    public static string Folder(JsonNode vm)
    {
        if (vm.Str("path") is not { Length: > 0 } path) return DefaultFolder;
        if (vm.Str("home")?.Contains(':') == true) return vm.Bool("configuration_in_parent") ? WindowsPath.GetDirectoryName(path) : path;
        if (vm.Str("configuration_folder") is not { Length: > 0 } chosen) return path;
        var names = chosen.Split(['/', '\\'], StringSplitOptions.RemoveEmptyEntries).Select(FileName); // so that it stays on the volume
        return string.Join('\\', names.Prepend(WindowsPath.GetDirectoryName(path)));
    }

    /// <summary>The files that one configuration consists of, which depend on its version.</summary>
    static string[] Extensions(JsonNode vm)
    {
        if (!Personality.IsStrict || !Personality.Supports("vmcx_files") || !Version.TryParse(vm.Str("version"), out var version) || version.Major < 6) return [".xml"];
        return version < new Version(8, 2) ? [".vmcx", ".VMRS"] : [".vmcx", ".VMRS", ".vmgs"];
    }

    /// <summary>The files of a VM and of its checkpoints, relative to its folder.</summary>
    internal static IEnumerable<string> Configurations(Api api, JsonNode vm, bool withCheckpoints = true)
    {
        foreach (var extension in Extensions(vm)) yield return $@"{Machines}\{vm.Str("guid").ToUpperInvariant()}{extension}";
        if (!withCheckpoints || vm.Long("checkpoint_count") == 0) yield break;
        foreach (var checkpoint in api.GetOnce($"/vms/{vm.Str("name")}/checkpoints").Rows("checkpoints"))
        {
            foreach (var extension in Extensions(vm)) yield return $@"{Snapshots}\{checkpoint.Str("id").ToUpperInvariant()}{extension}";
        }
    }

    internal static string Configuration(JsonNode vm) => $"""
        <?xml version="1.0" standalone="yes"?>
        {Notice}
        <configuration>
          <properties>
            <global_id type="string">{vm.Str("guid").ToUpperInvariant()}</global_id>
            <name type="string">{SecurityElement.Escape(vm.Str("name"))}</name>
          </properties>
        </configuration>

        """;

    internal static bool IsConfiguration(string real) =>
        Path.GetExtension(real) is ".xml" or ".vmcx" or ".VMRS" or ".vmgs" && File.Exists(real) && File.ReadLines(real).Take(2).Contains(Notice);

    /// <summary>Add Windows' layout to a finished export. Its disks get a second name, which takes no space.</summary>
    public static void AddToExport(Api api, JsonNode vm, string parent, bool withCheckpoints)
    {
        var folder = Path.Join(parent, FileName(vm.Str("name")));
        if (!Directory.Exists(folder)) return; // the node is on another machine
        foreach (var name in new[] { Machines, HardDisks, Snapshots }) Directory.CreateDirectory(Path.Join(folder, name));
        FileCalls.Unfiltered(() =>
        {
            foreach (var file in Configurations(api, vm, withCheckpoints)) File.WriteAllText(Path.Join(folder, file.Replace('\\', '/')), Configuration(vm));
            var number = 0;
            foreach (var disk in vm.Rows("disks"))
            {
                if (Directory.GetFiles(folder, $"disk{++number}.vhd*") is not [var exported]) continue;
                var name = Path.Join(folder, HardDisks, Path.GetFileNameWithoutExtension(disk.Str("path")));
                if (File.Exists(name + Path.GetExtension(exported))) name += $"_{number}";
                name += Path.GetExtension(exported);
                if (link(exported, name) != 0) File.Copy(exported, name);
            }
            return true;
        });
        VolumeSpace.Touch(SystemDrive.ToWindows(folder));
    }

    [DllImport("libc")] static extern int link(string existing, string name);
}
