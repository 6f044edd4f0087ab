using System.Collections.ObjectModel;
using System.Management.Automation.Provider;
using RegistryValueKind = Microsoft.Win32.RegistryValueKind;
using Values = System.Collections.Generic.Dictionary<string, object>;

namespace Hvlab.Windows;

/// <summary>A key of a node's HKEY_LOCAL_MACHINE. Only OwnKeys can be written. In scripts it stands for Microsoft.Win32.RegistryKey.</summary>
public sealed class RegistryKey : IDisposable
{
    internal const string Hive = "HKEY_LOCAL_MACHINE";
    const string Control = @"SYSTEM\CurrentControlSet\Control", Windows = @"SOFTWARE\Microsoft\Windows\CurrentVersion";

    /// <summary>The keys that have values, and those in which scripts look for a pending restart. Null: the node lacks the key.</summary>
    static readonly Dictionary<string, Func<Machine, Values>> Keys = new(StringComparer.OrdinalIgnoreCase)
    {
        [@"SOFTWARE\Microsoft\Windows NT\CurrentVersion"] = WindowsVersion,
        // Windows creates it when it has started, so Ansible's win_reboot waits for it.
        [@"SOFTWARE\Microsoft\Windows NT\CurrentVersion\Winlogon\AutoLogonChecked"] = _ => [],
        [@"SOFTWARE\Microsoft\Cryptography"] = machine => new() { ["MachineGuid"] = Names.StableId("machine", NodeOf(machine)).ToString() },
        [$@"{Windows}\Component Based Servicing"] = _ => [],
        [$@"{Windows}\WindowsUpdate\Auto Update"] = _ => [],
        [$@"{Control}\Session Manager"] = _ => [],
        [$@"{Control}\ComputerName\ComputerName"] = machine => new() { ["ComputerName"] = NodeOf(machine) },
        [$@"{Control}\ComputerName\ActiveComputerName"] = machine => new() { ["ComputerName"] = NodeOf(machine) },
        [$@"{Control}\TimeZoneInformation"] = _ => new() { ["TimeZoneKeyName"] = GetTimeZoneCommand.Local.Id },
        [@"SYSTEM\CurrentControlSet\Services\Tcpip\Parameters"] = machine => new()
        {
            ["Hostname"] = NodeOf(machine), ["NV Hostname"] = NodeOf(machine), ["Domain"] = Node.Domain, ["NV Domain"] = Node.Domain,
        },
        ["Cluster"] = machine => machine.Cluster?.Get($"/cluster") is { } cluster
            ? new() { ["ClusterName"] = cluster.Str("name"), ["ClusterInstanceID"] = cluster.Str("guid") } : null,
    };

    static RegistryKey()
    {
        for (var number = 0; number < Environment.ProcessorCount; number++)
            Keys[$@"HARDWARE\DESCRIPTION\System\CentralProcessor\{number}"] = machine => machine.Processor is var (name, vendor)
                ? new() { ["ProcessorNameString"] = name, ["VendorIdentifier"] = vendor } : null;
    }

    static string NodeOf(Machine machine) => machine.Installation.Str("node");

    public static Values WindowsVersion(Machine machine)
    {
        var (version, edition) = (machine.Release.Version, machine.Installation.Str("edition"));
        var isHyperVServer = edition == "Hyper-V Server";
        var values = new Values
        {
            ["ProductName"] = machine.ProductName, ["EditionID"] = isHyperVServer ? "ServerHyper" : $"Server{edition.Split(' ')[0]}",
            ["InstallationType"] = isHyperVServer || edition.EndsWith(" Core") ? "Server Core" : "Server",
            ["CurrentVersion"] = version.ToString(2), ["CurrentBuild"] = $"{version.Build}", ["CurrentBuildNumber"] = $"{version.Build}",
            ["SystemRoot"] = @"C:\Windows",
        };
        if (version.Major >= 10) // Windows froze CurrentVersion for the sake of old programs
            (values["CurrentVersion"], values["CurrentMajorVersionNumber"], values["CurrentMinorVersionNumber"]) = ("6.3", version.Major, version.Minor);
        return values;
    }

    readonly Machine machine;
    readonly string path;
    readonly Values builtIn;

    RegistryKey(Machine machine, string path, Values values) => (this.machine, this.path, builtIn) = (machine, path, values);

    OwnKeys Own => new(NodeOf(machine));
    List<OwnKeys.Value> OwnValues => OwnKeys.Covers(path) ? Own.Find(path)?.Values ?? [] : [];
    Values Current => new(builtIn.Concat(OwnValues.ToDictionary(value => value.Name, value => value.Read())), StringComparer.OrdinalIgnoreCase);

    string PathOf(string name) => string.Join('\\', $@"{path}\{name}".Split(['\\', '/'], StringSplitOptions.RemoveEmptyEntries));

    /// <summary>The path of a key below this one, which must be one that scripts can change.</summary>
    internal string WritablePath(string name = "") => OwnKeys.Covers(PathOf(name)) ? PathOf(name) : throw ReadOnly();

    public static RegistryKey OpenBaseKey(Microsoft.Win32.RegistryHive hive, Microsoft.Win32.RegistryView view) => OpenRemoteBaseKey(hive, null);

    public static RegistryKey OpenRemoteBaseKey(Microsoft.Win32.RegistryHive hive, string computerName, Microsoft.Win32.RegistryView view = default)
    {
        if (hive != Microsoft.Win32.RegistryHive.LocalMachine)
            throw new HvlabException("unsupported", $"hvlab's registry has only {Hive}, and no hive {hive}", ErrorCategory.NotImplemented);
        SecondHop.Check(Node.Find(computerName));
        return new(new(Node.Installation(Node.Resolve(computerName)).Str("node")), "", []);
    }

    internal static HvlabException ReadOnly() => new("unsupported",
        @"Windows' own keys are read-only in hvlab: scripts can write only to keys of their own, such as HKLM:\SOFTWARE\Contoso", ErrorCategory.PermissionDenied);

    /// <summary>The key, or null. That warns, unless Windows would not have the key either.</summary>
    public RegistryKey OpenSubKey(string name, bool writable = false)
    {
        var wanted = PathOf(name);
        if (wanted == "") return this;
        if (OwnKeys.Covers(wanted)) return Own.Find(wanted) is { } own ? new(machine, own.Path, []) : null;
        if (Keys.TryGetValue(wanted, out var read)) return read(machine) is { } found ? new(machine, wanted, found) : null;
        if (Keys.Keys.Any(key => IsBelow(key, wanted))) return new(machine, wanted, []);
        if (!IsModelled(wanted) && !Gaps.IsToolingAtWork())
            Unmodelled.Lacks($@"{Hive}\{wanted}", $@"{Hive}\{wanted} is not modelled by hvlab, whose registry has only a node's name, version and time zone.");
        return null;
    }

    /// <summary>Whether hvlab has the key, or knows that Windows would lack it too.</summary>
    internal static bool IsModelled(string wanted) => OwnKeys.Covers(wanted) || Keys.ContainsKey(wanted) || Keys.Keys.Any(key => IsBelow(key, wanted))
        || IsBelow(wanted, $@"{Windows}\Component Based Servicing") || IsBelow(wanted, $@"{Windows}\WindowsUpdate");

    internal static bool IsBelow(string key, string parent) => parent == "" || key.StartsWith(parent + '\\', StringComparison.OrdinalIgnoreCase);

    public string Name => $@"{Hive}\{path}".TrimEnd('\\');
    public string[] Property => GetValueNames();
    public string[] GetValueNames() => [.. Current.Keys];

    public object GetValue(string name, object defaultValue = null)
    {
        NoteIfLacking(name ?? "");
        return Current.GetValueOrDefault(name ?? "", defaultValue);
    }

    /// <summary>Record a value that Windows may have. Those that say that a restart is pending are rightly absent.</summary>
    internal void NoteIfLacking(string name)
    {
        if (!OwnKeys.Covers(path) && !Current.ContainsKey(name) && !name.Contains('*') && !name.StartsWith("PendingFileRename", StringComparison.OrdinalIgnoreCase))
            Gaps.Record(GapKind.Missing, $@"{Name}\{name}", $"The value {name} of {Name} is not modelled by hvlab.");
    }

    public string[] GetSubKeyNames() => [.. Keys.Where(key => IsBelow(key.Key, path) && key.Value(machine) != null)
        .Select(key => key.Key).Concat(Own.Paths.Where(own => IsBelow(own, path)))
        .Select(key => key[path.Length..].TrimStart('\\').Split('\\')[0]).Distinct()];

    /// <summary>The kind of a value that a script has set, or Unknown.</summary>
    internal RegistryValueKind KindOf(string name) => OwnValues.Find(value => Names.Same(value.Name, name))?.Kind ?? RegistryValueKind.Unknown;

    public void SetValue(string name, object value, RegistryValueKind kind = RegistryValueKind.Unknown) => Own.SetValue(WritablePath(), name ?? "", value, kind);

    public void DeleteValue(string name, bool throwOnMissingValue = true)
    {
        WritablePath();
        if (Current.ContainsKey(name)) Own.RemoveValue(path, name);
        else if (throwOnMissingValue) throw new HvlabException("unknown-value", $"Property {name} does not exist at path {Name}.", ErrorCategory.InvalidArgument, name);
    }

    public RegistryKey CreateSubKey(string name, params object[] options)
    {
        Own.Create(WritablePath(name));
        return OpenSubKey(name);
    }

    public void DeleteSubKeyTree(string name, bool throwOnMissingSubKey = true)
    {
        if (Own.Find(WritablePath(name)) != null) Own.Remove(PathOf(name));
        else if (throwOnMissingSubKey) throw new HvlabException("PathNotFound", $@"{Name}\{name} does not exist.", ErrorCategory.ObjectNotFound, name);
    }

    public void Close() { }
    public void Dispose() { }
    public override string ToString() => Name;
}

/// <summary>Stands for Microsoft.Win32.Registry.</summary>
public static class Registry
{
    public static RegistryKey LocalMachine => RegistryKey.OpenRemoteBaseKey(Microsoft.Win32.RegistryHive.LocalMachine, null);

    public static object GetValue(string key, string name, object defaultValue) => Open(key)?.GetValue(name, defaultValue);

    public static void SetValue(string key, string name, object value, RegistryValueKind kind = RegistryValueKind.Unknown) =>
        LocalMachine.CreateSubKey(BelowHive(key)).SetValue(name, value, kind);

    internal static RegistryKey Open(string key) => LocalMachine.OpenSubKey(BelowHive(key));

    internal static string BelowHive(string key) => System.Text.RegularExpressions.Regex.Replace(key, $@"(?i)^[\\/]?({RegistryKey.Hive}|HKLM)\b", "");
}

/// <summary>The drive HKLM:.</summary>
[CmdletProvider(Name, ProviderCapabilities.ShouldProcess)]
public sealed class RegistryProvider : NavigationCmdletProvider, IDynamicPropertyCmdletProvider
{
    public const string Name = "Registry";

    internal static System.Management.Automation.Runspaces.SessionStateProviderEntry Entry => new(Name, typeof(RegistryProvider), null);

    protected override Collection<PSDriveInfo> InitializeDefaultDrives() => [new("HKLM", ProviderInfo, RegistryKey.Hive, "The node's registry", null)];

    protected override bool IsValidPath(string path) => true;

    /// <summary>PowerShell takes any exception from this method to mean that the key is absent.</summary>
    protected override bool ItemExists(string path)
    {
        try { return path is "" or RegistryKey.Hive || Registry.Open(path) != null; }
        catch (HvlabException error)
        {
            WriteError(error.ToErrorRecord());
            return false;
        }
    }

    protected override bool IsItemContainer(string path) => ItemExists(path);
    protected override bool HasChildItems(string path) => Registry.Open(path).GetSubKeyNames().Length > 0;
    protected override void GetItem(string path) => WriteItemObject(Registry.Open(path), path, isContainer: true);

    protected override void GetChildNames(string path, ReturnContainers containers)
    {
        foreach (var name in Registry.Open(path).GetSubKeyNames()) WriteItemObject(name, MakePath(path, name), isContainer: true);
    }

    protected override void GetChildItems(string path, bool recurse)
    {
        foreach (var child in Registry.Open(path).GetSubKeyNames().Select(name => MakePath(path, name)))
        {
            GetItem(child);
            if (recurse) GetChildItems(child, recurse);
        }
    }

    public void GetProperty(string path, Collection<string> wanted)
    {
        foreach (var name in wanted ?? []) Registry.Open(path).NoteIfLacking(name);
        var (key, found) = (Registry.Open(path), new PSObject());
        foreach (var pattern in wanted is { Count: > 0 } ? wanted : ["*"])
        {
            try
            {
                foreach (var name in Names.Select(key.GetValueNames(), name => name, pattern, "unknown-value", $"value of {key} in hvlab named"))
                    found.Properties.Add(new PSNoteProperty(name == "" ? "(default)" : name, key.GetValue(name)));
            }
            catch (HvlabException error) { WriteError(error.ToErrorRecord()); }
        }
        if (found.Properties.Any()) WritePropertyObject(found, path);
    }

    /// <summary>Make a change, or write the error.</summary>
    void Change(string path, string action, Action change)
    {
        try
        {
            Registry.LocalMachine.WritablePath(Registry.BelowHive(path));
            if (ShouldProcess(path, action)) change();
        }
        catch (HvlabException error)
        {
            if (error.Code == "unsupported")
            {
                Gaps.Record(GapKind.Missing, "HKLM:", error.Message);
                error.IsGapRecorded = true;
            }
            WriteError(error.ToErrorRecord());
        }
    }

    /// <summary>As on Windows, -Force creates the parents, and replaces a key with an empty one.</summary>
    protected override void NewItem(string path, string type, object value) => Change(path, "New Item", () =>
    {
        var (hive, name) = (Registry.LocalMachine, Registry.BelowHive(path));
        if (Force) hive.DeleteSubKeyTree(name, throwOnMissingSubKey: false);
        else if (hive.OpenSubKey(name) != null)
            throw new HvlabException("key-exists", "A key in this path already exists.", ErrorCategory.ResourceExists, path);
        else if (Registry.Open(GetParentPath(path, "")) == null)
            throw new HvlabException("PathNotFound", $"The parent of {path} does not exist: create it, or pass -Force.", ErrorCategory.InvalidArgument, path);
        var key = hive.CreateSubKey(name);
        if (value != null) key.SetValue("", value);
        WriteItemObject(key, path, isContainer: true);
    });

    protected override void RemoveItem(string path, bool recurse) =>
        Change(path, "Remove Key", () => Registry.LocalMachine.DeleteSubKeyTree(Registry.BelowHive(path)));

    /// <summary>Without -Type, a value keeps its kind.</summary>
    public void SetProperty(string path, PSObject value) => Change(path, "Set Property", () =>
    {
        var key = Registry.Open(path);
        foreach (var property in value.Properties)
            key.SetValue(property.Name, property.Value, (DynamicParameters as TypeParameter)?.Type ?? key.KindOf(property.Name));
        WritePropertyObject(value, path);
    });

    public void NewProperty(string path, string name, string type, object value) => Change(path, "New Property", () =>
    {
        var key = Registry.Open(path);
        if (!Force && key.KindOf(name) != RegistryValueKind.Unknown)
            throw new HvlabException("value-exists", "The property already exists.", ErrorCategory.ResourceExists, name);
        key.SetValue(name, value, string.IsNullOrEmpty(type) ? RegistryValueKind.Unknown : LanguagePrimitives.ConvertTo<RegistryValueKind>(type));
        GetProperty(path, [name]);
    });

    public void RemoveProperty(string path, string pattern) => Change(path, "Remove Property", () =>
    {
        var key = Registry.Open(path);
        foreach (var name in Names.Select(key.GetValueNames(), name => name, pattern, "unknown-value", $"value of {key} named")) key.DeleteValue(name);
    });

    public void ClearProperty(string path, Collection<string> names) => Change(path, "Clear Property", () =>
    {
        var key = Registry.Open(path);
        foreach (var name in names.Where(name => key.KindOf(name) != RegistryValueKind.Unknown)) key.SetValue(name, null, key.KindOf(name));
    });

    public void RenameProperty(string path, string name, string newName) => Unsupported("rename a value");
    public void CopyProperty(string path, string name, string toPath, string toName) => Unsupported("copy a value");
    public void MoveProperty(string path, string name, string toPath, string toName) => Unsupported("move a value");
    protected override void RenameItem(string path, string newName) => Unsupported("rename a key");
    protected override void CopyItem(string path, string toPath, bool recurse) => Unsupported("copy a key");
    protected override void MoveItem(string path, string toPath) => Unsupported("move a key");
    protected override void SetItem(string path, object value) => Unsupported("set a key's default value");

    void Unsupported(string action) =>
        WriteError(new HvlabException("unsupported", $"hvlab's registry cannot {action}: use New-Item and Set-ItemProperty").ToErrorRecord());

    public object GetPropertyDynamicParameters(string path, Collection<string> names) => null;
    public object ClearPropertyDynamicParameters(string path, Collection<string> names) => null;
    public object SetPropertyDynamicParameters(string path, PSObject value) => new TypeParameter();
    public object NewPropertyDynamicParameters(string path, string name, string type, object value) => null;
    public object RemovePropertyDynamicParameters(string path, string name) => null;
    public object RenamePropertyDynamicParameters(string path, string name, string newName) => null;
    public object CopyPropertyDynamicParameters(string path, string name, string toPath, string toName) => null;
    public object MovePropertyDynamicParameters(string path, string name, string toPath, string toName) => null;

    public sealed class TypeParameter
    {
        [Parameter] public RegistryValueKind? Type { get; set; }
    }
}
