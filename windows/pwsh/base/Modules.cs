using System.IO;
using System.Reflection;

namespace Hvlab;

/// <summary>Locates the cached assemblies of the modules. Load.ps1 calls this.</summary>
public static class Modules
{
    /// <summary>The cache folder that holds one folder for each compiled assembly.</summary>
    public static string Cache => Path.GetDirectoryName(Path.GetDirectoryName(typeof(Modules).Assembly.Location));

    static readonly Lazy<string> strictRelease = new(() => Personality.IsStrict ? Personality.Release ?? NewestRelease : "");

    const string NewestRelease = "2025";

    /// <summary>The release whose signatures the modules have in this process, or "" if they have the lenient ones.</summary>
    internal static string StrictRelease => strictRelease.Value;

    /// <summary>Where the assembly of these sources belongs. The path changes with the base, and so with pwsh.</summary>
    static string AssemblyPath(string folder)
    {
        var files = Directory.GetFiles(folder, "*.cs", SearchOption.AllDirectories);
        Array.Sort(files, StringComparer.Ordinal);
        var hash = Hash(FnvOffset, typeof(Modules).Module.ModuleVersionId.ToByteArray());
        foreach (var file in files) hash = Hash(hash, File.ReadAllBytes(file));
        var name = Path.GetFileName(folder);
        foreach (var file in Catalogue.Files(name)) hash = Hash(hash, File.ReadAllBytes(file));
        return Path.Combine(Cache, $"{name}{Variant(name)}-{hash:x16}", name + ".dll");
    }

    /// <summary>A module of the catalogue is compiled once for lenient labs, and once for each release of a strict lab.</summary>
    static string Variant(string name) => Array.IndexOf(Catalogue.ModuleNames, name) < 0 ? "" : StrictRelease;

    /// <summary>Load a module's assembly, if it is compiled. This imports nothing.</summary>
    internal static void Preload(string name)
    {
        if (Environment.GetEnvironmentVariable("HVLAB_STRICT") == null) return; // it would take a request to choose the assembly
        var folder = Path.Combine(ModulePath.Folders[0], name);
        try
        {
            Assembly.LoadFrom(AssemblyPath(folder));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or BadImageFormatException)
        {
            // The import compiles the module, or reports the error.
        }
    }

    /// <summary>Compile the module unless it is in the cache, and return its assembly.</summary>
    public static string Compile(string folder, string compiler)
    {
        var assembly = AssemblyPath(folder);
        if (File.Exists(assembly)) return assembly;
        var name = Path.GetFileName(folder);
        // Only at a terminal: a job, a remote session and WinRM would take the line for an error.
        if (!Console.IsErrorRedirected) Console.Error.WriteLine($"hvlab: compiling the {name} module (once)");
        ScriptBlock.Create("& $args[0] $args[1] $args[2] $args[3] $args[4]")
            .Invoke(compiler, folder, assembly, typeof(Modules).Assembly.Location, Variant(name));
        return assembly;
    }

    /// <summary>Compile the module if needed, check that it may be imported, write its help, and return its assembly.</summary>
    public static string Prepare(string folder, string compiler, EngineIntrinsics engine)
    {
        var assembly = Compile(folder, compiler);
        // A failed auto-load would hide the reason, so then the cmdlet reports the missing feature itself.
        if (Path.GetFileName(assembly) == "FailoverClusters.dll" && Node.IsChosen && !Internals.IsAutoLoading(engine))
            RequireFeature();
        var help = assembly + "-Help.xml";
        if (!File.Exists(help)) HelpFile.Write(Assembly.LoadFrom(assembly), help);
        return assembly;
    }

    static void RequireFeature()
    {
        try
        {
            Node.RequireClusteringFeature();
        }
        catch (HvlabException error)
        {
            error.ErrorRecord.CategoryInfo.Activity = "Import-Module";
            throw;
        }
    }

    const ulong FnvOffset = 14695981039346656037, FnvPrime = 1099511628211;

    // FNV-1a, because SHA-256 would load OpenSSL at every start.
    static ulong Hash(ulong hash, byte[] bytes)
    {
        foreach (var one in bytes) hash = (hash ^ one) * FnvPrime;
        return hash;
    }
}
