#nullable enable
using System.IO;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Says which files are programs of a real Windows, and which of them hvlab has a stand-in for.</summary>
/// <remarks>Under WSL they are on the PATH, and act on the real network with the user's real account.</remarks>
static class WindowsPrograms
{
    const string AllowVariable = "HVLAB_ALLOW_PROGRAMS";

    /// <summary>Linux reads this much of a file to choose its interpreter.</summary>
    const int HeaderBytes = 256;

    static readonly string[] Extensions =
        [".exe", ".com", ".bat", ".cmd", ".msi", ".msu", ".msc", ".cpl", ".scr", ".vbs", ".wsf", ".hta", ".lnk"];

    /// <summary>.NET opens a document with one of these. Under WSL they may pass it on to Windows.</summary>
    static readonly string[] Openers = ["xdg-open", "gnome-open", "kfmclient", "wslview"];

    /// <summary>The folder of the stand-ins. A pwsh that hvlab did not start has none.</summary>
    public static string StandInFolder =>
        Path.Join(Path.GetDirectoryName(typeof(WindowsPrograms).Assembly.Location), "bin");

    /// <summary>lab/deploy/doctor.py has the same test.</summary>
    public static bool IsUnderWsl => Environment.GetEnvironmentVariable("WSL_DISTRO_NAME") is { Length: > 0 }
        || Header("/proc/sys/kernel/osrelease").Contains("microsoft", StringComparison.OrdinalIgnoreCase);

    /// <summary>Whether the file at a Linux path is a program of Windows that the user has not allowed.</summary>
    public static bool IsForbidden(string path)
    {
        var allowed = (Environment.GetEnvironmentVariable(AllowVariable) ?? "").Split(',');
        if (allowed.Any(name => Names.Same(name.Trim(), Path.GetFileName(path)))) return false;
        if (Openers.Contains(Path.GetFileName(path))) return IsUnderWsl;
        return FileCalls.Untranslated(() => IsOfWindows(path));
    }

    /// <summary>The name of the stand-in for a program of any spelling and folder, or null.</summary>
    public static string? StandInFor(string program)
    {
        var name = program.Split('/', '\\')[^1].ToLowerInvariant();
        return FileCalls.Untranslated(() => File.Exists(Path.Join(StandInFolder, name))) ? name : null;
    }

    /// <summary>The path of the stand-in for a name such as Shutdown.EXE or C:\Windows\System32\cmd.exe.</summary>
    public static string? StandInForCommand(string command)
    {
        var isOfSystem = !command.AsSpan().ContainsAny('/', '\\')
            || command.Replace('/', '\\').StartsWith(@"C:\Windows\", StringComparison.OrdinalIgnoreCase);
        // With .exe, so that a call of an undefined function Reboot does not find the stand-in for Linux's reboot.
        var program = HasWindowsExtension(command) ? command : $"{command}.exe";
        return isOfSystem && StandInFor(program) is { } name ? Path.Join(StandInFolder, name) : null;
    }

    public static bool HasWindowsExtension(string path) =>
        Extensions.Contains(Path.GetExtension(path), StringComparer.OrdinalIgnoreCase);

    public static Gap Refusal(string path)
    {
        var name = Path.GetFileName(path);
        var message = $"hvlab does not run {name}, which would act on the real Windows and not on the lab: "
            + $"replace it with a function, or add {name} to {AllowVariable}.";
        return new(GapKind.Missing, name, message) { Stub = new("command", name) };
    }

    static bool IsOfWindows(string path)
    {
        if (RealPath(path) is not { } file) return false;
        // Scripts in these folders, such as `az` and `code`, only start the .exe beside them.
        var isInstalledOnWindows = Regex.IsMatch(file, @"(?i)/[a-z]/(Windows|Program Files( \(x86\))?)/")
            || file.Contains("/Windows/System32/", StringComparison.OrdinalIgnoreCase);
        if (isInstalledOnWindows && !SystemDrive.Contains(file)) return true;
        var header = Header(file);
        // A script or a Linux binary stays a Linux program under any name, so a stub may be called sc.exe.
        if (Regex.Match(header, @"^#![ \t]*(\S*)") is { Success: true } shebang)
            return IsWindowsBinary(Header(shebang.Groups[1].Value));
        if (header.StartsWith("\u007fELF", StringComparison.Ordinal)) return false;
        return IsWindowsBinary(header) || HasWindowsExtension(file) || HasWindowsExtension(path);
    }

    /// <summary>WSL chooses by these two bytes, whatever the file is called.</summary>
    static bool IsWindowsBinary(string header) => header.StartsWith("MZ", StringComparison.Ordinal);

    /// <summary>The first bytes of a file, or "" if it cannot be read.</summary>
    static string Header(string path)
    {
        try
        {
            using var file = File.OpenHandle(path, share: FileShare.ReadWrite);
            var bytes = new byte[HeaderBytes];
            return Encoding.Latin1.GetString(bytes, 0, RandomAccess.Read(file, bytes, fileOffset: 0));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ArgumentException)
        {
            return "";
        }
    }

    static string? RealPath(string path)
    {
        var resolved = realpath(path, 0);
        var text = Marshal.PtrToStringUTF8(resolved);
        Marshal.FreeHGlobal(resolved);
        return text;
    }

    [DllImport("libc")] static extern nint realpath(string path, nint buffer);
}
