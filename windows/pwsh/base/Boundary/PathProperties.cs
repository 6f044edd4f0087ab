using System.IO;
using System.Management.Automation.Runspaces;

namespace Hvlab.Windows;

/// <summary>The properties through which scripts see C:\, where the object itself holds the Linux path.</summary>
public static class PathProperties
{
    static readonly (string Type, string[] Properties)[] Table =
    [
        ("System.IO.FileInfo", [nameof(FullName), nameof(Name), nameof(DirectoryName), nameof(Directory), nameof(ToString), nameof(Mode), nameof(ModeWithoutHardLink)]),
        ("System.IO.DirectoryInfo", [nameof(FullName), nameof(Name), nameof(Parent), nameof(Root), nameof(ToString), nameof(Mode), nameof(ModeWithoutHardLink)]),
        ("System.Management.Automation.PathInfo", [nameof(Path), nameof(ProviderPath), nameof(ToString)]),
        ("Microsoft.PowerShell.Commands.FileHashInfo", [nameof(Path)]),
        ("Microsoft.PowerShell.Commands.MatchInfo", [nameof(Path)]),
    ];

    internal static IEnumerable<TypeData> Types()
    {
        foreach (var (type, properties) in Table)
        {
            var data = new TypeData(type);
            foreach (var name in properties)
            {
                var code = typeof(PathProperties).GetMethod(name, [typeof(PSObject)]);
                data.Members[name] = name == nameof(ToString) ? new CodeMethodData(name, code) : new CodePropertyData(name, code);
            }
            yield return data;
        }
    }

    public static string FullName(PSObject item) => Boundary.Show(LinuxPath(item));
    public static string Name(PSObject item) => IsRoot(item) ? FullName(item) : new DirectoryInfo(LinuxPath(item)).Name;
    public static string DirectoryName(PSObject item) => Boundary.Show(Directory(item)?.FullName);
    public static DirectoryInfo Directory(PSObject item) => new FileInfo(LinuxPath(item)).Directory;
    public static DirectoryInfo Parent(PSObject item) => IsRoot(item) ? null : new DirectoryInfo(LinuxPath(item)).Parent;
    public static DirectoryInfo Root(PSObject item) => new(StandIns.Argument(WindowsPath.GetPathRoot(FullName(item))));
    public static string ProviderPath(PSObject item) => Boundary.Show(((PathInfo)item.BaseObject).ProviderPath);
    public static string Path(PSObject item) => Boundary.Show((string)item.BaseObject.GetType().GetProperty("Path").GetValue(item.BaseObject));
    public static string ToString(PSObject item) => Boundary.Show(item.BaseObject.ToString());

    public static string ModeWithoutHardLink(PSObject item) => Mode(item);

    /// <summary>As Windows PowerShell shows it. Every file has the archive attribute, as one that was never backed up.</summary>
    public static string Mode(PSObject item)
    {
        var file = (FileSystemInfo)item.BaseObject;
        if (FullName(item) is ['/', ..]) return Microsoft.PowerShell.Commands.FileSystemProvider.Mode(item);
        char Flag(FileAttributes attribute, char letter) => file.Attributes.HasFlag(attribute) ? letter : '-';
        var kind = file is DirectoryInfo ? "d-" : "-a";
        return $"{kind}{Flag(FileAttributes.ReadOnly, 'r')}{Flag(FileAttributes.Hidden, 'h')}-{Flag(FileAttributes.ReparsePoint, 'l')}";
    }

    static bool IsRoot(PSObject item) => FullName(item) is var path && (path is [_, ':', '\\']
        || NetworkPaths.IsNetworkPath(path) && WindowsPath.GetPathRoot(path) == path.TrimEnd('\\'));

    /// <summary>An object that compiled code made from C:\a\b takes all of that for one name in the current folder.</summary>
    static string LinuxPath(PSObject item)
    {
        var path = ((FileSystemInfo)item.BaseObject).FullName;
        var windows = SystemDrive.ToWindows(path);
        if (windows is ['C' or 'c', ':', ..]) return SystemDrive.Expand(windows);
        if (!path.Contains('\\') || windows == path) return path;
        return NetworkPaths.IsNetworkPath(windows) ? NetworkPaths.AliasText(windows) : StandIns.Argument(windows).Replace('\\', '/');
    }
}
