using System.IO;

namespace Hvlab.Windows;

/// <summary>Drive C: of the session's node: a folder of its own, in which ClusterStorage is shared with the other nodes.</summary>
public static class SystemDrive
{
    static readonly string[] Folders = ["Temp", "ProgramData", "Program Files", "Users/Administrator", "Windows/Temp", "Windows/Cluster/Reports"];

    internal static string Drives => Environment.GetEnvironmentVariable("HVLAB_DRIVES") is { Length: > 0 } folder ? folder
        : Path.Combine(Path.GetDirectoryName(Modules.Cache), "drives", Names.StableId(Api.Url).ToString());

    /// <summary>The folder behind a node's C:\. It is created on first use.</summary>
    public static string Root(string node)
    {
        var root = Path.Combine(Drives, "nodes", Uri.EscapeDataString(node));
        if (Directory.Exists(Path.Combine(root, "ClusterStorage"))) return root;
        foreach (var folder in Folders) Directory.CreateDirectory(Path.Combine(root, folder));
        Link(Path.Combine(root, "temp"), "Temp"); // the usual other spelling
        Share(root, "ClusterStorage");
        return root;
    }

    /// <summary>The folder that holds what all nodes share.</summary>
    internal static string Shared => Path.Combine(Drives, "shared");

    internal static void Share(string root, string folder)
    {
        Directory.CreateDirectory(Path.Combine(Shared, folder));
        if (!Path.Exists(Path.Combine(root, folder))) Link(Path.Combine(root, folder), $"../../shared/{folder}");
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
