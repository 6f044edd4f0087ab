using System.IO;
using System.Runtime.InteropServices;

namespace Hvlab.Windows;

// The operations that overwrite a file. Left alone, each destroys the old file before the call that the filter may refuse:
//
//   File.Copy          open(source), open(target), ftruncate(target), ioctl(FICLONE)
//   Move-Item -Force   link(source, target), which fails; chmod(target), unlink(target), link(source, target), unlink(source)
//   File.Replace       unlink(backup), link(target, backup), rename(source, target)
//
// So the whole operation is done in one of its calls: ask the filter, build the new file beside the old one, and rename it.
// The other calls report success and do nothing.
public static partial class FileCalls
{
    const int O_CREAT = 0x40, O_EXCL = 0x80, MFD_CLOEXEC = 1;

    /// <summary>A move that has failed, and that Move-Item -Force may now repeat.</summary>
    sealed record FailedMove(string Target)
    {
        /// <summary>The error of the first attempt, which Move-Item also reports if the second fails.</summary>
        public Exception Error { get; set; }

        public bool IsForced { get; set; }
    }

    [ThreadStatic] static string lastOpened, pendingBackup;
    [ThreadStatic] static int? finishedCopy;
    [ThreadStatic] static FailedMove failedMove;

    static bool IsCopyTarget(string path, nint flags) => (flags & O_CREAT) != 0 && (IsFiltered(lastOpened) || IsFiltered(path)) && Callers.AreCopying;

    /// <summary>Copy a file when .NET opens the target. Returns false to leave the copy, or its error, to .NET.</summary>
    static bool Copy(string from, string to, bool overwrites)
    {
        if (!Untranslated(() => Directory.Exists(Path.GetDirectoryName(to)) && !Directory.Exists(to))) return false;
        var isOnDrive = IsFiltered(to);
        if (Exists(to))
        {
            if (!overwrites) return false;
            // A rename would ignore that the target is read-only or open.
            if (isOnDrive) Untranslated(() => File.OpenHandle(to, FileMode.Open, FileAccess.ReadWrite, FileShare.None)).Dispose();
        }
        if (Unfiltered(() => Filter.Copy(SystemDrive.ToWindows(from), SystemDrive.ToWindows(to)))) return true;
        // Nothing is left to refuse. A target outside the lab may be a device or a link, or have another owner, so it is not renamed over.
        if (!isOnDrive) return false;
        Grow(to, Length(from));
        using var draft = new Draft(from, to);
        draft.Commit(overwrites);
        return true;
    }

    /// <summary>A nameless file for .NET to truncate and clone into, in place of a target that is complete.</summary>
    static int OpenFinishedCopy()
    {
        var descriptor = memfd_create("finished-copy", MFD_CLOEXEC);
        lock (opened) opened.Remove(descriptor);
        finishedCopy = descriptor;
        return descriptor;
    }

    static bool IsTargetOfFailedMove(string path) => !isUnfiltered && failedMove?.Target == path && Callers.AreMovingItem;

    /// <summary>Whether a deletion only makes way for a file that may yet be refused.</summary>
    static bool DefersDeletion(string path)
    {
        if (!IsTargetOfFailedMove(path)) return !isUnfiltered && Callers.AreReplacing && !Untranslated(() => Directory.Exists(path));
        failedMove.IsForced = true;
        return true;
    }

    /// <summary>Take over a link call that is part of File.Replace or of Move-Item -Force. Returns false for any other.</summary>
    static bool OverwritesByLink(string from, string to)
    {
        if (isUnfiltered) return false;
        if (Callers.AreReplacing && Exists(from) && Exists(Path.GetDirectoryName(to)))
        {
            pendingBackup = to;
            return true;
        }
        if (failedMove is not { IsForced: true } forced || !IsTargetOfFailedMove(to))
        {
            failedMove = IsFiltered(from) || IsFiltered(to) ? new(to) : null;
            return false;
        }
        failedMove = null;
        try
        {
            MoveOver(from, to);
            return true;
        }
        catch (Exception reason) when (forced.Error != null)
        {
            GiveReason(forced.Error, reason);
            throw;
        }
    }

    /// <summary>Put a file in the place of another. Between file systems the source stays, and .NET deletes it next.</summary>
    static void MoveOver(string from, string to)
    {
        if (IsMovedByFilter(from, to) || rename(from, to) == 0) return;
        var errno = Marshal.GetLastPInvokeError();
        if (errno != EXDEV) throw new IOException($"{Marshal.GetPInvokeErrorMessage(errno)} : '{to}'", errno);
        using var draft = new Draft(from, to);
        draft.Commit(overwrites: true);
    }

    /// <summary>The backup that File.Replace has asked for, or null. It is committed once the file has been replaced.</summary>
    static Draft DraftBackup(string replaced)
    {
        if (isUnfiltered || pendingBackup is not { } backup) return null;
        pendingBackup = null;
        foreach (var path in new[] { replaced, backup }.Where(IsFiltered)) Tell(() => Filter.Open(SystemDrive.ToWindows(path), writes: true));
        return new Draft(replaced, backup);
    }

    /// <summary>A copy of a file beside its target, under a name of its own. It is removed unless it is committed.</summary>
    sealed class Draft : IDisposable
    {
        readonly string path, target;

        public Draft(string source, string target)
        {
            (path, this.target) = (Path.Join(Path.GetDirectoryName(target), $".hvlab-{Guid.NewGuid():N}"), target);
            try
            {
                Tell(() => File.Copy(source, path));
            }
            catch (Exception)
            {
                Dispose();
                throw;
            }
        }

        public void Commit(bool overwrites) => Tell(() => File.Move(path, target, overwrites));

        public void Dispose() => _ = unlink(path);
    }

    [DllImport("libc", SetLastError = true)] static extern int memfd_create(string name, int flags);
    [DllImport("libc", SetLastError = true)] static extern int rename(string from, string to);
    [DllImport("libc")] static extern int unlink(string path);
}
