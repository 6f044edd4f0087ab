using System.Management.Automation.Language;
using System.Text.RegularExpressions;

namespace Hvlab.Check;

/// <summary>Finds the gaps in a script's syntax tree, and says what it cannot judge.</summary>
sealed class ScriptCheck(ScriptBlockAst script, LoadedScripts loaded, InstalledCommands installed)
{
    readonly Dictionary<string, Gap> gapsByType = [];

    /// <summary>The result may contain nulls, for what is no gap.</summary>
    public IEnumerable<Gap> Gaps()
    {
        var gaps = script.All<CommandAst>().SelectMany(call => OfCall(call).Select(gap => gap.At(call)))
            .Concat(WindowsPowerShell.SyntaxGaps(script))
            .Concat(ResultDifferences.In(script))
            .Concat(OfTypes())
            .Concat(OfRequiredModules())
            .Concat(script.All<StringConstantExpressionAst>().Select(word => HostCheck.OfPath(word.Value).At(word)))
            .Concat(new PropertyCheck(installed).Gaps(script));
        return WindowsPowerShell.IsWaivedBy(script) || WindowsPowerShell.IsWaivedBy(loaded.Scripts[0])
            ? gaps.Where(gap => gap?.Kind != GapKind.PowerShell7).Concat(ResultDifferences.InPowerShell7(script))
            : gaps;
    }

    public IEnumerable<(string Name, IScriptExtent Extent)> Commands() =>
        from call in script.All<CommandAst>()
        let name = NameOf(call)
        where name != null && !loaded.Commands.Contains(name)
        select (installed.Find(name)?.Name ?? name, call.Extent);

    public static Gap Unchecked(string name, string reason) => new(GapKind.Unchecked, name, $"Cannot judge {name}: {reason}.");

    /// <summary>The command's name without that of its module, or null if it is computed.</summary>
    public static string NameOf(CommandAst call) =>
        call.GetCommandName() is { Length: > 0 } name ? Regex.Replace(name, @"^\w[\w.-]*\\(?=\w+-\w+$)", "") : null;

    static bool ImportsFile(CommandAst call) =>
        new LiteralArguments(call).Strings("Name") is not { } names || names.Any(name => name.IndexOfAny(['/', '\\']) >= 0);

    IEnumerable<Gap> OfCall(CommandAst call)
    {
        if (call.CommandElements[0] is ScriptBlockExpressionAst || loaded.IsFollowed(call)) return [];
        if (NameOf(call) is not { } name) return [Unchecked(call.CommandElements[0].Extent.Text, "the command's name is computed")];
        if (loaded.Commands.Contains(name) && call.GetCommandName() == name) return [];
        if (name.EndsWith(".ps1", StringComparison.OrdinalIgnoreCase)) return [Unchecked(name, "it is another script, which cannot be found or parsed")];
        if (installed.Find(name) is not { } command) return [OfUnknownCommand(name)];
        if (command is ApplicationInfo)
            return [CommandGaps.OfWindowsProgram(command) ?? CommandGaps.OfProgram(command) ?? OfProgram(name)];
        var arguments = new LiteralArguments(call);
        var gaps = Catalogue.Cmdlet(command.Name) is { } declaration ? CmdletCheck.Gaps(declaration, arguments) : OfOtherCmdlet(command, call, arguments);
        return gaps.Concat(arguments.UnreadSplats.Select(splat => Unchecked($"{command.Name} @{splat}", "the parameters are computed")));
    }

    static Gap OfProgram(string name) =>
        Regex.IsMatch(name, @"(?i)^(powershell|pwsh|cmd)(\.exe)?$") ? Unchecked(name, "it runs code that is given as text") : null;

    Gap OfUnknownCommand(string name)
    {
        if (Catalogue.Find("host", "command", name) != null) return CommandGaps.OfUnknown(name);
        if (installed.IsInOtherModule(name)) return WindowsPowerShell.OfCmdlet(name);
        return loaded.IsIncomplete ? Unchecked(name, "hvlab has no such command, but a script that is loaded may define it") : CommandGaps.OfUnknown(name);
    }

    IEnumerable<Gap> OfOtherCmdlet(CommandInfo command, CommandAst call, LiteralArguments arguments)
    {
        foreach (var gap in WindowsPowerShell.CallGaps(command, call, arguments.Splatted)) yield return gap;
        foreach (var gap in HostCheck.OfCall(command.Name, arguments)) yield return gap;
        foreach (var name in call.ParameterNames().Concat(arguments.Splatted))
        {
            if (LacksParameter(command, name)) yield return CommandGaps.OfUnknownParameter(command, name);
        }
        switch (command.Name)
        {
            case "Invoke-Expression":
                yield return Unchecked(command.Name, "it runs code that is given as text");
                break;
            case "Invoke-Command" or "Start-Job" or "Start-Process" when arguments.Has("FilePath"):
                yield return Unchecked($"{command.Name} -FilePath", "it runs another file");
                break;
            case "Import-Module" when ImportsFile(call):
                yield return Unchecked(command.Name, "the module is a file, or its name is computed");
                break;
            case "Import-Module":
                foreach (var name in arguments.Strings("Name").Where(name => !installed.HasModule(name))) yield return CommandGaps.OfUnknownModule(name);
                break;
            case "Get-Module":
                foreach (var name in call.Words()) yield return CommandGaps.OfWindowsModule(name);
                break;
            case "New-Object" when !call.ParameterNames().Any(name => WindowsPowerShell.HasOnlyOnWindows(command.Name, name)):
                yield return arguments.Strings("TypeName") is [var type] ? OfType(type) : Unchecked(command.Name, "the type's name is computed");
                break;
        }
    }

    /// <summary>A provider adds parameters that depend on the path, so its cmdlets lack only what the catalogue lists.</summary>
    static bool LacksParameter(CommandInfo command, string name)
    {
        if (command is not CmdletInfo cmdlet) return false;
        var spellings = cmdlet.Parameters.Values.SelectMany(parameter => parameter.Aliases.Append(parameter.Name));
        if (spellings.Any(spelling => spelling.StartsWith(name, StringComparison.OrdinalIgnoreCase))) return false;
        var takesAny = cmdlet.ImplementingType.IsAssignableTo(typeof(IDynamicParameters))
            || cmdlet.ParameterSets.Any(set => set.Parameters.Any(parameter => parameter.ValueFromRemainingArguments));
        return !takesAny || WindowsPowerShell.HasOnlyOnWindows(cmdlet.Name, name);
    }

    IEnumerable<Gap> OfRequiredModules()
    {
        var lineByWord = new Dictionary<string, int>();
        var lines = script.Extent.Text.Split('\n');
        for (var index = 0; index < lines.Length; index++)
        {
            if (!lines[index].Contains("#requires", StringComparison.OrdinalIgnoreCase)) continue;
            foreach (var word in Words(lines[index])) lineByWord.TryAdd(word, index + 1);
        }
        foreach (var module in script.ScriptRequirements?.RequiredModules.Where(module => !installed.HasModule(module.Name)) ?? [])
        {
            var line = Words(module.Name).Select(word => lineByWord.GetValueOrDefault(word)).DefaultIfEmpty().Max();
            var gap = CommandGaps.OfUnknownModule(module.Name) ?? Unchecked(module.Name, "the module is a file");
            yield return gap with { Place = new(script.Extent.File, line) };
        }

        static IEnumerable<string> Words(string text) => Regex.Matches(text, @"[\w.-]+").Select(word => word.Value);
    }

    IEnumerable<Gap> OfTypes()
    {
        foreach (var node in script.All<Ast>())
        {
            if (((node as TypeExpressionAst)?.TypeName ?? (node as TypeConstraintAst)?.TypeName) is not { } name) continue;
            yield return OfType(name.FullName).At(node);
            if (node.Parent is InvokeMemberExpressionAst call && Regex.IsMatch($"{name.Name}::{call.Member}", @"(?i)\b(scriptblock|powershell)::create$"))
                yield return Unchecked($"[{name.Name}]::Create", "it runs code that is given as text").At(node);
        }
    }

    Gap OfType(string name) => gapsByType.TryGetValue(name, out var gap) ? gap : gapsByType[name] = JudgeType(name);

    Gap JudgeType(string name)
    {
        var parts = name.Split('[', ']', ',');
        if (Names.Same(name, "ordered") || parts.Any(loaded.Types.Contains)) return null;
        var namespaces = script.UsingStatements.Where(line => line.UsingStatementKind == UsingStatementKind.Namespace).Select(line => $"{line.Name.Value}.");
        foreach (var prefix in namespaces.Prepend(""))
        {
            if (LanguagePrimitives.TryConvertTo(prefix + name, out Type type)) return HostCheck.WorksOnlyOnWindows(type) ? ErrorWatch.OfType(name) : null;
        }
        return loaded.IsIncomplete || loaded.AddsTypes ? Unchecked($"[{name}]", "hvlab has no such type, but the script may add it") : ErrorWatch.OfType(name);
    }
}
