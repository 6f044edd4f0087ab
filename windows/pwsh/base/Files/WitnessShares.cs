using System.IO;

namespace Hvlab.Windows;

/// <summary>
/// Stands in for the file server of a witness. A lab has no SMB, so \\server\share becomes a folder
/// beside the topology's witness, whose name has the cluster's Id and the share's path.
/// </summary>
public static class WitnessShares
{
    const string Unc = @"\\";

    /// <summary>The witness path for the API. Creates the folder of a share that is not yet the witness.</summary>
    public static string ToFolder(Api cluster, string path)
    {
        // The cluster refuses a share that stays as it is: one on a member, or one in a lab on another machine.
        if (!path.StartsWith(Unc) || path.Split('\\') is not [_, _, { Length: > 0 } server, { Length: > 0 }, ..] || IsMember(cluster, server))
            return path;
        var lab = Path.GetDirectoryName(SystemDrive.Drives);
        if (!File.Exists(Path.Combine(lab, "lab.json")))
            return path;
        var name = cluster.Get($"/cluster").Str("guid") + Uri.EscapeDataString(path);
        var folder = Path.Combine(lab, "witness", name);
        // The current witness may be missing because of a fault, and an empty one would have lost its record.
        if (cluster.Get($"/quorum")["witness"].Str("path") != folder)
            Directory.CreateDirectory(folder, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        return folder;
    }

    /// <summary>The reverse of ToFolder. Other paths are unchanged.</summary>
    public static string ToShare(string folder) =>
        Path.GetFileName(folder)?.Split(Uri.EscapeDataString(Unc), 2) is [var id, var rest] && Guid.TryParse(id, out _)
            ? Unc + Uri.UnescapeDataString(rest)
            : folder;

    static bool IsMember(Api cluster, string server) => cluster.List($"/nodes").Any(node =>
        Names.Same(node.Str("name"), server.Split('.')[0])
        || node["addresses"]?.AsObject().Any(address => $"{address.Value}" == server) is true);
}
