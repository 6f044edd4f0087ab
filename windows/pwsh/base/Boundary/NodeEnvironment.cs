using System.Runtime.InteropServices;
using System.Text;
using static System.Environment;

namespace Hvlab.Windows;

/// <summary>Stands in for [Environment] in scripts, and gives all managed code the node's name.</summary>
public static class NodeEnvironment
{
    public static OperatingSystem OSVersion =>
        Boundary.IsHidden ? Environment.OSVersion : new(PlatformID.Win32NT, new($"{new Machine(Node.Current).Release.Version}.0"));

    public static string UserName => "Administrator";
    public static string UserDomainName => Node.Domain.Split('.')[0].ToUpperInvariant();
    public static string SystemDirectory => @"C:\Windows\system32";

    public static string CurrentDirectory
    {
        get => SystemDrive.ToWindows(Environment.CurrentDirectory);
        set => Environment.CurrentDirectory = SystemDrive.ToReal(value, followsLink: true);
    }

    public static string GetFolderPath(SpecialFolder folder, SpecialFolderOption option = SpecialFolderOption.None) =>
        SystemDrive.Current != null && SystemDrive.SpecialFolders.FirstOrDefault(one => one.Folder == folder).Path is { } path
            ? $@"C:\{path.Replace('/', '\\')}" : Environment.GetFolderPath(folder, option);

    /// <summary>A node has no variables of its own beside those that each session starts with.</summary>
    public static string GetEnvironmentVariable(string variable, EnvironmentVariableTarget target = EnvironmentVariableTarget.Process) =>
        target == EnvironmentVariableTarget.User ? null : Variables.Get(variable);

    public static void SetEnvironmentVariable(string variable, string value, EnvironmentVariableTarget target = EnvironmentVariableTarget.Process)
    {
        if (target == EnvironmentVariableTarget.Process) Environment.SetEnvironmentVariable(Variables.Spelling(variable), value);
        else Unmodelled.Lacks("SetEnvironmentVariable", $"{variable} was not set: a node keeps no variables for later sessions. Set $env:{variable} instead.");
    }

    public static string ExpandEnvironmentVariables(string name) => Variables.Expand(name);

    internal static void ReplaceHostName()
    {
        Imports.Replace("gethostname", (real, all) => Answer(real, all, HostName));
        Imports.Replace("getdomainname", (real, all) => Answer(real, all, HostName == null ? null : Node.Domain));
        // Code that resolves its own name must not ask the real DNS for a node.
        var localhost = Marshal.StringToCoTaskMemUTF8("localhost");
        Imports.Replace("getaddrinfo", (real, all) =>
            real(HostName != null && Names.Same(Marshal.PtrToStringUTF8(all[0]), HostName) ? localhost : all[0], all[1], all[2], all[3]));
    }

    static string HostName => Environment.GetEnvironmentVariable("HVLAB_NODE") is { Length: > 0 } node ? node : null;

    static nint Answer(Imports.Function real, nint[] all, string name)
    {
        var bytes = Encoding.UTF8.GetBytes(name + '\0');
        if (name == null || bytes.Length > (int)all[1]) return real(all[0], all[1], 0, 0);
        Marshal.Copy(bytes, 0, all[0], bytes.Length);
        return 0;
    }
}
