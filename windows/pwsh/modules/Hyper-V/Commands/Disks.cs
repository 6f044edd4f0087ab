using Microsoft.Vhd.PowerShell;
using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class NewVHDBody : ComputerCmdlet
{
    public string[] Path { get; set; }
    public ulong SizeBytes { get; set; }
    public SwitchParameter Fixed { get; set; }
    public SwitchParameter Dynamic { get; set; }
    public string ParentPath { get; set; }
    public SwitchParameter Differencing { get; set; }

    protected override void Process()
    {
        ForEachComputer(computer => ForEach(Path.Select(path => Paths.OfNewVhd(computer, path)).ToList(), path =>
        {
            if (!ShouldProcess(path, "New-VHD")) return;
            WindowsRefusals.CheckNewDisk(path, SizeBytes);
            if (Given("PhysicalSectorSizeBytes") is 512u && DiskFormat.IsVhdx(path) && Personality.IsStrict)
                Unmodelled.Parameters(this, "PhysicalSectorSizeBytes");
            var parentPath = ParentPath;
            var size = parentPath != null && SizeBytes == 0 ? null : (ulong?)SizeBytes;
            var kind = parentPath != null ? null : Fixed ? "fixed" : "dynamic";
            JsonNode Create(string parent) => computer.Cluster.Post($"/vhds", new { path, parent, size, kind });
            Run(path, operation => new VirtualHardDisk(computer, Paths.WithVhd(computer, parentPath, Create), false), isOutput: true);
        }));
    }
}

public abstract class GetVHDBody : ComputerCmdlet
{
    readonly Dictionary<string, (long Writes, List<JsonNode> Disks, List<VirtualMachine> VMs)> listed = [];

    public string[] Path { get; set; }
    public Guid[] VMId { get; set; }

    protected override void Process() => ForEachComputer(computer =>
    {
        if (ParameterSetName == "Path") ForEach(Path, path => WriteAt(computer, path));
        else ForEach(VMId, id => WriteOfVM(computer, id));
    });

    void WriteAt(Computer computer, string path)
    {
        if (Paths.RealDiskAt(computer, path) is { } real)
        {
            WriteObject(new VirtualHardDisk(computer, real));
            return;
        }
        var (disks, vms) = List(computer);
        var layers = vms.SelectMany(vm => CheckpointFiles.Of(vm.Row));
        ForEach(Select(computer, [.. disks, .. layers], path), row => Write(computer, row, vms.Find(vm => vm.Name == row.Str("vm"))));
    }

    void WriteOfVM(Computer computer, Guid id)
    {
        var holder = List(computer).VMs.Find(vm => vm.Id == id)
            ?? throw new HvlabException("unknown-vm", $"there is no VM with the Id {id}", ErrorCategory.ObjectNotFound, id);
        ForEach(holder.Row.Rows("disks"), row => Write(computer, CheckpointFiles.TopOf(holder.Row, row.Str("full_path")) ?? row, holder));
    }

    void Write(Computer computer, JsonNode row, VirtualMachine holder)
    {
        var isAttached = holder is { State: not (VMState.Off or VMState.Saved) };
        if (isAttached) WindowsRefusals.CheckDiskRead(computer, row.Str("full_path"), holder);
        WriteObject(new VirtualHardDisk(computer, row, isAttached));
    }

    (List<JsonNode> Disks, List<VirtualMachine> VMs) List(Computer computer)
    {
        if (!listed.TryGetValue(computer.Name, out var all) || all.Writes != Api.WriteCount)
            all = listed[computer.Name] = (Api.WriteCount, computer.Cluster.RequiringQuorum.List($"/vhds").ToList(), computer.ClusterVMs());
        return (all.Disks, all.VMs);
    }

    static List<JsonNode> Select(Computer computer, List<JsonNode> disks, string path)
    {
        disks = disks.FindAll(row => PathTarget.IsPresentOn(computer.Name, row));
        // The path of a disk on a dedicated cluster disk has no drive letter.
        var exact = disks.FindAll(row => row.Str("full_path") == path);
        if (exact.Count > 0) return exact;
        var full = Paths.FullVhdPath(computer, path).Replace('/', '\\');
        return Names.Select(disks, row => row.Str("full_path"), full, "unknown-vhd", "virtual disk", FileNameComparer.Same);
    }
}

/// <summary>A cmdlet that has a node change the file of a virtual disk.</summary>
public abstract class VHDCmdlet : ComputerCmdlet
{
    public SwitchParameter Passthru { get; set; }

    /// <summary>Run `change` with the location of each disk.</summary>
    private protected void Change(string[] paths, Func<Computer, string, JsonNode> change) =>
        ForEachPath(paths, (_, computer, path) => Paths.WithVhd(computer, path, location => change(computer, location)));

    /// <summary>Run `work` with each path as it was typed.</summary>
    private protected void ForEachPath(string[] paths, Func<Operation, Computer, string, JsonNode> work) => ForEachComputer(computer => ForEach(paths, path =>
    {
        var location = Paths.Location(computer, path);
        if (ShouldProcess(location, MyInvocation.MyCommand.Name)) Run(location, operation => new VirtualHardDisk(computer, work(operation, computer, path), false));
    }));
}

public abstract class ResizeVHDBody : VHDCmdlet
{
    public string[] Path { get; set; }
    public ulong SizeBytes { get; set; }

    protected override void Process()
    {
        Change(Path, (computer, path) => computer.Cluster.Post($"/vhds/resize", new { path, size = SizeBytes }));
    }
}

public abstract class OptimizeVHDBody : VHDCmdlet
{
    public string[] Path { get; set; }
    public VhdCompactMode? Mode { get; set; }

    /// <summary>Retrim only tells the storage below which blocks are free, so the file stays as it is.</summary>
    protected override void Process() => Change(Path, (computer, path) => Mode == VhdCompactMode.Retrim
        ? VirtualHardDisk.Details(computer, path)
        : Mounts.WithoutReadOnlyLock(computer, path, () => computer.Cluster.Post($"/vhds/compact", new { path })));
}

public abstract class MergeVHDBody : VHDCmdlet
{
    public string Path { get; set; }
    public string DestinationPath { get; set; }
    public SwitchParameter Force { get; set; }

    protected override void Process() => Change([Path], (computer, path) => Paths.WithVhd(computer, DestinationPath, into =>
    {
        into ??= VirtualHardDisk.Details(computer, path).Str("parent");
        computer.Cluster.Post($"/vhds/merge", new { path, into });
        return VirtualHardDisk.Details(computer, into);
    }));
}

public abstract class ConvertVHDBody : VHDCmdlet
{
    public string Path { get; set; }
    public string DestinationPath { get; set; }
    public VhdType VHDType { get; set; }
    public SwitchParameter DeleteSource { get; set; }
    public string ParentPath { get; set; }

    protected override void Process()
    {
        if (ParentPath != null || VHDType == VhdType.Differencing) throw Unsupported("hvlab converts only to fixed and dynamic disks: omit -ParentPath");
        var kind = VHDType == VhdType.Unknown ? null : VHDType.ToString().ToLowerInvariant();
        ForEachPath([Path], (operation, computer, typed) =>
        {
            var to = Paths.OfNewVhd(computer, DestinationPath);
            if (!DeleteSource && Paths.RealDiskAt(computer, typed) is { } real) return real.CopyTo(computer.Cluster, to, kind);
            return Paths.WithVhd(computer, typed, path => Convert(operation, computer, path, to, kind), onlyReads: !DeleteSource);
        });
    }

    JsonNode Convert(Operation operation, Computer computer, string path, string to, string kind)
    {
        if (DeleteSource) computer.Cluster.Check("DELETE", $"/vhds?path={path}");
        // Where checkpoints have files of their own, a disk's path no longer stands for its present state.
        var copy = computer.Cluster.Post($"/vhds/convert", new { path, to, kind, @base = computer.Cluster.Supports("checkpoint_files") });
        if (DeleteSource) computer.Cluster.Delete($"/vhds?path={path}");
        return copy;
    }
}

public abstract class SetVHDBody : VHDCmdlet
{
    public string Path { get; set; }
    public string ParentPath { get; set; }

    protected override void Process()
    {
        Change([Path], (computer, path) =>
            Paths.WithVhd(computer, ParentPath, parent => computer.Cluster.Post($"/vhds/set-parent", new { path, parent })));
    }
}

public abstract class TestVHDBody : ComputerCmdlet
{
    public string[] Path { get; set; }

    protected override void Process() => ForEachComputer(computer => ForEach(Path, path =>
    {
        var problem = FindProblem(computer, path);
        WriteObject(problem == null);
        if (problem != null) throw new HvlabException("damaged-vhd", problem, ErrorCategory.InvalidData, path);
    }));

    string FindProblem(Computer computer, string path)
    {
        try
        {
            if (Paths.RealDiskAt(computer, path) is not { IsExported: true })
                return Paths.WithVhd(computer, path, location => VirtualHardDisk.Details(computer, location, "true").Str("problem"), onlyReads: true);
            WriteWarning($"{path} belongs to an export, so only its headers were checked. Test a copy to check its block table too.");
            return null;
        }
        catch (HvlabException error) when (error.Code == "damaged-vhd")
        {
            return error.Message;
        }
    }
}
