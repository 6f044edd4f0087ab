using System.Collections;
using System.Collections.Concurrent;
using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>Notices when a script asks one of hvlab's objects for a member that it lacks. PowerShell would just give $null.</summary>
public static class MemberWatch
{
    const int NameLengthMax = 80;
    const string Deserialized = "Deserialized.";

    static readonly string[] Namespaces = ["Hvlab.", "Microsoft.HyperV.", "Microsoft.FailoverClusters.", "Microsoft.Vhd.", "Microsoft.Windows.ServerManager."];

    /// <summary>PowerShell supplies these itself, or they are absent on a healthy Windows too.</summary>
    static readonly HashSet<string> Optional = new(StringComparer.OrdinalIgnoreCase)
    {
        "Count", "Length", "Where", "ForEach", "PSComputerName", "PSShowComputerName", "RunspaceId",
        "PendingFileRenameOperations", "PendingFileRenameOperations2",
    };

    /// <summary>The cmdlets whose arguments name properties. Others, such as Add-Member, only test for a member.</summary>
    internal static readonly HashSet<string> Readers =
    [
        "Select-Object", "Where-Object", "ForEach-Object", "Sort-Object", "Group-Object", "Measure-Object", "Compare-Object",
        "Format-Table", "Format-List", "Format-Wide", "ConvertTo-Html",
    ];

    static readonly ConcurrentDictionary<Type, bool> isOurType = new();
    static readonly Lazy<Internals.MemberFinder> findInstanceMember = new(() => Internals.ReplaceInstanceMemberFinder(FindInstanceMember));

    [ThreadStatic] static bool isLooking;

    internal static void Install() => Internals.WhenMemberIsNotFound((target, name) =>
    {
        if (isLooking || !ScriptWatch.Mentions(name) || OwnerName(target) is not { } owner) return;
        if (Internals.RunningCommand() is PSCmdlet cmdlet && Readers.Contains(cmdlet.MyInvocation.MyCommand.Name)) Gaps.Record(Lacking(owner, name));
    });

    internal static bool CouldBeName(string word) => word.Length is > 0 and <= NameLengthMax && word.All(letter => char.IsLetterOrDigit(letter) || letter == '_');

    /// <summary>Have the script's member expressions call FindInstanceMember. Any word may be the name in `$vm.$name`.</summary>
    internal static void Watch(Ast script)
    {
        IEnumerable<Ast> members = script.All<MemberExpressionAst>().Where(access => !access.Static).Select(access => access.Member).ToList();
        if (members.Any(member => member is not StringConstantExpressionAst)) members = script.All<StringConstantExpressionAst>();
        foreach (var name in members.OfType<StringConstantExpressionAst>().Select(member => member.Value).Where(CouldBeName).Except(Optional))
        {
            _ = findInstanceMember.Value;
            Internals.ExpectInstanceMember(name);
        }
    }

    /// <summary>Compiled scripts call this before they use a member, in case Add-Member has replaced it.</summary>
    public static bool FindInstanceMember(object target, string name, out PSMemberInfo member)
    {
        if (findInstanceMember.Value(target, name, out member)) return true;
        if (isLooking || OwnerName(target) is not { } owner) return false;
        isLooking = true;
        try
        {
            if (ScriptWatch.Mentions(name) && PSObject.AsPSObject(target).Members[name] == null) Gaps.Record(Lacking(owner, name));
        }
        finally { isLooking = false; }
        return false;
    }

    /// <summary>The full name of the type, WMI class or registry key, or null if the object is not hvlab's.</summary>
    static string OwnerName(object target)
    {
        var plain = (target as PSObject)?.BaseObject ?? target;
        if (plain is null or IEnumerable or Exception or Enum) return null;
        if (plain is not PSCustomObject)
            return isOurType.GetOrAdd(plain.GetType(), IsOurs) ? PSObject.AsPSObject(target).TypeNames.FirstOrDefault() : null;
        if (target is not PSObject custom) return null;
        var typeName = custom.TypeNames.FirstOrDefault()?.Replace(Deserialized, "") ?? "";
        if (Array.Exists(Namespaces, space => typeName.StartsWith(space, StringComparison.Ordinal))) return typeName;
        return custom.Properties["PSProvider"] is PSNoteProperty { Value: ProviderInfo { Name: "Registry" } } && !typeName.StartsWith("Selected.", StringComparison.Ordinal)
            ? $"{custom.Properties["PSPath"]?.Value}".Split("::")[^1].Replace('/', '\\')
            : null;
    }

    internal static bool IsOurs(Type type) => !type.Assembly.IsDynamic && type.Assembly.Location.StartsWith(Modules.Cache, StringComparison.Ordinal);

    internal static CatalogueRow Declaration(string typeName) =>
        Catalogue.ModuleNames.Select(module => Catalogue.Find(module, "type", typeName)).FirstOrDefault(row => row != null);

    internal static Gap Lacking(string owner, string member)
    {
        if (Optional.Contains(member)) return null;
        if (owner.Contains('\\') && Windows.OwnKeys.Covers(Windows.Registry.BelowHive(owner).TrimStart('\\'))) return null;
        var name = owner.Contains('\\') ? $@"{owner}\{member}" : $"{owner.Split('.', '/')[^1]}.{member}";
        // The catalogue has all properties of its types, but not their methods.
        var isProperty = ScriptPlace.RunningStatement()?.Text.Contains($".{member}(", StringComparison.OrdinalIgnoreCase) != true;
        return isProperty && Declaration(owner) is { } type && type.Children.Find(row => row.IsSpelled(member))?.IsIn(Personality.Release) != true
            ? new(GapKind.NotOnWindows, name, $"{name} exists neither in hvlab nor, as far as is known, on Windows.")
            : new(GapKind.Missing, name, $"hvlab has no {name}.");
    }
}
