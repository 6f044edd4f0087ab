#nullable enable
using System.IO;

namespace Hvlab.Windows;

/// <summary>Lets a script on a Linux path find its own files in any letter case, as on Windows.</summary>
/// <remarks>
/// Its own files are those below the parent of its folder, because tests and tools refer to "$PSScriptRoot\..\src".
/// The rest of the machine stays case-sensitive.
/// </remarks>
static class ScriptFolders
{
    static readonly string[] Extensions = [".ps1", ".psm1", ".psd1"];

    /// <summary>Each ends with a slash. The array is replaced, so that a file call reads it without a lock.</summary>
    static volatile string[] roots = [];

    static readonly object adding = new();

    /// <summary>Take note of a file that has been opened for reading, if it is a script or a module.</summary>
    public static void NoteRead(string file)
    {
        if (!Extensions.Contains(Path.GetExtension(file), StringComparer.OrdinalIgnoreCase)) return;
        var folder = Path.GetDirectoryName(file);
        var root = Path.GetDirectoryName(folder) is { Length: > 1 } parent ? parent : folder;
        if (root is not { Length: > 1 }) return;
        lock (adding)
        {
            if (RootOf(file) is { } known && known.Length <= root.Length + 1) return;
            roots = [.. roots.Append(root + "/").OrderBy(each => each.Length)];
        }
    }

    /// <summary>The path with its names as the folders spell them. A name that exists as it is written stays.</summary>
    public static string Find(string path) => RootOf(path) is not { } root ? path : FileCalls.Untranslated(() =>
    {
        if (Path.Exists(path)) return path;
        var found = root;
        foreach (var name in path[root.Length..].Split('/', StringSplitOptions.RemoveEmptyEntries))
            found = Entry(found, name);
        return path.EndsWith('/') ? found + "/" : found;
    });

    static string? RootOf(string path) => Array.Find(roots, root => path.StartsWith(root, StringComparison.Ordinal));

    /// <summary>If several names differ only in case, none of them is guessed.</summary>
    static string Entry(string folder, string name)
    {
        var exact = Path.Join(folder, name);
        if (Path.Exists(exact) || !Directory.Exists(folder)) return exact;
        var options = new EnumerationOptions { AttributesToSkip = 0, IgnoreInaccessible = true };
        var entries = Directory.EnumerateFileSystemEntries(folder, "*", options);
        return entries.Where(entry => FileNameComparer.Same(entry, exact)).ToList() is [var only] ? only : exact;
    }
}
