#nullable enable
using System.IO;
using System.Runtime.CompilerServices;

namespace Hvlab.Windows;

/// <summary>Makes the copy of an export a call, so that it is logged and can fail. It sends no request.</summary>
static class ExportCopies
{
    /// <summary>The deepest file of an export is in a subfolder of a subfolder.</summary>
    const int DepthMax = 3;

    /// <summary>What one cmdlet has copied so far.</summary>
    sealed class Progress
    {
        /// <summary>By folder, because finding a manifest reads every JSON file there.</summary>
        public readonly Dictionary<string, string?> Manifests = [];

        /// <summary>By manifest: the error for the export's further files, if any.</summary>
        public readonly Dictionary<string, IOException?> Errors = [];
    }

    static readonly ConditionalWeakTable<object, Progress> progressByCommand = new();

    /// <summary>Throws if an armed fault fails the copy. The first file of an export begins the call.</summary>
    public static void BeforeCopy(string from, string to)
    {
        var command = Internals.RunningCommand() as Microsoft.PowerShell.Commands.CoreCommandBase;
        // A method such as File.Copy has no command of its own, so each of its files is a call.
        var progress = command == null ? new Progress() : progressByCommand.GetValue(command, _ => new());
        var folder = Path.GetDirectoryName(SystemDrive.ToReal(from)) ?? "";
        if (!progress.Manifests.ContainsKey(folder)) progress.Manifests[folder] = FindManifest(folder);
        if (progress.Manifests[folder] is not { } manifest) return;
        var errors = progress.Errors;
        if (errors.TryGetValue(manifest, out var earlier))
        {
            if (earlier != null) throw earlier;
            return;
        }
        errors[manifest] = null;
        var isCopied = false;
        try
        {
            Run([manifest], doDespiteError: () =>
            {
                File.Copy(from, to, overwrite: true);
                isCopied = true;
            });
        }
        catch (IOException error) when (!isCopied)
        {
            errors[manifest] = error;
            throw;
        }
    }

    /// <summary>On Windows, a folder that moves to another drive or share is copied.</summary>
    public static void BeforeMove(string from, string to)
    {
        if (FileNameComparer.Same(WindowsPath.GetPathRoot(from), WindowsPath.GetPathRoot(to))) return;
        var files = Directory.EnumerateFiles(SystemDrive.ToReal(from), "*.json", SearchOption.AllDirectories);
        var manifests = files.Where(ExportFolder.IsManifest).ToList();
        if (manifests.Count > 0) Run(manifests, doDespiteError: () => Directory.Move(from, to));
    }

    /// <summary>The caller does the work after this returns. If only the reply is lost, it is done here.</summary>
    static void Run(List<string> manifests, Action doDespiteError)
    {
        if (Call.OfFileCommand() is not { } call) return;
        foreach (var manifest in manifests)
            call.NoteWrite($"COPY /exports/{Uri.EscapeDataString(ExportFolder.VMOf(manifest))}");
        try
        {
            call.Run(isReplyLost =>
            {
                if (isReplyLost) doDespiteError();
            });
        }
        catch (HvlabException fault)
        {
            throw new IOException(fault.Message, fault.HResult);
        }
    }

    static string? FindManifest(string? folder)
    {
        for (var depth = 0; depth < DepthMax && SystemDrive.Contains(folder); depth++)
        {
            if (ExportFolder.Manifests(folder).FirstOrDefault(ExportFolder.IsManifest) is { } manifest) return manifest;
            folder = Path.GetDirectoryName(folder);
        }
        return null;
    }
}
