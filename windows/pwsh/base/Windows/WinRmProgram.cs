#nullable enable
using System.IO;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Stands in for `winrm get` and `winrm set`, for the two settings that admit plain text.</summary>
/// <remarks>A setting is true while its file is on the node's drive, where windows/winrm/io/node.py finds it.</remarks>
public static class WinRmProgram
{
    static readonly Dictionary<string, (string Title, string Setting)> Resources = new(StringComparer.OrdinalIgnoreCase)
    {
        ["winrm/config/service"] = ("Service", "AllowUnencrypted"),
        ["winrm/config/service/auth"] = ("Auth", "Basic"),
    };

    /// <summary>Returns the program's output. Any other use of it is a gap.</summary>
    public static string[] Run(string[] arguments)
    {
        if (arguments.Length < 2 || !Resources.TryGetValue(arguments[1], out var resource)) throw Unknown(arguments);
        var mark = Path.Join(SystemDrive.Root(Node.Current), "Windows/System32/config/WinRM", resource.Setting);
        var assignment = Regex.Match(arguments[^1], $@"(?i)^@\{{\s*{resource.Setting}\s*=\s*""?(true|false)""?\s*\}}$");
        if (arguments.Length == 3 && Names.Same(arguments[0], "set") && assignment.Success)
            Set(mark, resource.Setting, bool.Parse(assignment.Groups[1].Value));
        else if (arguments.Length != 2 || !Names.Same(arguments[0], "get"))
            throw Unknown(arguments);
        var isAllowed = !Personality.IsStrict || File.Exists(mark);
        return [resource.Title, $"    {resource.Setting} = {(isAllowed ? "true" : "false")}"];
    }

    static void Set(string mark, string setting, bool isAllowed)
    {
        if (!isAllowed && !Personality.IsStrict)
            Unmodelled.Ignore(null, $"WinRM's {setting} can be turned off only in a strict lab.", "winrm");
        Directory.CreateDirectory(Path.GetDirectoryName(mark)!);
        if (isAllowed) File.WriteAllText(mark, "");
        else File.Delete(mark);
    }

    static HvlabException Unknown(string[] arguments)
    {
        const string message = "hvlab's winrm only gets and sets AllowUnencrypted of winrm/config/service and Basic of "
            + "winrm/config/service/auth, as in: winrm set winrm/config/service/auth '@{Basic=\"true\"}'";
        var error = new HvlabException("not-supported", message, ErrorCategory.NotImplemented);
        return Unmodelled.Missing($"winrm {string.Join(' ', arguments.Take(2))}".TrimEnd(), error);
    }
}
