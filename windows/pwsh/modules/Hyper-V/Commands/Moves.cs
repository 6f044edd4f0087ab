using System.Collections;
using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>The storage parameters that Move-VM and Move-VMStorage share.</summary>
public abstract class MoveCmdlet : VMOperationCmdlet
{
    public string VirtualMachinePath { get; set; }
    public Hashtable[] Vhds { get; set; }

    /// <summary>The folder that the parameters move all files to, or null if they name none.</summary>
    private protected string Destination(VirtualMachine vm, string node, string wholePath)
    {
        if (VirtualMachinePath == null && Vhds == null) return wholePath;
        if (wholePath != null)
            throw new HvlabException("bad-request", "-DestinationStoragePath cannot be combined with -VirtualMachinePath or -Vhds", ErrorCategory.InvalidArgument);
        var volume = VirtualMachinePath == null ? null : Paths.OfFolder(vm.Api, node, VirtualMachinePath);
        bool IsMovedAlong(HardDiskDrive disk) => (Vhds ?? []).Any(pair =>
            FileNameComparer.Same(pair["SourceFilePath"]?.ToString().Replace('/', '\\'), disk.Path)
            && FileNameComparer.IsBelow($"{Paths.OfFolder(vm.Api, node, $"{pair["DestinationFilePath"]}")}/", volume, slash: '/'));
        return volume != null && vm.HardDrives.All(IsMovedAlong) ? VirtualMachinePath
            : throw Unsupported($"hvlab moves all files of VM {vm.Name} together: use -DestinationStoragePath", vm);
    }

    private protected void MoveStorage(Operation operation, VirtualMachine vm, string node, string destination)
    {
        var (name, volume) = (vm.CurrentName, Paths.OfFolder(vm.Api, node, destination));
        var wasAvailable = vm.Refresh().Bool("highly_available");
        if (volume == vm.Row.Str("home"))
            Gaps.Record(GapKind.Missing, "Move-VMStorage", "hvlab cannot move a VM's files within their volume.");
        var disk_paths = DiskPaths(vm, node, volume, destination);
        var number = vm.Api.Post($"/vms/{name}/move-storage", new { to = volume, disk_paths }).Long("move");
        var move = operation.Follow(vm.Api, () => vm.Refresh()["storage_move"], row =>
        {
            operation.ShowCopied(row);
            Operation.RequireLatest(row.Long("move"), number, $"The storage migration of VM {name}");
            return row.Str("state") == "Closed";
        }, $"/vms/{name}/cancel-storage-move");
        Operation.RequireCompleted(move, "storage-move-failed", $"The storage migration of VM {name}", vm);
        Finish(operation, vm, destination, wasAvailable);
    }

    /// <summary>The new paths of the disks below the volume or local folder, for those that do not keep theirs. Null if all do.</summary>
    /// <exception cref="HvlabException">A disk would get the path of an ordinary file.</exception>
    private protected Dictionary<string, string> DiskPaths(VirtualMachine vm, string node, string storage, string destination)
    {
        var isLocal = storage.Contains(':');
        var root = isLocal ? storage[(storage.IndexOf(':') + 1)..]
            : vm.Api.List($"/volumes").FirstOrDefault(volume => volume.Str("name") == storage).Str("path");
        var endsInOwnFolder = isLocal && FileNameComparer.Same(WindowsPath.GetFileName(root), WindowsPath.GetFileName(vm.Row.Str("path")));
        if (endsInOwnFolder) root = WindowsPath.GetDirectoryName(root);
        string Below(string path) => string.Join('/', Split(Paths.OnDriveC(node, path)).Skip(Split($"C:/{root}").Length));
        Dictionary<string, string> changed = [];
        foreach (var disk in vm.Row.Rows("disks"))
        {
            var path = NamedDestination(vm, disk) is { } named ? Below(named) : DefaultPath(disk.Str("path"), Below(destination));
            Paths.RequireNoFile(new(node, vm.Api), WindowsPath.GetFullPath($"C:/{root}/{path}"));
            if (path != disk.Str("path")) changed[$"{disk.Str("volume")}/{disk.Str("path")}"] = path;
        }
        return changed.Count == 0 ? null : changed;
    }

    static string[] Split(string path) => path.Split(['/', '\\'], StringSplitOptions.RemoveEmptyEntries);

    /// <summary>The path that -Vhds gives a disk, or null. A checkpoint's file stands for the disk below it.</summary>
    string NamedDestination(VirtualMachine vm, JsonNode disk)
    {
        bool IsSource(Hashtable pair, JsonNode file) =>
            FileNameComparer.Same($"{pair["SourceFilePath"]}".Replace('/', '\\'), DataDrives.Show(file.Str("full_path")));
        if (Vhds?.FirstOrDefault(pair => IsSource(pair, disk)) is { } found) return $"{found["DestinationFilePath"]}";
        var top = CheckpointFiles.TopOf(vm.Row, disk.Str("full_path"));
        return top != null && Vhds?.FirstOrDefault(pair => IsSource(pair, top)) is { } layer
            ? WindowsPath.Join(WindowsPath.GetDirectoryName($"{layer["DestinationFilePath"]}"), Split(disk.Str("path"))[^1])
            : null;
    }

    /// <summary>Where a disk goes in `folder`. On Windows, that is always its subfolder Virtual Hard Disks.</summary>
    static string DefaultPath(string path, string folder)
    {
        // hvlab gives the disks of all VMs the same names, so these keep their VM's folder.
        var hasOwnName = !System.Text.RegularExpressions.Regex.IsMatch(path, @"^[^/]+/disk\d+\.vhdx?$");
        var isInFolder = folder == "" || FileNameComparer.IsBelow(path, folder, slash: '/');
        if (isInFolder && !(hasOwnName && Personality.IsStrict)) return path;
        return $"{folder}/{(hasOwnName ? $"{VMLayout.HardDisks}/{Split(path)[^1]}" : path)}".TrimStart('/');
    }

    private protected void Finish(Operation operation, VirtualMachine vm, string destination, bool wasAvailable)
    {
        // On Windows the configuration goes to the destination itself, not to a folder with the VM's name.
        var row = vm.Refresh();
        var isInParent = row.Str("home").Contains(':') && !FileNameComparer.Same(row.Str("path"), destination.Replace('/', '\\').TrimEnd('\\'));
        if (isInParent != row.Bool("configuration_in_parent")) vm.Change(more: new Dictionary<string, object> { ["configuration_in_parent"] = isInParent });
        if (wasAvailable && !vm.Row.Bool("highly_available"))
            operation.Warn($"VM {vm.Name} cannot fail over until its files are on a shared volume.");
        VMFolders.Place(operation, vm, destination);
        if (Vhds == null) VMFolders.CheckDisks(operation, vm, destination);
        var wanted = (Vhds ?? []).Select(pair => $"{pair["DestinationFilePath"]}".Replace('/', '\\'));
        var reached = vm.HardDrives.Select(drive => drive.Path).Concat(vm.Row.Rows("disks").Select(disk => DataDrives.Show(disk.Str("full_path")))).ToList();
        foreach (var path in wanted.Where(path => !reached.Exists(other => FileNameComparer.Same(other, path))))
            operation.WarnOfGap("VM folder", $"No disk of VM {vm.Name} was moved to {path}.");
    }
}

public abstract class MoveVMStorageBody : MoveCmdlet
{
    public string DestinationStoragePath { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        var node = vm.Refresh().Str("node");
        var destination = Destination(vm, node, DestinationStoragePath)
            ?? throw new HvlabException("bad-request", "name the target volume with -DestinationStoragePath", ErrorCategory.InvalidArgument);
        Run(vm, operation => MoveStorage(operation, vm, node, destination));
    }
}

/// <summary>The parameters that Move-VM and Compare-VM share.</summary>
public abstract class MoveToNodeCmdlet : MoveCmdlet
{
    public string DestinationHost { get; set; }
    public SwitchParameter IncludeStorage { get; set; }
    public string DestinationStoragePath { get; set; }
    public VMCompatibilityReport CompatibilityReport { get; set; }

    /// <summary>The node that the parameters name, and the folder for the VM's files if those move too.</summary>
    private protected (Computer Node, string Folder) Target(VirtualMachine vm)
    {
        var target = Computer.Resolve(DestinationHost is { Length: > 0 } ? DestinationHost
            : throw new HvlabException("bad-request", "name the target node with -DestinationHost", ErrorCategory.InvalidArgument));
        if (target.Name == vm.Refresh().Str("node"))
            throw new HvlabException("same-node", $"VM {vm.Name} is already on {target.Name}: choose another node", target: vm);
        if (!vm.Api.List($"/nodes").Any(node => node.Str("name") == target.Name))
            throw Unsupported($"{target.Name} is not in the cluster of VM {vm.Name}: use Export-VM and Import-VM", vm);
        var destination = Destination(vm, target.Name, DestinationStoragePath) ?? (IncludeStorage ? new VMHost(target).VirtualMachinePath : null);
        return (target, destination);
    }
}

public abstract class MoveVMBody : MoveToNodeCmdlet
{
    protected override void Process()
    {
        if (CompatibilityReport is { } report)
        {
            if (report.Planned != null) throw new HvlabException("bad-request", "the report is for an import: pass it to Import-VM", ErrorCategory.InvalidArgument);
            (VM, DestinationHost, DestinationStoragePath) = ([report.VM], report.Destination, report.VhdDestinationPath);
        }
        base.Process();
    }

    protected override void Process(VirtualMachine vm)
    {
        var (target, destination) = Target(vm);
        Run(vm, operation =>
        {
            var row = vm.Refresh();
            var storage = destination == null ? null : Paths.OfFolder(vm.Api, target.Name, destination);
            var isOff = VirtualMachine.StateOf(row) is VMState.Off or VMState.Saved;
            if (storage == row.Str("home"))
            {
                VMFolders.CheckDisks(operation, vm, destination);
                storage = null;
            }
            if (storage != null && (isOff || (!storage.Contains(':') && !vm.Api.Supports("shared_nothing_migration"))))
            {
                if (!storage.Contains(':')) CheckMoveAfterStorage(vm, target.Name, storage, isOff);
                MoveStorage(operation, vm, target.Name, destination);
                storage = null;
            }
            var diskPaths = storage == null ? null : DiskPaths(vm, target.Name, storage, destination);
            if (!isOff) Migrate(operation, vm, target.Name, storage, diskPaths);
            else if (vm.Refresh().Str("node") != target.Name) vm.Api.Post($"/vms/{vm.CurrentName}/move", new { to = target.Name });
            if (storage != null) Finish(operation, vm, destination, row.Bool("highly_available"));
        });
    }

    /// <summary>Throw the refusal that the VM's own move would get once its files are on a shared volume.</summary>
    static void CheckMoveAfterStorage(VirtualMachine vm, string target, string volume, bool isOff)
    {
        var refusals = vm.Api.Get($"/vms/{vm.CurrentName}/compatibility?to={target}&storage={volume}").Rows("incompatibilities");
        // The report is stricter than the move of a VM that is off, which needs no switch yet. MoveStorage waits for old files.
        if (refusals.FirstOrDefault(row => row.Str("code") != "files-remain" && !(isOff && row.Str("code") == "no-switch")) is { } refusal)
            throw new HvlabException(refusal.Str("code"), refusal.Str("message"), target: vm)
            {
                IsLabLimit = refusal.Bool("lab_limit"),
            };
    }

    static void Migrate(Operation operation, VirtualMachine vm, string target, string storage, Dictionary<string, string> disk_paths)
    {
        var name = vm.CurrentName;
        var number = vm.Api.Post($"/vms/{name}/migrate", new { to = target, storage, disk_paths }).Long("attempt");
        var attempt = operation.Follow(vm.Api, () => vm.Api.Get($"/attempts/{number}"), row =>
        {
            if (storage != null && row.Str("state") == "Queued") operation.ShowCopied(vm.Refresh()["storage_move"]);
            else operation.Progress(row.Str("state") == "Queued" ? "Queued" : "Migrating", row["live"] == null ? -1 : (int)(100 * row["live"].Double("fraction")));
            return row["outcome"] != null && row["live"] == null;
        }, $"/attempts/{number}/cancel");
        Operation.RequireCompleted(attempt, "migration-failed", $"The live migration of VM {name}", vm);
        vm.Refresh();
    }
}
