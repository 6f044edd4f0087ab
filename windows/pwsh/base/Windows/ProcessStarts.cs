#nullable enable
using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.ExceptionServices;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Keeps this process from starting a program of a real Windows. Its stand-in runs, or nothing.</summary>
/// <remarks>
/// Every start ends in the native ForkAndExecProcess of .NET or of PowerShell. Managed code cannot replace its execve,
/// which runs after the fork. But before the fork it calls access(program, X_OK), and gives up if that fails.
/// </remarks>
static class ProcessStarts
{
    // After EACCES or ENOEXEC, Invoke-Item and UseShellExecute would try to open the program as a document.
    const int EPERM = 1, ENOENT = 2;
    const int X_OK = 1, O_RDONLY = 0;

    /// <summary>Children inherit it, so that /dev/fd/N is a short name for the folder of the stand-ins.</summary>
    static readonly Lazy<int> standInDescriptor = new(() => open(WindowsPrograms.StandInFolder, O_RDONLY));

    /// <summary>The program that this thread has just been refused.</summary>
    [ThreadStatic] static string? refused;

    public static void Install()
    {
        if (!Imports.Has("access") && WindowsPrograms.IsUnderWsl)
            throw new PlatformNotSupportedException("scripts could run the programs of the real Windows");
        Imports.Replace("access", Access);
        AppDomain.CurrentDomain.FirstChanceException += Explain;
    }

    public static void Install(SessionState session)
    {
        // Find the stand-ins as Windows would: in any case, and below C:\Windows.
        session.InvokeCommand.CommandNotFoundAction += (_, lookup) =>
        {
            if (WindowsPrograms.StandInForCommand(lookup.CommandName) is { } standIn)
                lookup.Command = session.InvokeCommand.GetCommand(standIn, CommandTypes.Application);
        };
        // Switch-Process alone calls execv itself, so it must not find the program.
        session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            if (lookup.Command is not ApplicationInfo program) return;
            if (Internals.RunningCommand()?.GetType().Name != "SwitchProcessCommand") return;
            if (!WindowsPrograms.IsForbidden(program.Path)) return;
            lookup.Command = null;
            Gaps.Record(WindowsPrograms.Refusal(program.Path));
        };
    }

    static nint Access(Imports.Function real, nint[] arguments)
    {
        if ((int)arguments[1] == X_OK && Marshal.PtrToStringUTF8(arguments[0]) is { } program
            && IsStarting() && WindowsPrograms.IsForbidden(program) && !Substitute(program, arguments[0]))
        {
            refused = program;
            Marshal.SetLastPInvokeError(EPERM);
            return -1;
        }
        return real(arguments[0], arguments[1], arguments[2], arguments[3]);
    }

    /// <summary>A search of the PATH calls access too. It may find the program: only the start is refused.</summary>
    static bool IsStarting() =>
        new StackTrace().GetFrames().Any(frame => frame.GetMethod()?.Name == "ForkAndExecProcess");

    /// <summary>Write the stand-in's path over the program's, if there is one and it fits.</summary>
    /// <param name="buffer">The copy of the path that .NET made for this call, and that execve gets next.</param>
    static bool Substitute(string program, nint buffer)
    {
        if (WindowsPrograms.StandInFor(program) is not { } name || standInDescriptor.Value < 0) return false;
        var path = Encoding.UTF8.GetBytes($"/dev/fd/{standInDescriptor.Value}/{name}\0");
        if (path.Length > Encoding.UTF8.GetByteCount(program) + 1) return false;
        Marshal.Copy(path, 0, buffer, path.Length);
        return true;
    }

    /// <summary>Record the gap behind a start that failed, and give a refusal its reason.</summary>
    static void Explain(object? sender, FirstChanceExceptionEventArgs thrown)
    {
        if (thrown.Exception is not Win32Exception error) return;
        if (refused != null)
        {
            var gap = WindowsPrograms.Refusal(refused);
            refused = null;
            Internals.SetMessage(error, gap.Message);
            Gaps.Record(gap);
        }
        else if (error.NativeErrorCode == ENOENT)
        {
            // The exception has the program's name only in its text.
            var program = Regex.Match(error.Message, "start process '(.+?)' with").Groups[1].Value;
            if (WindowsPrograms.HasWindowsExtension(program)) CommandGaps.RecordUnknown(program);
        }
    }

    [DllImport("libc")] static extern int open(string path, int flags);
}
