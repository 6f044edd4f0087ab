#nullable enable
using System.IO;

namespace Hvlab.Windows;

/// <summary>Keeps .. from leading out of a drive or share whose Linux path PowerShell has got hold of.</summary>
/// <remarks>
/// That is so for the alias of every share, for $PSScriptRoot, and for the start folder of a nested pwsh. FileCalls
/// would be too late: by then PowerShell or .NET has shortened the path to that of some file of this machine.
/// </remarks>
public static class ParentFolders
{
    static readonly char[] Slashes = ['\\', '/'];

    internal static bool AreIn(string? path) =>
        path != null && path.Contains("..") && path.Split(Slashes).Contains("..");

    /// <summary>Resolve .. in the Linux path of a file on a drive or share. Other paths stay as they are.</summary>
    public static string Resolve(string path) => AreIn(path) && SystemDrive.TopOf(path) is { } top
        ? top + Path.GetFullPath("/" + path[top.Length..].Replace('\\', '/'))
        : path;

    /// <summary>If the current location is such a Linux path, give it a drive whose root is that of Windows.</summary>
    /// <remarks>No command lists that drive. Its name is its root, so PowerShell writes its paths as before.</remarks>
    internal static void LimitLocation(SessionState session)
    {
        var location = session.Path.CurrentLocation;
        if (location.Drive is not { VolumeSeparatedByColon: false, Provider.Name: "FileSystem" }) return;
        var folder = location.ProviderPath;
        if (SystemDrive.TopOf(folder) is not { } top) return;
        var drive = new PSDriveInfo($"{top}/", location.Provider, $"{top}/", "", null)
        {
            CurrentLocation = folder[top.Length..].Trim('/'),
        };
        Internals.SetProperty(drive, nameof(drive.VolumeSeparatedByColon), false);
        Internals.SetCurrentDrive(session, drive);
    }
}
