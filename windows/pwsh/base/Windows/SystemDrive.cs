using System.IO;
using static System.Environment.SpecialFolder;

namespace Hvlab.Windows;

/// <summary>Drive C: of the session's node: a folder of its own, in which ClusterStorage is shared with the other nodes.</summary>
public static partial class SystemDrive
{
    const string Profile = "Users/Administrator";

    internal static readonly (Environment.SpecialFolder Folder, string Path)[] SpecialFolders =
    [
        (UserProfile, Profile), (Desktop, $"{Profile}/Desktop"), (DesktopDirectory, $"{Profile}/Desktop"), (MyDocuments, $"{Profile}/Documents"),
        (ApplicationData, $"{Profile}/AppData/Roaming"), (LocalApplicationData, $"{Profile}/AppData/Local"), (CommonApplicationData, "ProgramData"),
        (ProgramFiles, "Program Files"), (ProgramFilesX86, "Program Files (x86)"), (CommonProgramFiles, "Program Files/Common Files"),
        (Environment.SpecialFolder.Windows, "Windows"), (Environment.SpecialFolder.System, "Windows/System32"),
    ];

    /// <summary>The last is created last, and marks a drive as complete.</summary>
    static readonly string[] Folders = ["Temp", "Users/Public/Documents", "Windows/Temp", "Windows/Cluster/Reports", $"{Profile}/AppData/Local/Temp"];

    internal static string Drives => Environment.GetEnvironmentVariable("HVLAB_DRIVES") is { Length: > 0 } folder ? folder
        : Path.Combine(Path.GetDirectoryName(Modules.Cache), "drives", Names.StableId(Api.Url).ToString());

    /// <summary>The folder behind a node's C:\. It is created on first use.</summary>
    public static string Root(string node) => FileCalls.Untranslated(() =>
    {
        var root = Path.GetFullPath(Path.Combine(Drives, "nodes", Uri.EscapeDataString(node)));
        if (Directory.Exists(Path.Combine(root, "ClusterStorage")) && Directory.Exists(Path.Combine(root, Folders[^1]))) return root;
        foreach (var folder in SpecialFolders.Select(one => one.Path).Concat(Folders)) Directory.CreateDirectory(Path.Combine(root, folder));
        Share(root, "ClusterStorage");
        return root;
    });

    /// <summary>The folder that holds what all nodes share.</summary>
    internal static string Shared => Path.Combine(Drives, "shared");

    internal static void Share(string root, string folder)
    {
        CreateFolder(Path.Combine(Shared, folder));
        if (!Path.Exists(Path.Combine(root, folder))) Link(Path.Combine(root, folder), $"../../shared/{folder}");
    }

    /// <summary>Create a folder and its parents.</summary>
    /// <remarks>
    /// .NET learns from the errno of mkdir that a folder exists, or that its parent is missing. Early in a session,
    /// the errno of a hooked call can arrive as 203, which Linux does not have, and .NET then gives up.
    /// </remarks>
    internal static void CreateFolder(string path)
    {
        const int OverwrittenErrno = 203;
        try { Directory.CreateDirectory(path); }
        catch (IOException error) when (error.HResult == OverwrittenErrno) { Directory.CreateDirectory(path); }
    }

    static void Link(string path, string target)
    {
        try { Directory.CreateSymbolicLink(path, target); }
        catch (IOException) when (Path.Exists(path)) { } // another session was first
    }

    /// <summary>Let C: mean the drive of the session's node, if that node is known.</summary>
    internal static void Choose()
    {
        if (Environment.GetEnvironmentVariable("HVLAB_NODE") is not { Length: > 0 } node) return;
        try
        {
            var root = Root(node);
            (nodesFolder, sharedFolder, Current) = (Path.GetDirectoryName(root), Path.GetFullPath(Shared), root);
            NetworkFolder = Path.GetFullPath("../network", nodesFolder);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            Console.Error.WriteLine($"hvlab: there is no drive C: ({error.Message})");
        }
    }

    /// <summary>Give a runspace that drive, and the node's others.</summary>
    internal static void Mount(SessionState session)
    {
        foreach (var drive in session.Drive.GetAllForProvider("FileSystem"))
        {
            // Enter-PSSession may change the node of a runspace.
            if (Names.Same(ToShown(drive.Root), $@"{drive.Name}:\")) session.Drive.Remove(drive.Name, force: true, "global");
        }
        Choose();
        if (Current == null) return;
        session.Drive.New(new PSDriveInfo("C", session.Provider.GetOne("FileSystem"), Current, $"System drive of {Node.Current}", null), "global");
        foreach (var letter in DataDrives.Letters(Node.Current))
        {
            var root = Expand($@"{letter}:\").TrimEnd('/');
            session.Drive.New(new PSDriveInfo($"{letter}", session.Provider.GetOne("FileSystem"), root, $"Drive of {Node.Current}", null), "global");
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
        PathCmdlets.RequireOnDrive(this, Path, Name);
        foreach (var path in Path.Where(path => ShouldProcess(path, "Create Directory")))
        {
            try { WriteObject(InvokeProvider.Item.New([path], Name, "Directory", null, Force).Select(PathCmdlets.TranslateItem), enumerateCollection: true); }
            catch (RuntimeException error) when (error is not PipelineStoppedException) { WriteError(new ErrorRecord(error.ErrorRecord, error)); }
        }
    }
}
