#nullable enable
using System.IO;
using System.Management.Automation.Language;

namespace Hvlab.Check;

/// <summary>A script with the scripts and modules that it loads or calls, as far as its text shows them.</summary>
/// <remarks>Files are only parsed, never run.</remarks>
sealed class LoadedScripts
{
    const int FilesMax = 500, FileBytesMax = 1 << 20;

    static readonly string[] ModuleExtensions = [".psd1", ".psm1"];
    static readonly string[] ManifestKeys = ["RootModule", "ModuleToProcess", "NestedModules", "ScriptsToProcess"];

    /// <summary>Whether each file could be read, by its full path.</summary>
    readonly Dictionary<string, bool> files = [];

    readonly HashSet<Ast> followed = [];

    public LoadedScripts(ScriptBlockAst script)
    {
        Scripts = [script];
        files[script.Extent.File ?? ""] = true;
        for (var next = 0; next < Scripts.Count; next++) Follow(Scripts[next]);
    }

    /// <summary>The script itself comes first.</summary>
    public List<ScriptBlockAst> Scripts { get; }

    /// <summary>The functions and aliases that the scripts define.</summary>
    public HashSet<string> Commands { get; } = new(StringComparer.OrdinalIgnoreCase);

    public HashSet<string> Types { get; } = new(StringComparer.OrdinalIgnoreCase);

    /// <summary>Whether they define further types with Add-Type.</summary>
    public bool AddsTypes { get; private set; }

    /// <summary>Whether a file that was not read may define commands and types.</summary>
    public bool IsIncomplete { get; private set; }

    /// <summary>Whether all that a call loads is in Scripts.</summary>
    public bool IsFollowed(CommandAst call) => followed.Contains(call);

    void Follow(ScriptBlockAst script)
    {
        var folder = Path.GetDirectoryName(script.Extent.File) ?? "";
        var used = script.UsingStatements.Where(line => line.UsingStatementKind == UsingStatementKind.Module);
        var required = script.ScriptRequirements?.RequiredModules.Select(module => module.Name) ?? [];
        foreach (var name in used.Select(line => LiteralPaths.Of(line.Name)).Concat(required))
        {
            if (!AddModule(name?.Replace('\\', '/'), folder)) IsIncomplete |= !IsBareName(name);
        }
        var functions = script.All<FunctionDefinitionAst>().Where(function => function.Parent is not FunctionMemberAst);
        Commands.UnionWith(functions.Select(function => function.Name.Split(':')[^1]));
        Types.UnionWith(script.All<TypeDefinitionAst>().Select(type => type.Name));
        foreach (var call in script.All<CommandAst>())
        {
            var name = ScriptCheck.NameOf(call)?.ToLowerInvariant();
            if (name is "import-module" or "ipmo") FollowImport(call, folder);
            else if (name is "set-alias" or "new-alias") Commands.UnionWith(call.Words().Take(1));
            else if (name is "add-type") AddsTypes = true;
            else if (call.CommandElements[0] is not ScriptBlockExpressionAst) FollowCall(call, folder);
        }
    }

    void FollowImport(CommandAst call, string folder)
    {
        var elements = call.CommandElements;
        var named = elements.SkipWhile(element => !Names.Same(element.Extent.Text, "-Name")).Skip(1).FirstOrDefault();
        var argument = named ?? LiteralPaths.ArgumentsOf(call).FirstOrDefault();
        var names = argument is ArrayLiteralAst list
            ? list.Elements.Select(LiteralPaths.Of).ToList()
            : [LiteralPaths.Of(argument)];
        var unread = names.FindAll(name => !AddModule(name, folder));
        if (unread.Count == 0) followed.Add(call);
        IsIncomplete |= !unread.TrueForAll(IsBareName);
    }

    void FollowCall(CommandAst call, string folder)
    {
        var path = LiteralPaths.Of(call.CommandElements[0]);
        if (HasExtension(path, ".ps1") && Add(Find(path, folder)))
        {
            followed.Add(call);
        }
        else if (call.InvocationOperator == TokenKind.Dot)
        {
            IsIncomplete = true;
            if (path == null) AddScriptsOfModule(call.Extent.File);
        }
    }

    /// <summary>Many modules have a file for each function, and dot-source them in a loop.</summary>
    void AddScriptsOfModule(string? file)
    {
        var folder = Path.GetDirectoryName(file);
        if (folder == null || !HasExtension(file, ".psm1")) return;
        var name = Path.GetFileNameWithoutExtension(file);
        if (!folder.Split('/').TakeLast(2).Any(part => Names.Same(part, name))) return; // it may have a version
        var options = new EnumerationOptions { RecurseSubdirectories = true, MaxRecursionDepth = 3 };
        foreach (var script in Directory.EnumerateFiles(folder, "*.ps1", options).Take(FilesMax).Order())
        {
            if (!HasExtension(script, ".Tests.ps1")) Add(script);
        }
    }

    /// <summary>Returns false for a module that cannot be read, and for those of hvlab and PowerShell.</summary>
    bool AddModule(string? name, string folder)
    {
        if (string.IsNullOrWhiteSpace(name)) return false;
        var places = IsBareName(name) ? ModulePath.Folders.Select(root => Path.Join(root, name)) : [name];
        var file = places.SelectMany(place => ModuleFiles(place, folder)).FirstOrDefault(File.Exists);
        return file != null && !ScriptPlace.IsTooling(file) && Add(file);
    }

    static IEnumerable<string?> ModuleFiles(string place, string folder)
    {
        var found = Find(place, folder);
        if (!Directory.Exists(found))
            return [found, .. ModuleExtensions.Select(extension => Find(place + extension, folder))];
        var versions = Directory.EnumerateDirectories(found, "*.*", new EnumerationOptions())
            .OrderByDescending(path => Version.TryParse(Path.GetFileName(path), out var version) ? version : null);
        var name = Path.GetFileName(found.TrimEnd('/'));
        return versions.Prepend(found).SelectMany(_ => ModuleExtensions, (at, kind) => Path.Join(at, name + kind));
    }

    /// <summary>A relative path starts at the working folder, which many scripts first set to their own.</summary>
    static string? Find(string? path, string folder) => path == null || path.Contains('\0')
        ? null
        : new[] { path, Path.Combine(folder, path) }.Where(Path.Exists).Select(Path.GetFullPath).FirstOrDefault();

    bool Add(string? file)
    {
        if (file == null || !HasExtension(file, [".ps1", .. ModuleExtensions])) return false;
        if (files.TryGetValue(file, out var isRead)) return isRead;
        if (files.Count > FilesMax) return false;
        files[file] = true; // a manifest may name itself
        if (Parse(file) is not { } script) return files[file] = false;
        if (HasExtension(file, ".psd1")) return files[file] = AddPartsOf(script);
        Scripts.Add(script);
        return true;
    }

    bool AddPartsOf(ScriptBlockAst manifest)
    {
        var parts = manifest.All<HashtableAst>().Take(1).SelectMany(table => table.KeyValuePairs)
            .Where(pair => ManifestKeys.Contains(LiteralPaths.Of(pair.Item1), StringComparer.OrdinalIgnoreCase))
            .SelectMany(pair => pair.Item2.All<StringConstantExpressionAst>())
            .Where(part => part.Value != "");
        var folder = Path.GetDirectoryName(manifest.Extent.File) ?? "";
        return parts.Count(part => !AddModule(Path.Combine(folder, part.Value.Replace('\\', '/')), folder)) == 0;
    }

    static ScriptBlockAst? Parse(string file)
    {
        try
        {
            // A pipe or a device has no length, and reading it might never end.
            var target = File.ResolveLinkTarget(file, returnFinalTarget: true)?.FullName ?? file;
            if (new FileInfo(target).Length is 0 or > FileBytesMax) return null;
            var (script, problem) = ScriptParser.Parse(TextFile.Decode(File.ReadAllBytes(file)), file);
            return problem == null ? script : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    static bool IsBareName(string? name) =>
        name != null && name.IndexOfAny(['/', '\\']) < 0 && !HasExtension(name, [".ps1", .. ModuleExtensions]);

    static bool HasExtension(string? path, params string[] extensions) =>
        path != null && extensions.Any(extension => path.EndsWith(extension, StringComparison.OrdinalIgnoreCase));
}
