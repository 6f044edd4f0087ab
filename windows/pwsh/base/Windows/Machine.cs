using System.IO;

namespace Hvlab.Windows;

/// <summary>What Windows would know about a running node. It is read once, on demand.</summary>
public sealed class Machine(string node)
{
    public const string ClusterService = "ClusSvc";

    readonly Lazy<JsonNode> installation = new(() => Node.Installation(node));
    readonly Lazy<Api> cluster = new(() => Api.OfNode(node));
    JsonNode member;

    public JsonNode Installation => installation.Value;

    /// <summary>The API of the node's cluster, or null if it is in none.</summary>
    public Api Cluster => cluster.Value;

    /// <summary>The node as its cluster describes it, or null.</summary>
    public JsonNode Member => member ??= Cluster?.Get($"/nodes/{node}");

    /// <summary>The memory that neither the host nor a VM holds now, or null outside a cluster. The API's figure also sets aside that of stopped VMs.</summary>
    public ulong? FreeMemoryBytes => Member == null ? null : (ulong)Math.Max(0,
        Member.Long("memory_bytes") - (Member.Long("memory_reserve_mb") << 20)
        - Cluster.List($"/vms").Where(vm => vm.Str("node") == node).Sum(vm => vm.Long("memory_assigned_bytes")));

    /// <summary>Null if the node is in no cluster.</summary>
    public (string Name, string Vendor)? Processor => Member?["processor"] is { } model
        ? ($"{model.Str("maker")} {model.Str("name")}", model.Str("maker") == "AMD" ? "AuthenticAMD" : "GenuineIntel") : null;

    public Release Release => Release.Of(Installation);

    public string ProductName => $"{(Installation.Str("edition") == "Hyper-V Server" ? "Hyper-V Server" : "Windows Server")} {Release.Title}";

    /// <summary>When the node's agent started, or null if the lab is on another machine, where only that knows.</summary>
    public DateTime? BootTime => Member.Str("incarnation") is { } incarnation ? bootTimes.GetOrAdd(incarnation, _ => ReadBootTime()) : ReadBootTime();

    /// <summary>By incarnation. A node gets a new one when it starts, but also when it leaves its cluster.</summary>
    static readonly System.Collections.Concurrent.ConcurrentDictionary<string, DateTime?> bootTimes = new();

    DateTime? ReadBootTime()
    {
        try
        {
            using var program = HvlabProgram.Start("power", "show", "--json", $"--api={Api.Url}", "--", node);
            return (double?)HvlabProgram.ReadReply(program)["started_at"] is { } seconds ? DateTime.UnixEpoch.AddSeconds(seconds).ToLocalTime() : null;
        }
        catch (HvlabException)
        {
            return null;
        }
    }

    /// <summary>Before 2016, the cluster service stops on a node that has no quorum.</summary>
    public bool IsStoppedWithoutQuorum => Member != null && Member.Bool("stopped_without_quorum");

    bool RunsClusterService => Member != null && !Member.Bool("stopped") && !IsStoppedWithoutQuorum && Cluster.Get($"/cluster").Str("state") != "Stopped";

    public IEnumerable<Service> Services()
    {
        foreach (var row in Catalogue.Rows("host"))
        {
            if (row.Kind != "service" || row.State == "refused" || !row.IsIn(Installation.Str("personality"))) continue;
            if (row.Name == ClusterService && !Installation.Bool("failover_clustering")) continue;
            var isRunning = row.Name switch
            {
                ClusterService => RunsClusterService,
                "WinRM" => Installation["remote_management"].Bool("PowerShell"),
                _ => true,
            };
            yield return new(row.Name, DisplayName: row.Text, isRunning, IsEnabled: row.Name != ClusterService || Member != null);
        }
    }

    /// <summary>The node's drives, with the space of the real file system behind them, and the shared volumes that are online.</summary>
    public IEnumerable<Volume> Volumes()
    {
        var drive = new DriveInfo(SystemDrive.Root(node));
        var system = new Volume(Names.StableId("system volume", node).ToString(), @"C:\", "", "NTFS", (ulong)drive.TotalSize, (ulong)drive.AvailableFreeSpace);
        yield return system;
        foreach (var letter in DataDrives.Letters(node))
            yield return system with { Id = Names.StableId($"volume {letter}", node).ToString(), MountPoint = $@"{letter}:\" };
        foreach (var row in Cluster?.List($"/volumes").Where(row => row["free_bytes"] != null) ?? []) yield return Volume.Shared(row);
    }
}

/// <summary>What a release of Windows Server reports about itself.</summary>
public sealed record Release(string Title, Version Version, string ServicePack, uint FunctionalLevel, string[] VmVersions)
{
    /// <summary>The release of a node or an installation, or that of a cluster's functional level.</summary>
    public static Release Of(JsonNode row) => row["release"] is { } facts
        ? new(facts.Str("title"), new(facts.Str("version")), facts.Str("service_pack"), (uint)facts.Long("functional_level"), facts.Strings("vm_versions"))
        : throw new HvlabException("old-coordinator", "the lab's coordinator is too old to report Windows releases: restart the lab with this hvlab");
}

public sealed record Service(string Name, string DisplayName, bool IsRunning, bool IsEnabled);

/// <param name="Size">In bytes, as Free; null while the volume is offline.</param>
public sealed record Volume(string Id, string MountPoint, string Label, string FileSystem, ulong? Size, ulong? Free)
{
    /// <summary>As BLOCK_BYTES in agent/storage/csvfs/extents.py, and NTFS's default.</summary>
    public const uint BlockBytes = 4096;

    public bool IsSystem => MountPoint == @"C:\";
    public char? Letter => MountPoint is [var letter, _, _] ? letter : null;
    public string UniqueId => $@"\\?\Volume{{{Id}}}\";

    public static Volume Shared(JsonNode row) => new(row.Str("guid"), $@"C:\{row.Str("path").Replace('/', '\\')}\", row.Str("name"), "CSVFS",
        (ulong?)row["size_bytes"], (ulong?)row["free_bytes"]);
}
