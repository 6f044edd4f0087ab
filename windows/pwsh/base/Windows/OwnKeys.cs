#nullable enable
using System.Globalization;
using Microsoft.Win32;

namespace Hvlab.Windows;

/// <summary>The registry keys that scripts have created on a node. They last through its restarts.</summary>
/// <remarks>Windows' own keys cannot be written, because nothing in a lab would act on their values.</remarks>
sealed class OwnKeys(string node)
{
    /// <summary>The keys below SOFTWARE that belong to Windows.</summary>
    static readonly string[] OfWindows =
    [
        "Classes", "Clients", "DefaultUserEnvironment", "Intel", "Microsoft", "ODBC", "OEM", "OpenSSH", "Partner",
        "Policies", "RegisteredApplications", "Setup", "WOW6432Node",
    ];

    readonly NodeRecords<Key> records = new(node, "Registry");

    public sealed record Key(string Path, List<Value> Values);

    /// <param name="Texts">The items of a list, or one text. Binary data is in Base64.</param>
    public sealed record Value(string Name, RegistryValueKind Kind, string[] Texts)
    {
        public object Read() => Kind switch
        {
            RegistryValueKind.DWord => int.Parse(Texts[0], CultureInfo.InvariantCulture),
            RegistryValueKind.QWord => long.Parse(Texts[0], CultureInfo.InvariantCulture),
            RegistryValueKind.Binary => Convert.FromBase64String(Texts[0]),
            RegistryValueKind.MultiString => Texts,
            RegistryValueKind.ExpandString => NodeEnvironment.ExpandEnvironmentVariables(Texts[0]),
            _ => Texts[0],
        };
    }

    /// <summary>Whether a key with this path is left to scripts.</summary>
    public static bool Covers(string path) => path.Split('\\') is [var top, var vendor, ..]
        && Names.Same(top, "SOFTWARE") && !Array.Exists(OfWindows, name => Names.Same(name, vendor));

    public IEnumerable<string> Paths => records.All.Select(key => key.Path);

    public Key? Find(string path) => records.Find(path);

    /// <summary>Create the key and its parents, unless they exist.</summary>
    public void Create(string path)
    {
        var known = "SOFTWARE";
        foreach (var name in path.Split('\\').Skip(1))
        {
            var wanted = $@"{known}\{name}";
            var found = Find(wanted);
            if (found == null) records.Put(wanted, new(wanted, []));
            known = found?.Path ?? wanted;
        }
    }

    /// <summary>Remove the key and those below it.</summary>
    public void Remove(string path)
    {
        foreach (var below in Paths.Where(other => RegistryKey.IsBelow(other, path)).ToList()) records.Remove(below);
        records.Remove(path);
    }

    public void SetValue(string path, string name, object? data, RegistryValueKind kind)
    {
        var value = Encode(name, (data as PSObject)?.BaseObject ?? data, kind);
        var key = Require(path);
        var at = key.Values.FindIndex(old => Names.Same(old.Name, name));
        if (at < 0) key.Values.Add(value);
        else key.Values[at] = value with { Name = key.Values[at].Name };
        records.Put(path, key);
    }

    public void RemoveValue(string path, string name)
    {
        var key = Require(path);
        key.Values.RemoveAll(value => Names.Same(value.Name, name));
        records.Put(path, key);
    }

    Key Require(string path) => Find(path) ?? throw new HvlabException(
        "PathNotFound", $@"{RegistryKey.Hive}\{path} does not exist: create it first", ErrorCategory.ObjectNotFound);

    static Value Encode(string name, object? data, RegistryValueKind kind)
    {
        if (kind == RegistryValueKind.Unknown) kind = KindOf(data);
        string[] texts = kind switch
        {
            RegistryValueKind.DWord => [ToDWord(data).ToString(CultureInfo.InvariantCulture)],
            RegistryValueKind.QWord => [FormattableString.Invariant($"{LanguagePrimitives.ConvertTo<long>(data)}")],
            RegistryValueKind.Binary => [Convert.ToBase64String(LanguagePrimitives.ConvertTo<byte[]>(data) ?? [])],
            RegistryValueKind.MultiString => LanguagePrimitives.ConvertTo<string[]>(data) ?? [],
            _ => [LanguagePrimitives.ConvertTo<string>(data)],
        };
        return new(name, kind, texts);
    }

    /// <summary>A DWord is written signed or unsigned, and read signed.</summary>
    static int ToDWord(object? data) => LanguagePrimitives.TryConvertTo(data, out uint unsigned)
        ? unchecked((int)unsigned)
        : LanguagePrimitives.ConvertTo<int>(data);

    static RegistryValueKind KindOf(object? data) => data switch
    {
        int => RegistryValueKind.DWord,
        long => RegistryValueKind.QWord,
        byte[] => RegistryValueKind.Binary,
        string[] => RegistryValueKind.MultiString,
        _ => RegistryValueKind.String,
    };
}
