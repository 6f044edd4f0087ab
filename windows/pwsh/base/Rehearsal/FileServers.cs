#nullable enable
using System.IO;
using Hvlab.Windows;

namespace Hvlab.Rehearsal;

/// <summary>In a rehearsal, a host outside the lab has every share that a script names, at first empty.</summary>
/// <remarks>Backups and logs go to such a server. windows/rehearsal/exports.py knows the folder too.</remarks>
static class FileServers
{
    /// <summary>In what all nodes share. It holds a folder for each host, and in that one for each share.</summary>
    internal const string FolderName = "file-servers";

    /// <summary>Create the share, if this is a rehearsal, and record the gap.</summary>
    internal static void Visit(string host, string share)
    {
        var effect = ScriptClock.IsShared ? "stands in for its shares with folders" : "treats its shares as not found";
        Gaps.Record(GapKind.Missing, $@"\\{host}", $"{host} is no node of the lab, so hvlab {effect}.");
        if (ScriptClock.IsShared) FileCalls.Untranslated(() => Directory.CreateDirectory(FolderOf(host, share)));
    }

    /// <summary>The Linux path of a share that was visited, or null.</summary>
    internal static string? Find(string host, string share) =>
        ScriptClock.IsShared && host != "" && FileCalls.Untranslated(() => Directory.Exists(FolderOf(host, share)))
            ? FolderOf(host, share)
            : null;

    static string FolderOf(string host, string share) =>
        Path.Join(Path.GetFullPath(SystemDrive.Shared), FolderName, host.ToLowerInvariant(), share.ToLowerInvariant());
}
