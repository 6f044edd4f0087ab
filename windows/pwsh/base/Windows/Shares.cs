namespace Hvlab.Windows;

/// <summary>A node's SMB share. No server offers it: sessions reach its folder through NetworkPaths.</summary>
public sealed record SmbShare(string Name, string Path, string Description, string PSComputerName)
{
    static NodeRecords<SmbShare> Records(string node) => new(node, "Shares");

    /// <summary>The folder of a share, which may be an administrative one, or null.</summary>
    internal static string FolderOf(string node, string name) => Records(node).Find(name)?.Path ?? name.ToUpperInvariant() switch
    {
        "ADMIN$" => @"C:\Windows",
        "CLUSTERSTORAGE$" => @"C:\ClusterStorage",
        [var letter, '$'] when letter == 'C' || DataDrives.Letters(node).Contains(letter) => $@"{letter}:\",
        _ => null,
    };

    public static IEnumerable<SmbShare> All(string node) => Records(node).All.OrderBy(share => share.Name);
    public static void Add(SmbShare share) => Records(share.PSComputerName).Add(share.Name, share, "share-exists", "share");
    public static void Remove(SmbShare share) => Records(share.PSComputerName).Remove(share.Name);
}
