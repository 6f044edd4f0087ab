namespace Ansible.Windows.WinPowerShell;

/// <summary>Replaces the class through which Ansible's win_powershell calls Kernel32.dll.</summary>
/// <remarks>
/// Ansible's modules compile classes that call Windows on every run. PowerShell resolves a type name in the assembly that was
/// loaded first, so the classes of this folder take their place. This module also redirects System.Console, so it loses only
/// what a child process writes to handles that it inherited.
/// </remarks>
public static class NativeMethods
{
    public static bool AllocConsole() => false;

    public static bool FreeConsole() => false;

    public static IntPtr GetConsoleWindow() => IntPtr.Zero;

    public static IntPtr GetStdHandle(int stream) => IntPtr.Zero;

    public static bool SetStdHandle(int stream, IntPtr handle) => false;
}
