namespace Hvlab.Windows;

/// <summary>A disk as one node sees it. Its volume, if it has one, is partition 1.</summary>
/// <param name="Lun">Its row in the API, or null for disk 0, which stands for the file system behind drive C:.</param>
public sealed record NodeDisk(string Node, JsonNode Lun, Volume Volume)
{
    JsonNode Paths => Lun?.Rows("paths").First(paths => paths.Str("node") == Node);

    public bool IsSystem => Lun == null;
    public uint Number => (uint)Lun.Long("number");
    public string Model => IsSystem ? "HVLAB System Disk" : "HVLAB iSCSI Disk";
    public string Bus => IsSystem ? "Virtual" : "iSCSI";
    public string UniqueId => Lun.Str("id") ?? Volume.Id;
    public string Guid => Style == "GPT" ? $"{{{Lun.Str("guid") ?? Volume.Id}}}" : null;
    public ulong Size => (ulong?)Lun?["size_bytes"] ?? Volume.Size.Value;
    public bool IsClustered => Lun.Bool("clustered");
    public bool IsReachable => IsSystem || Paths.Long("up") > 0;
    public string Health => !IsReachable ? "Unhealthy" : Paths.Long("up") < Paths.Long("of") ? "Warning" : "Healthy";
    public string Style => IsSystem || IsClustered || Lun.Str("content") == "ours" ? "GPT" : Lun.Str("content") == "blank" ? "RAW" : "Unknown";

    /// <summary>As on Windows, a LUN is online only on the node that owns it.</summary>
    public bool IsOffline => !IsSystem && (Lun.Str("owner") != Node || Lun.Str("state") != "Online");

    /// <summary>The LUNs that a member of a cluster sees, by number.</summary>
    public static IEnumerable<NodeDisk> Luns(string node)
    {
        var api = Api.OfNode(node)
            ?? throw new HvlabException("not-a-member", $"{node} is in no cluster, so hvlab does not know its disks", ErrorCategory.ResourceUnavailable, node)
            {
                IsLabLimit = true,
            };
        var seen = api.List($"/disks").Where(row => row.Rows("paths").Any(paths => paths.Str("node") == node)).ToList();
        var volumes = seen.Exists(row => row.Str("volume") is { Length: > 0 }) ? api.List($"/volumes") : [];
        var byDisk = volumes.ToDictionary(row => row.Str("disk_id"), Volume.Shared);
        return seen.Select(row => new NodeDisk(node, row, byDisk.GetValueOrDefault(row.Str("id")))).OrderBy(disk => disk.Number);
    }

    /// <summary>Disk 0, and then the LUNs.</summary>
    public static IEnumerable<NodeDisk> All(string node)
    {
        yield return new(node, null, new Machine(node).Volumes().First());
        foreach (var disk in Luns(node)) yield return disk;
    }
}
