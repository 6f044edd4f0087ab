using System.IO;
using System.Runtime.InteropServices;
using static Hvlab.Windows.Imports;

namespace Hvlab.Windows;

/// <summary>The file functions of libc for paths on drive C:. They find the file as Windows would, and ask the DriveFilter.</summary>
public static partial class FileCalls
{
    // A refusal fails with EREMOTEIO, for which .NET has no fallback and throws a plain IOException.
    const int ENOENT = 2, EACCES = 13, EXDEV = 18, EREMOTEIO = 121;
    const int AccessMode = 3, FICLONE = 0x40049409;

    public static DriveFilter Filter { get; set; } = new();

    /// <summary>The path that each descriptor was last opened with.</summary>
    static readonly Dictionary<int, string> opened = [];

    [ThreadStatic] static bool isUnfiltered, isUntranslated, wasMoveRefused;
    [ThreadStatic] static Exception refusal;

    internal static void Install()
    {
        if (!Has("open") || !(Has("stat") || Has("__xstat"))) throw new PlatformNotSupportedException(".NET does not import open and stat");
        // Before glibc 2.33, stat was __xstat, whose first argument is a version.
        foreach (var name in new[] { "stat", "access", "realpath", "statfs", "opendir" }) Hook(name, 0, followsLink: true);
        foreach (var name in new[] { "lstat", "readlink" }) Hook(name, 0, followsLink: false);
        Hook("__xstat", 1, followsLink: true);
        Hook("inotify_add_watch", 1, followsLink: true);
        Hook("__lxstat", 1, followsLink: false);
        Hook("utimensat", 1, followsLink: false);
        Guard("open", Open);
        Guard("chmod", ChangeMode);
        Guard("mkdir", CreateFolder);
        Guard("unlink", Delete);
        Guard("rmdir", Delete);
        Guard("rename", Move);
        Guard("link", CreateHardLink);
        Guard("symlink", (real, all) => Call(real, all, SystemDrive.Expand(Text(all[0])), Locate(all[1], followsLink: false)));
        Guard("ioctl", (real, all) => (int)all[1] == FICLONE && (int)all[0] == finishedCopy ? 0 : Call(real, all));
        Guard("pwrite", (real, all) => Write(real, all, end: all[3] + all[2]));
        Guard("ftruncate", (real, all) => Write(real, all, end: all[1]));
    }

    /// <summary>Run file calls that the filter is not to see.</summary>
    public static T Unfiltered<T>(Func<T> calls) => With(ref isUnfiltered, calls);

    /// <summary>Run file calls that go to libc as they are.</summary>
    internal static T Untranslated<T>(Func<T> calls) => With(ref isUntranslated, calls);

    /// <summary>If `error` is what .NET made of the errno that stood for a refusal, give it the filter's reason.</summary>
    internal static void Explain(Exception error)
    {
        if (error is not IOException || isUnfiltered) return;
        if (failedMove is { IsForced: false }) failedMove.Error = error;
        // Opening a file loses an errno that .NET does not know.
        if (refusal == null || error.HResult is not (-1 or EREMOTEIO)) return;
        GiveReason(error, refusal);
        refusal = null;
    }

    static void GiveReason(Exception error, Exception reason)
    {
        error.HResult = reason.HResult;
        Internals.SetMessage(error, reason.Message);
    }

    static void Hook(string name, int pathAt, bool followsLink) => Guard(name, (real, all) =>
    {
        var path = Locate(all[pathAt], followsLink, listsFolder: name == "opendir");
        return pathAt == 0 ? Call(real, all, path) : Call(real, all, null, path);
    });

    static void Guard(string name, Replacement replacement)
    {
        nint failure = name is "opendir" or "realpath" ? 0 : -1;
        Replace(name, (real, all) =>
        {
            if (isUntranslated) return Call(real, all);
            try { return replacement(real, all); }
            catch (OutsideDriveException outside) { return Fail(outside.DriveExists ? EACCES : ENOENT, failure); }
            catch (UnauthorizedAccessException) when (name == "open") { return Fail(EACCES, failure); }
            catch (Exception error)
            {
                (refusal, wasMoveRefused) = (error, name == "rename");
                return Fail(EREMOTEIO, failure);
            }
        });
    }

    static nint Open(Function real, nint[] all)
    {
        var path = Locate(all[0], followsLink: true);
        var (file, flags) = (path ?? Text(all[0]), all[1]);
        finishedCopy = null;
        if (IsCopyTarget(file, flags))
        {
            if (Copy(lastOpened, file, overwrites: (flags & O_EXCL) == 0)) return OpenFinishedCopy();
        }
        else if (IsFiltered(path)) Tell(() => Filter.Open(SystemDrive.ToWindows(path), writes: (flags & AccessMode) != 0));
        var descriptor = Call(real, all, path);
        lock (opened) opened[(int)descriptor] = file;
        if (!isUnfiltered) lastOpened = file;
        if ((int)descriptor >= 0 && (flags & AccessMode) == 0 && !SystemDrive.Contains(file)) ScriptFolders.NoteRead(file);
        return descriptor;
    }

    static nint ChangeMode(Function real, nint[] all)
    {
        var path = Locate(all[0], followsLink: true);
        return IsTargetOfFailedMove(path ?? Text(all[0])) ? 0 : Call(real, all, path);
    }

    static nint CreateFolder(Function real, nint[] all)
    {
        var path = Locate(all[0], followsLink: false);
        if (IsFiltered(path)) Tell(() => Filter.CreateFolder(SystemDrive.ToWindows(path)));
        // .NET creates missing parents only up to the last slash.
        if (path != null && Path.GetFileName(Text(all[0])).Contains('\\')) Untranslated(() => Directory.CreateDirectory(Path.GetDirectoryName(path)));
        return Call(real, all, path);
    }

    static nint Delete(Function real, nint[] all)
    {
        var path = Locate(all[0], followsLink: false);
        if (DefersDeletion(path ?? Text(all[0]))) return 0;
        if (!IsFiltered(path) || !Exists(path)) return Call(real, all, path);
        Tell(() => Filter.Delete(SystemDrive.ToWindows(path)));
        return Exists(path) ? Call(real, all, path) : 0;
    }

    static nint Move(Function real, nint[] all)
    {
        var (from, to) = (Locate(all[0], followsLink: false) ?? Text(all[0]), Locate(all[1], followsLink: false) ?? Text(all[1]));
        if (!isUnfiltered) failedMove = null;
        if (from.TrimEnd('/') == to.TrimEnd('/'))
            to = Path.Join(Path.GetDirectoryName(to.TrimEnd('/')), WindowsPath.GetFileName(Text(all[1]).TrimEnd('/', '\\'))); // only the case changes
        using var backup = DraftBackup(to);
        var result = IsMovedByFilter(from, to) ? 0 : Call(real, all, from, to);
        if (result == 0) backup?.Commit(overwrites: true);
        return result;
    }

    static bool IsMovedByFilter(string from, string to) =>
        (IsFiltered(from) || IsFiltered(to)) && Exists(from) && Unfiltered(() => Filter.Move(SystemDrive.ToWindows(from), SystemDrive.ToWindows(to)));

    static nint CreateHardLink(Function real, nint[] all)
    {
        var (from, to) = (Locate(all[0], followsLink: false), Locate(all[1], followsLink: false));
        if (OverwritesByLink(from ?? Text(all[0]), to ?? Text(all[1]))) return 0;
        if (wasMoveRefused && refusal != null) return Fail(EREMOTEIO, -1); // File.Move tries a link when its rename has failed
        return SystemDrive.Contains(from) == SystemDrive.Contains(to) ? Call(real, all, from, to) : Fail(EXDEV, -1);
    }

    static nint Write(Function real, nint[] all, long end)
    {
        Grow(PathOf((int)all[0]), end);
        return Call(real, all);
    }

    static void Grow(string path, long size)
    {
        if (IsFiltered(path) && size > Length(path)) Tell(() => Filter.Grow(SystemDrive.ToWindows(path), size));
    }

    /// <summary>The file that a path argument means, or null if it means what it says.</summary>
    static string Locate(nint argument, bool followsLink, bool listsFolder = false)
    {
        var typed = Text(argument);
        var path = SystemDrive.Expand(typed);
        if (!SystemDrive.Contains(path)) return OffDrive(path);
        // Every runspace looks at the root when it starts, which must not cost a request.
        if (IsFiltered(path) && (listsFolder || path.TrimEnd('/') != SystemDrive.Current)) Tell(() => Filter.Refresh(SystemDrive.ToWindows(path)));
        return SystemDrive.Find(path, followsLink);
    }

    /// <summary>As for cmdlets, "$PSScriptRoot\a.txt" is a file in that folder, unless one has that very name.</summary>
    static string OffDrive(string path)
    {
        var hasBackslashes = path.Contains('\\');
        if (hasBackslashes && Exists(path)) return null;
        var found = ScriptFolders.Find(path.Replace('\\', '/'));
        return found == path || hasBackslashes && !Exists(Path.GetDirectoryName(found)) ? null : found;
    }

    /// <summary>Call the real function, with each path that is not null in place of the argument at its position.</summary>
    static nint Call(Function real, nint[] all, string first = null, string second = null)
    {
        var (a, b) = (Marshal.StringToCoTaskMemUTF8(first), Marshal.StringToCoTaskMemUTF8(second));
        var result = real(a == 0 ? all[0] : a, b == 0 ? all[1] : b, all[2], all[3]);
        Marshal.FreeCoTaskMem(a);
        Marshal.FreeCoTaskMem(b);
        return result;
    }

    static nint Fail(int errno, nint result)
    {
        Marshal.SetLastPInvokeError(errno);
        return result;
    }

    static T With<T>(ref bool flag, Func<T> calls)
    {
        (var before, flag) = (flag, true);
        try { return calls(); }
        finally { flag = before; }
    }

    static string PathOf(int descriptor)
    {
        lock (opened) return opened.GetValueOrDefault(descriptor);
    }

    internal static void Tell(Action filter) => Unfiltered(() => { filter(); return true; });
    static bool IsFiltered(string path) => !isUnfiltered && SystemDrive.Contains(path) && SystemDrive.ToWindows(path) != path;
    static bool Exists(string path) => Untranslated(() => Path.Exists(path));
    static long Length(string path) => Untranslated(() => new FileInfo(path) is { Exists: true } file ? file.Length : 0);
    static string Text(nint argument) => Marshal.PtrToStringUTF8(argument) ?? "";
}
