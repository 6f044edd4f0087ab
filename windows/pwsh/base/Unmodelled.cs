using System.Management.Automation.Runspaces;
using System.Runtime.CompilerServices;

namespace Hvlab;

/// <summary>Warnings and gaps for properties and parameters that Windows has and hvlab does not model.</summary>
/// <remarks>An exception would not do: Select-Object, Where-Object and formatting discard those of getters.</remarks>
public static class Unmodelled
{
    /// <summary>Identical warnings this close together are one, so that a long pipeline warns once.</summary>
    const long RepeatAfterMs = 1000;

    static readonly Dictionary<string, long> lastWarnedMs = [];
    static readonly HashSet<string> logged = [];

    public static object Read(object owner, string why = null, [CallerMemberName] string property = null)
    {
        var message = $"{TypeName(owner)}.{property} is not modelled by hvlab";
        if (IsSerializing())
        {
            Gaps.RecordIfNamed(new(GapKind.Missing, $"{TypeName(owner)}.{property}", $"{message}."), property);
            return $"({message})";
        }
        Lacks($"{TypeName(owner)}.{property}", $"{message} and reads as $null{Because(why)}");
        return null;
    }

    /// <summary>As Read, for a property that lists show: it counts only if the script names it.</summary>
    public static void ReadIfNamed(object owner, string property, string why)
    {
        var name = $"{TypeName(owner)}.{property}";
        var message = $"{name} is not modelled by hvlab{Because(why)}";
        Gaps.RecordIfNamed(new(GapKind.Missing, name, message), property);
        if (ScriptWatch.Mentions(property) && !IsSerializing()) Warn(message);
    }

    /// <summary>Whether remoting or Export-Clixml is reading all properties. The copy then says what it lacks.</summary>
    static bool IsSerializing() =>
        new System.Diagnostics.StackTrace().GetFrames().Any(frame => frame.GetMethod()?.DeclaringType?.Name == "InternalSerializer");

    public static void Write(object owner, string why = null, [CallerMemberName] string property = null) =>
        Ignore(null, $"Setting {TypeName(owner)}.{property} has no effect in hvlab{Because(why)}", $"{TypeName(owner)}.{property}");

    /// <summary>Warn that a setting is ignored. It is also logged as an event, once in a script, because clients drop warnings.</summary>
    public static void Ignore(PSCmdlet cmdlet, string message, string name = null)
    {
        if (!IsWhatIf(cmdlet)) Gaps.Record(GapKind.Ignored, name ?? cmdlet?.MyInvocation.MyCommand.Name ?? "", message);
        bool isNew;
        lock (lastWarnedMs) isNew = !IsWhatIf(cmdlet) && logged.Add(message);
        if (isNew) Log(message);
        if (cmdlet == null) Warn(message);
        else cmdlet.WriteWarning(message);
    }

    internal static bool IsWhatIf(PSCmdlet cmdlet) => cmdlet != null
        && LanguagePrimitives.IsTrue(cmdlet.MyInvocation.BoundParameters.GetValueOrDefault("WhatIf") ?? cmdlet.GetVariableValue("WhatIfPreference"));

    static void Log(string message)
    {
        try { Api.Session.PostOnce($"/ignored-settings", new { text = message[..Math.Min(message.Length, 1000)], node = Node.Current }); }
        catch (HvlabException) { } // there is no event log without a cluster, quorum or the right to write
    }

    /// <summary>Give a custom object a hidden property whose getter warns. Both names must be plain identifiers.</summary>
    public static void AddProperty(PSObject target, string typeName, string name)
    {
        target.Properties.Add(new PSScriptProperty(name, ScriptBlock.Create($"[Hvlab.Unmodelled]::Read('{typeName}', [NullString]::Value, '{name}')")));
        Internals.Hide(target.Properties[name]);
    }

    public static void Parameters(PSCmdlet cmdlet, params string[] names)
    {
        foreach (var name in names.Where(cmdlet.MyInvocation.BoundParameters.ContainsKey))
            Ignore(cmdlet, $"-{name} of {cmdlet.MyInvocation.MyCommand.Name} has no effect in hvlab.", $"{cmdlet.MyInvocation.MyCommand.Name} -{name}");
    }

    /// <summary>Record and warn that hvlab lacks something.</summary>
    public static void Lacks(string name, string message)
    {
        Gaps.Record(GapKind.Missing, name, message);
        Warn(message);
    }

    /// <summary>Warn of something that hvlab lacks, and return the error for it.</summary>
    /// <remarks>The error alone would not do: scripts silence it, and then report a blank as if it were Windows' answer.</remarks>
    public static T Missing<T>(string what, T error) where T : Exception
    {
        Lacks(what, $"{what} is not modelled by hvlab.");
        if (error is HvlabException refusal) refusal.IsGapRecorded = true;
        return error;
    }

    /// <summary>As Names.Select, among things of which Windows has more. Finding none also warns.</summary>
    public static List<T> Select<T>(IEnumerable<T> all, Func<T, string> nameOf, string pattern, string code, string kind)
    {
        List<T> found = [];
        try { return found = Names.Select(all, nameOf, pattern, code, $"{kind} in hvlab named"); }
        finally { if (found.Count == 0) Lacks(pattern, $"The {kind} '{pattern}' is not modelled by hvlab."); }
    }

    /// <summary>Run a getter that makes requests, and warn if it fails, in case the caller discards the error.</summary>
    public static T Guard<T>(Func<T> read)
    {
        try { return read(); }
        catch (HvlabException error)
        {
            Warn($"A property could not be read: {error.Message}");
            throw;
        }
    }

    /// <summary>Write a warning from code that has no cmdlet. It honours $WarningPreference and redirection.</summary>
    public static void Warn(string message)
    {
        lock (lastWarnedMs)
        {
            var now = Environment.TickCount64;
            var repeated = lastWarnedMs.TryGetValue(message, out var last) && now - last < RepeatAfterMs;
            lastWarnedMs[message] = now;
            if (repeated) return;
        }
        if (Runspace.DefaultRunspace == null) Console.Error.WriteLine($"WARNING: {message}");
        else ScriptBlock.Create("Microsoft.PowerShell.Utility\\Write-Warning $args[0]").Invoke(message);
    }

    /// <summary>Let the next script have its own warnings.</summary>
    internal static void Reset()
    {
        lock (lastWarnedMs)
        {
            lastWarnedMs.Clear();
            logged.Clear();
        }
    }

    static string TypeName(object owner) => owner as string ?? owner.GetType().Name;

    static string Because(string why) => why == null ? "." : $": {why.TrimEnd('.')}.";
}
