using System.IO;

namespace Hvlab.Windows;

/// <summary>The names that Linux allows for a new file or folder, and Windows does not.</summary>
static class FileNames
{
    const int InvalidName = unchecked((int)0x8007007B);
    const string Forbidden = "<>:\"|?*";

    /// <param name="path">Like C:\Temp\a.txt. A path of this machine may have any name.</param>
    public static void Check(string path)
    {
        var isOnNode = WindowsPath.HasDrive(path) || NetworkPaths.IsNetworkPath(path);
        if (!isOnNode || !path[2..].Any(letter => letter < ' ' || Forbidden.Contains(letter))) return;
        Personality.Refuse("file name", new IOException($"The path {path} is invalid: a name cannot have any of {Forbidden} or a control character.", InvalidName));
    }
}
