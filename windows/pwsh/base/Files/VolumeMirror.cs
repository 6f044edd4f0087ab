using System.IO;

namespace Hvlab.Windows;

/// <summary>Shows the shared volumes and the node's local storage on drive C:, with each VM's folder and a placeholder for each disk.</summary>
/// <remarks>
/// The real files are on the SAN or in the node's state folder, where no session can reach them. A placeholder is sparse and has
/// the length of the real file. As on Windows, a folder stays when its VM or disk has gone.
/// </remarks>
static class VolumeMirror
{
    const long MaxAgeMs = 1000, FooterBytes = 512;

    static ReadOnlySpan<byte> Notice => "A placeholder for a virtual disk of hvlab, without its data."u8;

    static readonly object gate = new();
    static readonly HashSet<string> measured = [];
    static long updatedAtMs = -MaxAgeMs, updatedAtWrite;

    /// <summary>The rows of the volumes, of the disks, and of the VM of each configuration file, by their paths on C:.</summary>
    public static Dictionary<string, JsonNode> Volumes { get; private set; } = [];
    public static Dictionary<string, JsonNode> Disks { get; private set; } = [];
    public static Dictionary<string, JsonNode> Configurations { get; private set; } = [];
    public static List<JsonNode> VMs { get; private set; } = [];

    /// <summary>Whether the coordinator answered when it was last asked.</summary>
    public static bool IsCurrent { get; private set; }

    public static void Expire() => updatedAtWrite = -1;

    /// <summary>Bring the placeholders up to date, unless that was just done. The one at `path` also gets its present length.</summary>
    public static void Update(string path = "")
    {
        if (Environment.GetEnvironmentVariable("HVLAB_NODE") is not { } node) return;
        lock (gate)
        {
            if (Environment.TickCount64 - updatedAtMs >= MaxAgeMs || updatedAtWrite != Api.WriteCount || MayBeNewDisk(path))
            {
                var writes = Api.WriteCount;
                IsCurrent = Try(() => Read(node, Api.Session));
                (updatedAtMs, updatedAtWrite) = (Environment.TickCount64, writes);
                measured.Clear();
            }
            if (Disks.GetValueOrDefault(path) is { } disk && disk.Str("kind") != "fixed" && measured.Add(path)) Try(() => Measure(disk));
            MirrorFailures.Report(path);
        }
    }

    /// <summary>Another program may have just created a disk, so only the coordinator can say that there is none.</summary>
    static bool MayBeNewDisk(string path) =>
        IsCurrent && PathTarget.HasDiskName(path) && !Disks.ContainsKey(path) && !Path.Exists(path);

    /// <summary>A disk's path as the API takes it.</summary>
    public static string Location(JsonNode disk) => $"{disk.Str("volume")}/{disk.Str("path")}";

    /// <summary>Only a file with a name like a.vhd, a.vhdx, a.avhd or a.vhd.old is opened to find out.</summary>
    public static bool IsPlaceholder(string path) => WindowsPath.GetFileName(path).Contains("vhd", StringComparison.OrdinalIgnoreCase) && HasNotice(path);

    public static bool HasNotice(string path)
    {
        if (LengthOf(path) < Notice.Length) return false;
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        var start = new byte[Notice.Length];
        return file.Read(start) == start.Length && Notice.SequenceEqual(start);
    }

    public static long LengthOf(string path) => new FileInfo(path) is { Exists: true } file ? file.Length : 0;

    static void Read(string node, Api api)
    {
        bool IsHere(string volume) => PathTarget.IsVisibleOn(node, volume);
        var present = api.ListOnce($"/vhds").Where(disk => !disk.Bool("missing")).ToList();
        var disks = present.Where(disk => IsHere(disk.Str("volume")));
        VMs = api.ListOnce($"/vms").ToList();
        var vms = VMs.Where(vm => vm.Str("home") == "" ? vm.Str("node") == node : IsHere(vm.Str("home")));
        Volumes = ByPath(api.ListOnce($"/volumes").Select(volume => ($@"C:\{volume.Str("path").Replace('/', '\\')}", volume)));
        Disks = ByPath(disks.Concat(vms.SelectMany(CheckpointFiles.Of)).Select(disk => (disk.Str("full_path"), disk)));
        Configurations = ByPath(vms.SelectMany(vm => VMLayout.Configurations(api, vm).Select(file => ($@"{VMLayout.Folder(vm)}\{file}", vm))));

        var tops = Volumes.Keys.Select(path => path.Split('\\')[1]).Distinct().ToList();
        foreach (var top in tops) SystemDrive.Share(SystemDrive.Root(node), top);
        var paths = Volumes.Keys.Concat(Disks.Keys).Concat(Configurations.Keys).ToLookup(path => tops.Contains(path.Split('\\')[1]));
        var cluster = Uri.EscapeDataString(api.Cluster);
        Show(paths[true], $"mirror-{cluster}.txt");
        Show(paths[false], $"local-{cluster}@{Uri.EscapeDataString(node)}.txt");
        foreach (var other in NetworkPaths.VisitedNodes.Where(other => other != node)) ShowThroughShare(other, api, present);
    }

    /// <summary>Add the local storage of another node, under the paths of its administrative share.</summary>
    static void ShowThroughShare(string node, Api api, List<JsonNode> allDisks)
    {
        var share = NetworkPaths.AdminShare(node);
        var disks = allDisks.FindAll(disk => disk.Str("volume").StartsWith($"{node}:"));
        foreach (var disk in disks) Disks[PathOf(disk)] = disk;
        foreach (var vm in VMs.Where(vm => vm.Str("home") == "" ? vm.Str("node") == node : vm.Str("home").StartsWith($"{node}:")))
        {
            foreach (var file in VMLayout.Configurations(api, vm)) Configurations[$@"{share}{VMLayout.Folder(vm)[2..]}\{file}"] = vm;
        }
        var paths = Disks.Keys.Concat(Configurations.Keys).Where(path => FileNameComparer.IsBelow(path, share));
        Show(paths, $"local-{Uri.EscapeDataString(api.Cluster)}@{Uri.EscapeDataString(node)}.txt", root: share);
    }

    /// <summary>The path by which this session reaches a disk.</summary>
    public static string PathOf(JsonNode disk) => disk.Str("volume").Split(':') is [var node, _] && node != Node.Current
        ? NetworkPaths.AdminShare(node) + disk.Str("full_path")[2..]
        : disk.Str("full_path");

    /// <summary>A path on a VM's dedicated disk has no drive letter, and is left out.</summary>
    static Dictionary<string, JsonNode> ByPath(IEnumerable<(string Path, JsonNode Row)> entries) =>
        entries.Where(entry => entry.Path.StartsWith(@"C:\")).DistinctBy(entry => entry.Path, FileNameComparer.Instance)
            .ToDictionary(entry => entry.Path, entry => entry.Row, FileNameComparer.Instance);

    /// <summary>Create what is wanted, and remove the rest of what the file `indexName` lists.</summary>
    static void Show(IEnumerable<string> wanted, string indexName, string root = "C:")
    {
        var index = Path.Combine(SystemDrive.Drives, indexName);
        var shown = File.Exists(index) ? File.ReadAllLines(index).ToHashSet() : [];
        var entries = wanted.Select(path => path[(root.Length + 1)..].Replace('\\', '/')).ToList();
        foreach (var entry in shown.Except(entries)) Try(() => Remove(SystemDrive.ToReal($"{root}/{entry}")));
        foreach (var path in wanted) MirrorFailures.Record(path, () => Create(path, SystemDrive.ToReal(path)));
        if (!shown.SetEquals(entries)) File.WriteAllLines(index, entries);
    }

    static void Create(string path, string real)
    {
        SystemDrive.CreateFolder(Volumes.ContainsKey(path) ? real : Path.GetDirectoryName(real));
        var length = LengthOf(real);
        if (Configurations.TryGetValue(path, out var vm))
        {
            var text = VMLayout.Configuration(vm);
            if (length == 0 || File.ReadAllText(real) != text && IsLabFile(real)) File.WriteAllText(real, text);
        }
        else if (Disks.TryGetValue(path, out var disk))
        {
            var fixedLength = disk.Str("kind") == "fixed" ? disk.Long("size_bytes") + FooterBytes : length;
            if (length == 0 || length != fixedLength && IsPlaceholder(real)) WritePlaceholder(real, fixedLength);
        }
    }

    /// <summary>What a script has written stays.</summary>
    static void Remove(string real)
    {
        if (IsLabFile(real)) File.Delete(real);
        else if (Directory.Exists(real) && Directory.EnumerateFiles(real, "*", SearchOption.AllDirectories).All(IsLabFile)) RemoveVolume(new(real));
    }

    /// <summary>Each file is checked as it is deleted, because another session may be writing to the folder.</summary>
    static void RemoveVolume(DirectoryInfo folder)
    {
        foreach (var entry in folder.GetFileSystemInfos().Where(entry => entry.LinkTarget == null))
        {
            if (entry is DirectoryInfo inner) RemoveVolume(inner);
            else if (IsLabFile(entry.FullName)) entry.Delete();
        }
        folder.Delete();
    }

    /// <summary>An export has configuration files too, also where a VM that was imported beside it has its own.</summary>
    static bool IsLabFile(string real) =>
        IsPlaceholder(real) || VMLayout.IsConfiguration(real) && !ExportFolder.HasConfiguration(real);

    static void Measure(JsonNode disk)
    {
        var length = Api.Session.GetOnce($"/vhds/details?path={Location(disk)}").Long("file_bytes");
        length = DiskFormat.ShownLength(PathOf(disk), length);
        var real = SystemDrive.ToReal(PathOf(disk));
        if (length != LengthOf(real) && IsPlaceholder(real)) WritePlaceholder(real, length);
    }

    static void WritePlaceholder(string real, long length)
    {
        using var file = new FileStream(real, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite);
        file.Write(Notice);
        file.SetLength(Math.Max(length, Notice.Length));
    }

    /// <summary>Most paths are not on a volume, and must work without a cluster.</summary>
    static bool Try(Action update)
    {
        try { update(); }
        catch (Exception error) when (error is HvlabException or IOException or UnauthorizedAccessException) { return false; }
        return true;
    }
}
