#nullable enable
using System.Management.Automation.Language;
using StartProcessCommand = Microsoft.PowerShell.Commands.StartProcessCommand;

namespace Hvlab.Rehearsal;

/// <param name="Kind">"command" or "module".</param>
sealed record Stub(string Kind, string Name)
{
    public JsonObject ToJson() => new() { ["kind"] = Kind, ["name"] = Name };

    /// <summary>Tell a rehearsal that the script has met the lack of this.</summary>
    public void Suggest()
    {
        if (ScriptClock.IsShared) Journal.Append("missing", ToJson());
    }
}

/// <summary>The functions of the files of `hvlab rehearse --stubs`. Each replaces all commands of its name.</summary>
/// <remarks>
/// A runspace loads the files when it first looks for one of their commands, into a module of their own. So their
/// variables cannot collide with the script's. windows/rehearsal/stubs.py sets the variable.
/// </remarks>
sealed class Stubs
{
    const string Variable = "HVLAB_STUBS";

    const string LoadScript = """
        . $args[0] {
            $ErrorActionPreference = 'Stop'
            try { . $args[0] } catch { $_ }
            $ExecutionContext.SessionState.PSVariable.Remove('script:ErrorActionPreference')
        } $args[1]
        """;

    const string ListScript = "$ExecutionContext.InvokeCommand.GetCommands('*', 'Function', $true)";
    const string DefineScript = "$ExecutionContext.InvokeProvider.Item.Set($args[0], $args[1], $true, $true)";

    static readonly JsonNode? settings =
        Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } text ? JsonNode.Parse(text) : null;

    static readonly HashSet<string> keys = [.. settings.Strings("commands").Select(KeyOf)];

    Content? content;
    bool isLoading;

    /// <param name="Modules">The names that the files have given to New-Module.</param>
    /// <param name="Problem">The first error, with its file and line.</param>
    public sealed record Content(List<FunctionInfo> Functions, List<string> Modules, string? Problem);

    public static void Install(SessionState session)
    {
        if (keys.Count == 0) return;
        var stubs = new Stubs();
        session.InvokeCommand.PreCommandLookupAction += (_, lookup) => stubs.Replace(lookup.CommandName, lookup);
        session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            if (lookup.Command is AliasInfo alias) stubs.Replace(alias.Definition, lookup);
        };
    }

    /// <summary>Run the files in the current runspace.</summary>
    public static Content Load(string[] files)
    {
        var module = new PSModuleInfo(linkToGlobal: true);
        List<string> modules = [];
        foreach (var file in files)
        {
            var output = ScriptBlock.Create(LoadScript).Invoke(module, file).Select(item => item?.BaseObject).ToList();
            if (output.OfType<ErrorRecord>().FirstOrDefault() is { } error) return new([], [], Describe(error, file));
            modules.AddRange(output.OfType<PSModuleInfo>().Select(declared => declared.Name));
        }
        var functions = module.NewBoundScriptBlock(ScriptBlock.Create(ListScript)).Invoke()
            .Select(command => (FunctionInfo)command.BaseObject)
            .Where(function => IsUsers(function.ScriptBlock.Ast.Extent));
        return new([.. functions], modules, null);

        static bool IsUsers(IScriptExtent extent) => ScriptPlace.HasFile(extent) && !ScriptPlace.IsTooling(extent);
    }

    static string Describe(ErrorRecord error, string file)
    {
        if (error.Exception is ParseException { Errors: [var first, ..] })
            return $"{first.Extent.File ?? file}:{first.Extent.StartLineNumber}: {first.Message}";
        return error.InvocationInfo is { ScriptName.Length: > 0 } place
            ? $"{place.ScriptName}:{place.ScriptLineNumber}: {error}"
            : $"{file}: {error}";
    }

    /// <summary>A stub also stands for Module\Name, and for a program with its folder or with ".exe".</summary>
    static string KeyOf(string command)
    {
        var name = command[(command.LastIndexOfAny(['\\', '/']) + 1)..].ToLowerInvariant();
        return name.EndsWith(".exe", StringComparison.Ordinal) ? name[..^4] : name;
    }

    void Replace(string name, CommandLookupEventArgs lookup)
    {
        var key = KeyOf(name);
        if (isLoading || !keys.Contains(key) || AsksForOriginal(name)) return;
        content ??= LoadIntoSession();
        lookup.StopSearch = true;
        if (content.Functions.Find(function => KeyOf(function.Name) == key) is { } stub)
        {
            lookup.Command = Internals.RunningCommand() is StartProcessCommand start ? RunFor(start, stub) : stub;
            return;
        }
        // The files have loaded once before the rehearsal. The command that they hide must not run in their place.
        var message = $"The stub {name} is not defined in this session: {content.Problem ?? "its file left it out"}";
        Gaps.Record(GapKind.Missing, "--stubs", message);
        var quoted = CodeGeneration.EscapeSingleQuotedStringContent(message);
        lookup.CommandScriptBlock = ScriptBlock.Create($"throw '{quoted}'");
    }

    /// <summary>Start-Process needs a program. So run the stub now, and give it one that only succeeds.</summary>
    static CommandInfo RunFor(StartProcessCommand start, FunctionInfo stub)
    {
        stub.ScriptBlock.Invoke([.. start.ArgumentList ?? []]);
        return start.InvokeCommand.GetCommand("/bin/true", CommandTypes.Application);
    }

    /// <summary>A stub calls the command that it replaces by its module's name.</summary>
    static bool AsksForOriginal(string name) =>
        name.Contains('\\') && settings.Strings("files").Contains(ScriptPlace.Current.Script);

    Content LoadIntoSession()
    {
        isLoading = true;
        try
        {
            var loaded = Load(settings.Strings("files"));
            // Get-Command searches the session's own tables.
            foreach (var stub in loaded.Functions.Where(function => keys.Contains(KeyOf(function.Name))))
                ScriptBlock.Create(DefineScript).Invoke($"function:global:{stub.Name}", stub.ScriptBlock);
            return loaded;
        }
        catch (RuntimeException error)
        {
            return new([], [], error.Message);
        }
        finally
        {
            isLoading = false;
        }
    }
}
