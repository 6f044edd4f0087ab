using System.IO;

namespace Hvlab.Windows;

/// <summary>Drive C: of the session's node: a folder of its own, in which ClusterStorage is shared with the other nodes.</summary>
public static class SystemDrive
{
    const long VolumesMaxAgeMs = 1000;

    static readonly string[] Folders = ["Temp", "ProgramData", "Program Files", "Users/Administrator", "Windows/Temp", "Windows/Cluster/Reports"];
    static long volumesShownAtMs = -VolumesMaxAgeMs, volumesShownAtWrite;

    static string Drives => Environment.GetEnvironmentVariable("HVLAB_DRIVES") is { Length: > 0 } folder ? folder
        : Path.Combine(Path.GetDirectoryName(Modules.Cache), "drives", Names.StableId(Api.Url).ToString());

    /// <summary>The folder behind a node's C:\. It is created on first use.</summary>
    public static string Root(string node)
    {
        var root = Path.Combine(Drives, "nodes", Uri.EscapeDataString(node));
        var link = Path.Combine(root, "ClusterStorage");
        if (Directory.Exists(link)) return root;
        Directory.CreateDirectory(Path.Combine(Drives, "ClusterStorage"));
        foreach (var folder in Folders) Directory.CreateDirectory(Path.Combine(root, folder));
        Link(Path.Combine(root, "temp"), "Temp"); // the usual other spelling
        Link(link, "../../ClusterStorage");
        return root;
    }

    static void Link(string path, string target)
    {
        try { Directory.CreateSymbolicLink(path, target); }
        catch (IOException) when (Path.Exists(path)) { } // another session was first
    }

    /// <summary>Give a runspace the drive of the session's node, if that node is known.</summary>
    internal static void Mount(SessionState session)
    {
        if (Environment.GetEnvironmentVariable("HVLAB_NODE") is not { Length: > 0 } node) return;
        try
        {
            session.Drive.New(new PSDriveInfo("C", session.Provider.GetOne("FileSystem"), Root(node), $"System drive of {node}", null), "global");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            Console.Error.WriteLine($"hvlab: there is no drive C: ({error.Message})");
        }
    }

    internal static bool MayBeUsedBy(CommandInfo command) => command is CmdletInfo { Noun: var noun }
        ? noun is "Item" or "ChildItem" or "Content" or "Path" or "Location" or "File" or "Csv" or "Clixml" or "Directory" or "Transcript"
        : command is AliasInfo { ResolvedCommand: CmdletInfo target } && MayBeUsedBy(target);

    /// <summary>Create a folder for each shared volume, and in it one for each of its VMs. Remove those that are gone, if empty.</summary>
    internal static void ShowVolumes()
    {
        if (Environment.GetEnvironmentVariable("HVLAB_NODE") == null) return;
        if (Environment.TickCount64 - volumesShownAtMs < VolumesMaxAgeMs && volumesShownAtWrite == Api.WriteCount) return;
        try
        {
            var storage = Path.Combine(Drives, "ClusterStorage");
            var wanted = new List<string>();
            foreach (var volume in Api.Session.ListOnce($"/volumes"))
            {
                wanted.Add(volume.Str("name"));
                wanted.AddRange(volume.Strings("vms").Select(vm => $"{volume.Str("name")}/{vm}"));
            }
            var index = Path.Combine(Drives, $"volumes-{Uri.EscapeDataString(Api.Session.Cluster)}.txt");
            var shown = File.Exists(index) ? File.ReadAllLines(index) : [];
            foreach (var folder in wanted) Directory.CreateDirectory(Path.Combine(storage, folder));
            foreach (var gone in shown.Except(wanted).Reverse().Select(folder => Path.Combine(storage, folder)))
            {
                if (Directory.Exists(gone) && !Directory.EnumerateFileSystemEntries(gone).Any()) Directory.Delete(gone);
            }
            if (!shown.SequenceEqual(wanted)) File.WriteAllLines(index, wanted);
        }
        catch (Exception error) when (error is HvlabException or IOException or UnauthorizedAccessException)
        {
            // Most paths are not on a volume, and must work without a cluster.
        }
        (volumesShownAtMs, volumesShownAtWrite) = (Environment.TickCount64, Api.WriteCount);
    }
}

/// <summary>`mkdir` as on Windows. The Linux program would not understand C:\.</summary>
[Cmdlet(VerbsCommon.New, "Directory", SupportsShouldProcess = true)]
public sealed class NewDirectoryCommand : PSCmdlet
{
    [Parameter(Position = 0, ValueFromPipeline = true)]
    public string[] Path { get; set; } = ["."];

    [Parameter]
    public string Name { get; set; }

    [Parameter]
    public SwitchParameter Force { get; set; }

    protected override void ProcessRecord()
    {
        foreach (var path in Path.Where(path => ShouldProcess(path, "Create Directory")))
        {
            try { WriteObject(InvokeProvider.Item.New([path], Name, "Directory", null, Force), enumerateCollection: true); }
            catch (RuntimeException error) when (error is not PipelineStoppedException) { WriteError(new ErrorRecord(error.ErrorRecord, error)); }
        }
    }
}
