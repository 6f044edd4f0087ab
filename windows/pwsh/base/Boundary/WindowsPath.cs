using System.IO;

namespace Hvlab.Windows;

/// <summary>Stands in for [IO.Path] in scripts. A backslash separates names, and a result has the kind of slash that its path had.</summary>
public static class WindowsPath
{
    static readonly char[] Slashes = ['\\', '/'];

    internal static bool HasDrive(string path) => path is [_, ':'] or [_, ':', '\\' or '/', ..] && char.IsAsciiLetter(path[0]);

    static bool IsWindows(string path) => HasDrive(path) || path is [not '/', ..] && path.Contains('\\');

    public static string GetPathRoot(string path) => HasDrive(path) ? path[..Math.Min(3, path.Length)].Replace('/', '\\')
        : path is ['\\', '\\', ..] ? @"\\" + string.Join('\\', path[2..].Split(Slashes).Take(2))
        : path is ['\\', ..] ? @"\" : Path.GetPathRoot(path);

    public static bool IsPathRooted(string path) => !string.IsNullOrEmpty(GetPathRoot(path));

    public static bool IsPathFullyQualified(string path) => GetPathRoot(path) is "/" or { Length: > 2 };

    public static string GetFileName(string path) => path?[Math.Max(path.LastIndexOfAny(Slashes) + 1, GetPathRoot(path)?.Length ?? 0)..];

    public static string GetFileNameWithoutExtension(string path) => Path.GetFileNameWithoutExtension(GetFileName(path));

    public static string GetExtension(string path) => Path.GetExtension(GetFileName(path));

    public static bool HasExtension(string path) => Path.HasExtension(GetFileName(path));

    public static string ChangeExtension(string path, string extension) =>
        path == null ? null : path[..^GetFileName(path).Length] + Path.ChangeExtension(GetFileName(path), extension);

    public static string GetDirectoryName(string path)
    {
        if (!IsWindows(path)) return Path.GetDirectoryName(path?.Replace('\\', '/'));
        var root = GetPathRoot(path);
        return path.Length == root.Length ? null : root + path[root.Length..^GetFileName(path).Length].TrimEnd(Slashes).Replace('/', '\\');
    }

    public static string Combine(params string[] paths) =>
        paths.Contains(null) ? Path.Combine(paths) : Join(paths[Math.Max(0, Array.FindLastIndex(paths, IsPathRooted))..]);

    public static string Join(params string[] paths) => paths.Where(path => !string.IsNullOrEmpty(path)).Aggregate("", (left, right) =>
        left == "" || Slashes.Contains(left[^1]) || Slashes.Contains(right[0]) ? left + right : left + (IsWindows(left) ? '\\' : '/') + right);

    public static string GetFullPath(string path) => HasDrive(path) ? $@"{path[..2]}{Path.GetFullPath("/" + path[2..].Replace('\\', '/'))}".Replace('/', '\\')
        : path is ['\\', '\\', ..] ? path : SystemDrive.ToShown(Path.GetFullPath(ParentFolders.Resolve(path)));

    public static string GetFullPath(string path, string basePath) =>
        HasDrive(path) || HasDrive(basePath) ? GetFullPath(Combine(basePath, path)) : Path.GetFullPath(path, basePath);

    public static string GetRelativePath(string relativeTo, string path)
    {
        if (!HasDrive(relativeTo) || !HasDrive(path)) return Path.GetRelativePath(relativeTo, path);
        var (from, to) = (Parts(relativeTo), Parts(path));
        var common = from.Zip(to).TakeWhile(pair => FileNameComparer.Same(pair.First, pair.Second)).Count();
        return common == 0 ? path : string.Join('\\', from[common..].Select(_ => "..").Concat(to[common..]).DefaultIfEmpty("."));

        static string[] Parts(string path) => GetFullPath(path).Split('\\', StringSplitOptions.RemoveEmptyEntries);
    }

    public static bool Exists(string path) => Path.Exists(HasDrive(path) ? GetFullPath(path) : path);

    public static string GetTempPath() => Environment.GetEnvironmentVariable("TEMP") is var temp && HasDrive(temp) ? temp.TrimEnd('\\') + '\\' : Path.GetTempPath();

    public static string GetTempFileName()
    {
        var path = $"{GetTempPath()}tmp{Path.GetRandomFileName()[..6]}.tmp";
        File.Open(path, FileMode.CreateNew).Dispose();
        return path;
    }
}
