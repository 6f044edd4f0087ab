namespace Hvlab;

/// <summary>The folders of PSModulePath, in the order in which commands are looked up.</summary>
/// <remarks>
/// When pwsh opens its first runspace, it puts the folders of installed modules before the inherited ones.
/// A module such as VMware's PowerCLI would then hide hvlab's Get-VM.
/// </remarks>
static class ModulePath
{
    static string inheritedFirst;

    public static string[] Folders
    {
        get => (Environment.GetEnvironmentVariable("PSModulePath") ?? "").Split(':');
        set => Environment.SetEnvironmentVariable("PSModulePath", string.Join(':', value));
    }

    public static void PutFirst(string folder) => Folders = [folder, .. Array.FindAll(Folders, other => other != folder)];

    /// <summary>Call this before pwsh starts. The first folder is hvlab's, unless a parent script has chosen another.</summary>
    public static void RememberFirst() => inheritedFirst = Folders[0];

    /// <summary>Only the first call has an effect, so that an order which a script sets is kept.</summary>
    public static void RestoreFirst()
    {
        var folder = System.Threading.Interlocked.Exchange(ref inheritedFirst, null);
        if (!string.IsNullOrEmpty(folder)) PutFirst(folder);
    }
}
