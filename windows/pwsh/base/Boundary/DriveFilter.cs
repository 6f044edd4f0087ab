namespace Hvlab.Windows;

/// <summary>Sees what cmdlets and .NET calls do to the files on the session's drive C:, before it happens.</summary>
/// <remarks>
/// Paths are like C:\Temp\a.txt, in the case that is on disk and with links resolved. One side of a move or copy may be a Linux path.
/// The filter's own file calls are not filtered. To refuse, throw: the caller gets an IOException with that message and HResult.
/// </remarks>
public class DriveFilter
{
    /// <summary>Comes before every other call, and before a path is looked up or listed. The path is as it was typed.</summary>
    public virtual void Refresh(string path) { }

    public virtual void Open(string path, bool writes) { }

    public virtual void CreateFolder(string path) { }

    /// <summary>Of a file or an empty folder that exists. The filter may delete it itself.</summary>
    public virtual void Delete(string path) { }

    /// <summary>Of a file or folder. A file at `to` is intact, and may be replaced. Returns whether the filter has moved it.</summary>
    public virtual bool Move(string from, string to) => false;

    /// <summary>Of a file, in place of Open for `to`. A file at `to` is intact, and may be replaced. Returns whether the filter has copied it.</summary>
    public virtual bool Copy(string from, string to) => false;

    /// <summary>A write or copy is about to lengthen a file to `size` bytes.</summary>
    public virtual void Grow(string path, long size) { }
}
