#nullable enable
using System.IO;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Chooses the tables in which files and remote objects are printed.</summary>
static class Views
{
    /// <summary>The getters of each module, whose objects a remote command may return.</summary>
    static readonly (string Module, string Getter)[] Getters =
        [("Hyper-V", @"\bGet-(VM|VHD)"), ("FailoverClusters", @"\bGet-Cluster")];

    /// <summary>List files with Mode and Length. The Unix view returns whenever formats are loaded.</summary>
    public static void UseWindowsFileView() => Internals.RemoveView("childrenWithUnixStat");

    /// <summary>Load the tables of the modules that a remote command uses, as a session on a node has them.</summary>
    public static void LoadFor(PSCmdlet cmdlet, string command)
    {
        foreach (var (module, getter) in Getters)
        {
            if (!Regex.IsMatch(command, getter, RegexOptions.IgnoreCase)) continue;
            var name = $"{module}.Format.ps1xml";
            var loaded = System.Management.Automation.Runspaces.Runspace.DefaultRunspace.InitialSessionState.Formats;
            if (loaded.Any(format => Path.GetFileName(format.FileName) == name)) continue;
            var candidates = ModulePath.Folders.Select(folder => Path.Join(folder, module, name));
            if (candidates.FirstOrDefault(File.Exists) is { } file)
                cmdlet.InvokeCommand.InvokeScript("Update-FormatData -AppendPath $args[0] -WhatIf:$false", file);
        }
    }
}
