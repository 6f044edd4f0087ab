using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>Puts a VM into the folder that a script asks for.</summary>
/// <remarks>
/// On a shared volume, hvlab's own files of a VM are always in a folder at the top. No script sees them, so a setting is enough to
/// have the VM's Path and configuration files anywhere else. Its disks have paths of their own.
/// </remarks>
static class VMFolders
{
    /// <summary>Have the configuration of a VM that was just created or moved in `wanted`, or warn that it is not.</summary>
    /// <param name="hasSubfolder">Whether Windows adds a folder of the VM's name, as New-VM -Path does.</param>
    public static void Place(Operation operation, VirtualMachine vm, string wanted, bool hasSubfolder = false)
    {
        var row = vm.Refresh();
        if (VolumePath.Parse(vm.Api, wanted) is { } place && place.Volume == row.Str("home"))
        {
            // A lenient lab keeps the folders that it has always given for the top of a volume.
            var keepsOwn = !Personality.IsStrict && IsFolderOrParent(wanted, row.Str("path"));
            var folder = keepsOwn ? "" : "/" + $"{place.Rest.Replace('\\', '/')}/{(hasSubfolder ? VMLayout.FileName(vm.Name) : "")}".Trim('/');
            if (folder != row.Str("configuration_folder")) vm.Change(more: new Dictionary<string, object> { ["configuration_folder"] = folder });
            vm.Refresh();
        }
        if (IsFolderOrParent(wanted, vm.Path)) return;
        Warn(operation, $"The files of VM {vm.Name} are in {vm.Path}, not in {wanted}: hvlab keeps a VM on a shared volume if its disk is there. "
            + "In a cluster without shared volumes, a VM without disks has no folder, so that it can run on any node.");
    }

    /// <summary>The folder of a volume for an import's disks, or null for the VM's own.</summary>
    public static string OfImportedDisks(Api api, string volume, string vm, string wanted) =>
        VolumePath.Parse(api, wanted) is { Rest: not "" } place && place.Volume == volume && !FileNameComparer.Same(place.Rest, vm) ? place.Rest.Replace('\\', '/') : null;

    /// <summary>Warn of each disk that an import or a move has not put below `wanted`.</summary>
    public static void CheckDisks(Operation operation, VirtualMachine vm, string wanted)
    {
        foreach (var path in vm.Row.Rows("disks").Select(disk => DataDrives.Show(disk.Str("full_path"))))
        {
            if (!FileNameComparer.IsBelow(path, Normalize(wanted)))
                Warn(operation, $"A disk of VM {vm.Name} is {path}, and not in {wanted}: an import takes free names on one volume, and no file moves within its volume.");
        }
    }

    static bool IsFolderOrParent(string wanted, string folder) =>
        FileNameComparer.Same(Normalize(wanted), folder) || FileNameComparer.Same(Normalize(wanted), folder[..folder.LastIndexOf('\\')]);

    static string Normalize(string path) => string.Join('\\', Paths.Normalize(path).Split(['\\', '/'], StringSplitOptions.RemoveEmptyEntries));

    static void Warn(Operation operation, string message) => operation.WarnOfGap("VM folder", message);
}
