using System.Reflection;
using System.Runtime.Versioning;
using System.Text.RegularExpressions;

namespace Hvlab.Check;

/// <summary>Judges the names of WMI classes, services, registry keys and .NET types in a script's text.</summary>
static class HostCheck
{
    public static IEnumerable<Gap> OfCall(string cmdlet, LiteralArguments arguments) => cmdlet switch
    {
        "Get-CimInstance" or "Get-WmiObject" or "Get-CimClass" or "Invoke-CimMethod" or "Invoke-WmiMethod" => OfWmi(cmdlet, arguments),
        "Get-Service" or "Start-Service" or "Stop-Service" or "Restart-Service" or "Set-Service" when arguments.Has("Name") =>
            arguments.Strings("Name")?.Select(OfService) ?? [ScriptCheck.Unchecked(cmdlet, "the service's name is computed")],
        "Invoke-Command" or "New-PSSession" or "Enter-PSSession" when arguments.Has("VMName") || arguments.Has("VMId") =>
            [new(GapKind.Missing, cmdlet, "hvlab does not emulate PowerShell Direct, which needs a Windows guest.")],
        "Get-Counter" or "Get-WinEvent" or "Get-EventLog" => [ScriptCheck.Unchecked(cmdlet, "hvlab has only some of Windows' counters and logs")],
        _ => [],
    };

    public static Gap OfPath(string text)
    {
        if (Regex.Match(text, @"^(\w+):(?:$|[\\/](.*))") is not { Success: true } path) return null;
        if (!Names.Same(path.Groups[1].Value, "HKLM")) return ErrorWatch.OfDrive(path.Groups[1].Value);
        var key = path.Groups[2].Value.Replace('/', '\\').TrimEnd('\\');
        return Windows.RegistryKey.IsModelled(key) ? null : new(GapKind.Missing, text, $"hvlab has no registry key {text}.");
    }

    public static bool WorksOnlyOnWindows(Type type) => type == typeof(Windows.DirectoryService)
        || (!type.IsEnum && !type.IsAssignableTo(typeof(Exception))
            && type.Assembly.GetCustomAttributes<SupportedOSPlatformAttribute>().ToList() is [{ PlatformName: var name }] && Names.Same(name, "windows"));

    static IEnumerable<Gap> OfWmi(string cmdlet, LiteralArguments arguments)
    {
        foreach (var parameter in new[] { "Class", "ClassName", "Query" }.Where(arguments.Has))
        {
            var name = arguments.Strings(parameter)?[0] ?? "";
            if (parameter == "Query") name = Regex.Match(name == "" ? arguments.Call.Extent.Text : name, @"(?i)\bfrom\s+(\w+)\b(?!\$)").Groups[1].Value;
            if (name == "") yield return ScriptCheck.Unchecked(cmdlet, "the text does not name the WMI class");
            else if (!AskModule("[Hvlab.Cim.CimClass]::Exists($args[0])", name)) yield return new(GapKind.Missing, name, $"hvlab has no WMI class {name}.");
        }
    }

    static Gap OfService(string name) => name.Contains('*') || Catalogue.Find("host", "service", name) is { State: not "refused" }
        ? null
        : new(GapKind.Missing, name, $"hvlab has no service {name}.");

    static bool AskModule(string question, string argument) => LanguagePrimitives.IsTrue(ScriptBlock.Create(question).InvokeReturnAsIs(argument));
}
