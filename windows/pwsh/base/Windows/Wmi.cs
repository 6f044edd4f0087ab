using System.Globalization;
using System.Text.RegularExpressions;
using Newtonsoft.Json;

namespace Hvlab.Cim;

// Stand-ins for the types of System.Management and Microsoft.Management.Infrastructure, which do not work on Linux.
// Scripts name them before any module is loaded, so they are here, and the module CimCmdlets answers for them.

public interface IRepository
{
    /// <summary>The result of a WQL query in the namespace and on the node of a path.</summary>
    PSObject[] Query(ManagementPath scope, string query);

    /// <summary>Give `target` the members of the instance at its path.</summary>
    void Load(ManagementObject target);
}

static class Wmi
{
    static IRepository repository;

    internal static IRepository Repository => repository ??=
        (IRepository)ScriptBlock.Create("Import-Module CimCmdlets -Global -Verbose:$false; [Hvlab.Cim.Repository]::new()").Invoke()[0].BaseObject;

    internal static readonly Type[] ManagementTypes =
    [
        typeof(ManagementPath), typeof(ManagementScope), typeof(ConnectionOptions), typeof(ObjectQuery), typeof(ManagementBaseObject),
        typeof(ManagementObject), typeof(ManagementClass), typeof(ManagementObjectSearcher), typeof(ManagementDateTimeConverter),
    ];

    internal static readonly (string Name, Type Type)[] Accelerators =
    [
        ("wmi", typeof(ManagementObject)), ("wmiclass", typeof(ManagementClass)), ("wmisearcher", typeof(ManagementObjectSearcher)),
        ("ciminstance", typeof(CimInstance)), ("CimSession", typeof(CimSession)),
    ];
}

/// <summary>A path such as \\node1\root\cimv2:Win32_Service.Name="vmms". Parts that it lacks are empty.</summary>
public sealed class ManagementPath(string path)
{
    readonly Match parts = Regex.Match(path ?? "",
        @"^(?:[\\/]{2}(?<server>[^\\/]+)[\\/])?(?:(?<space>root(?:[\\/]\w+)*)(?::|$))?(?<relative>(?<class>\w+)(?:[.=].+)?)?$",
        RegexOptions.IgnoreCase | RegexOptions.Singleline) is { Success: true } match ? match
        : throw new HvlabException("invalid-path", $"""Invalid object path '{path}': expected one such as root\cimv2:Win32_Service.Name="vmms" """.TrimEnd(),
            ErrorCategory.InvalidArgument, path).WithHResult(0x8004103A);

    public string Path => parts.Value;
    public string Server => parts.Groups["server"].Value;
    public string NamespacePath => parts.Groups["space"].Value;
    public string RelativePath => parts.Groups["relative"].Value;
    public string ClassName => parts.Groups["class"].Value;

    public override string ToString() => Path;
}

/// <summary>Nodes have no accounts, so these have no effect.</summary>
public sealed class ConnectionOptions
{
    public object Username, Password, SecurePassword, Authentication, Impersonation, EnablePrivileges, Timeout;
}

public sealed class ManagementScope(string path = "", ConnectionOptions options = null)
{
    public ManagementScope(string path) : this(path, null) { }

    public ManagementPath Path { get; set; } = new(path);
    public ConnectionOptions Options { get; set; } = options ?? new();
    public bool IsConnected { get; private set; }

    public void Connect()
    {
        Wmi.Repository.Query(Path, "SELECT * FROM __NAMESPACE");
        IsConnected = true;
    }
}

public sealed record ObjectQuery(string QueryString);

public sealed class ManagementObjectSearcher(ManagementScope scope, ObjectQuery query)
{
    public ManagementObjectSearcher(string scope, string query) : this(new ManagementScope(scope), new(query)) { }
    public ManagementObjectSearcher() : this("") { }
    public ManagementObjectSearcher(string query) : this("", query) { }

    public ManagementScope Scope { get; set; } = scope;
    public ObjectQuery Query { get; set; } = query;

    public PSObject[] Get() => Wmi.Repository.Query(Scope.Path, Query.QueryString);
    public void Dispose() { }
}

public sealed class PropertyList(IEnumerable<PSPropertyInfo> properties) : List<PSPropertyInfo>(properties)
{
    public PSPropertyInfo this[string name] => Find(property => Names.Same(property.Name, name));
}

/// <summary>An instance or class. Its properties are notes of its PSObject.</summary>
public abstract class RepositoryObject(string path)
{
    [Hidden, JsonIgnore] public ManagementPath HvlabPath { get; set; } = new(path);

    private protected PropertyList Notes => new(PSObject.AsPSObject(this).Properties.OfType<PSNoteProperty>()
        .Where(note => note.Name != "PSComputerName" && !note.Name.StartsWith("__")));

    public void Dispose() { }
    public override string ToString() => HvlabPath.Path;
}

public abstract class ManagementBaseObject(string path) : RepositoryObject(path)
{
    [Hidden, JsonIgnore] public PropertyList Properties => Notes;
    public object this[string name] => GetPropertyValue(name);

    public object GetPropertyValue(string name) => (PSObject.AsPSObject(this).Properties[name]
        ?? throw new HvlabException("invalid-property", $"{HvlabPath.ClassName} has no property {name} in hvlab", ErrorCategory.ObjectNotFound, name)
        {
            IsLabLimit = true,
        }).Value;

    public DateTime ConvertToDateTime(string dmtf) => ManagementDateTimeConverter.ToDateTime(dmtf);
    public string ConvertFromDateTime(DateTime time) => ManagementDateTimeConverter.ToDmtfDateTime(time);

    public void Put() => throw new HvlabException("not-supported", "WMI is read-only in hvlab: use the cmdlets to make this change", ErrorCategory.NotImplemented);
}

public sealed class ManagementObject : ManagementBaseObject
{
    public ManagementObject() : base("") { }

    public ManagementObject(string path) : base(path)
    {
        if (HvlabPath.ClassName != "") Get();
    }

    public void Get() => Wmi.Repository.Load(this);

    public PSObject[] GetRelated(string relatedClass = null, string relationshipClass = null, string relationshipQualifier = null,
        string relatedQualifier = null, string relatedRole = null, string thisRole = null, bool classDefinitionsOnly = false, object options = null) =>
        Follow("ASSOCIATORS", classDefinitionsOnly, ("ResultClass", relatedClass), ("AssocClass", relationshipClass), ("ResultRole", relatedRole),
            ("Role", thisRole), ("RequiredAssocQualifier", relationshipQualifier), ("RequiredQualifier", relatedQualifier));

    public PSObject[] GetRelationships(string relationshipClass = null) => Follow("REFERENCES", false, ("ResultClass", relationshipClass));

    PSObject[] Follow(string verb, bool wantsClasses, params (string Name, string Value)[] conditions)
    {
        var given = conditions.Where(one => !string.IsNullOrEmpty(one.Value)).Select(one => $"{one.Name} = {one.Value}");
        var where = string.Join(' ', wantsClasses ? given.Append("ClassDefsOnly") : given);
        return Wmi.Repository.Query(HvlabPath, $"{verb} OF {{{HvlabPath.RelativePath}}}" + (where == "" ? "" : $" WHERE {where}"));
    }
}

public sealed class ManagementClass : ManagementBaseObject
{
    /// <summary>Fails unless hvlab has the class.</summary>
    public ManagementClass(string path) : base(path) => GetInstances();

    public string Name => HvlabPath.ClassName;

    public PSObject[] GetInstances() => Wmi.Repository.Query(HvlabPath, $"SELECT * FROM {Name}");
}

public static class ManagementDateTimeConverter
{
    const string Format = "yyyyMMddHHmmss.ffffff";

    public static string ToDmtfDateTime(DateTime time) =>
        time.ToString(Format, CultureInfo.InvariantCulture) + new DateTimeOffset(time).Offset.TotalMinutes.ToString("+000;-000");

    public static DateTime ToDateTime(string dmtf) => dmtf?.Length == Format.Length + 4 && int.TryParse(dmtf[Format.Length..], out var minutes)
        && DateTime.TryParseExact(dmtf[..Format.Length], Format, CultureInfo.InvariantCulture, DateTimeStyles.None, out var time)
        ? new DateTimeOffset(time, TimeSpan.FromMinutes(minutes)).LocalDateTime
        : throw new ArgumentOutOfRangeException(nameof(dmtf), dmtf, "expected a time such as 20240131235900.000000+060");
}

public sealed class CimInstance : RepositoryObject
{
    CimInstance(ManagementPath path) : base(path.Path) { }

    public static CimInstance At(string path) => new(new ManagementPath(path));

    [Hidden, JsonIgnore] public PropertyList CimInstanceProperties => Notes;
    [Hidden, JsonIgnore] public object CimClass => new { CimClassName = HvlabPath.ClassName };

    [Hidden, JsonIgnore]
    public object CimSystemProperties =>
        new { Namespace = HvlabPath.NamespacePath.Replace('\\', '/'), ServerName = HvlabPath.Server, HvlabPath.ClassName, HvlabPath.Path };
}

/// <summary>A session is only the name of its node.</summary>
public sealed record CimSession(string ComputerName)
{
    public static CimSession Create(string computerName, object options = null) =>
        new(Node.Installation(Node.Resolve(computerName)).Str("node")) { IsAuthenticated = true };

    /// <summary>False for a name that was passed as -CimSession, which has yet to log on.</summary>
    internal bool IsAuthenticated { get; private init; }

    public void Close() { }
    public void Dispose() { }
    public override string ToString() => ComputerName;
}
