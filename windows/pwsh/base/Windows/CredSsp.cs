using System.IO;

namespace Hvlab.Windows;

/// <summary>A node's CredSSP roles. They are files on its drive, where windows/winrm/io/node.py finds them too.</summary>
public sealed class CredSsp(string node)
{
    readonly NodeRecords<string> targets = new(node, "CredSSP");
    readonly string serverMark = Path.Join(SystemDrive.Root(node), "Windows/System32/config/CredSSP/server");

    /// <summary>Whether the node accepts delegated credentials.</summary>
    public bool IsServer
    {
        get => File.Exists(serverMark);
        set
        {
            Directory.CreateDirectory(Path.GetDirectoryName(serverMark));
            if (value) File.WriteAllText(serverMark, "");
            else File.Delete(serverMark);
        }
    }

    /// <summary>The names and patterns of the computers to which the node delegates credentials.</summary>
    public List<string> Targets => [.. targets.All.Order()];

    public void AddTarget(string pattern) => targets.Put(pattern, pattern);

    public void ClearTargets() => Targets.ForEach(targets.Remove);

    /// <summary>As on Windows, the name counts as it was typed: *.hvlab.test does not cover node2.</summary>
    internal bool DelegatesTo(string computerName) =>
        Targets.Exists(pattern => System.IO.Enumeration.FileSystemName.MatchesSimpleExpression(pattern, computerName));
}
