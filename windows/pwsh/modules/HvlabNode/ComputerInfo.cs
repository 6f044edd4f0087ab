using Hvlab.Windows;

namespace Hvlab.Computer;

[Cmdlet(VerbsCommon.Get, "ComputerInfo")]
[Help("Gets the name, Windows version, memory and processors of the session's node.", Examples = ["Get-ComputerInfo -Property Os*"])]
public sealed class GetComputerInfoCommand : HvlabCmdlet
{
    const string NotModelled = """
        BiosCaption BiosFirmwareType BiosManufacturer BiosName BiosReleaseDate BiosSeralNumber BiosSerialNumber BiosSMBIOSBIOSVersion
        BiosVersion CsNetworkAdapters CsProcessors CsUserName OsFreeVirtualMemory OsHotFixes OsInstallDate OsLanguage OsLocale
        OsOperatingSystemSKU OsSerialNumber OsTotalVirtualMemorySize WindowsBuildLabEx WindowsProductId WindowsVersion
        """;

    [Parameter(Position = 0, ValueFromPipeline = true, HelpMessage = "Names of properties."), SupportsWildcards]
    public string[] Property { get; set; } = [Names.All];

    protected override void Process()
    {
        var patterns = Array.ConvertAll(Property, one => new WildcardPattern(one, WildcardOptions.IgnoreCase));
        bool IsWanted(string name) => patterns.Any(pattern => pattern.IsMatch(name));
        var info = new PSObject();
        info.TypeNames.Insert(0, "Hvlab.Computer.ComputerInfo");
        foreach (var (name, value) in Facts(Node.Current).Where(fact => IsWanted(fact.Key)))
        {
            if (value != null) info.Properties.Add(new PSNoteProperty(name, value));
            else Unmodelled.AddProperty(info, "ComputerInfo", name);
        }
        foreach (var name in NotModelled.Split([' ', '\n']).Where(IsWanted)) Unmodelled.AddProperty(info, "ComputerInfo", name);
        WriteObject(info);
    }

    /// <summary>A value is null if it is not known: memory outside a cluster, or the boot time on another machine.</summary>
    static Dictionary<string, object> Facts(string node)
    {
        var machine = new Machine(node);
        var (windows, booted) = (RegistryKey.WindowsVersion(machine), machine.BootTime);
        var (total, free) = ((ulong?)machine.Member?["memory_bytes"], machine.FreeMemoryBytes);
        return new()
        {
            ["WindowsCurrentVersion"] = windows["CurrentVersion"], ["WindowsEditionId"] = windows["EditionID"],
            ["WindowsInstallationType"] = windows["InstallationType"], ["WindowsProductName"] = windows["ProductName"],
            ["WindowsSystemRoot"] = windows["SystemRoot"],
            ["CsName"] = node, ["CsCaption"] = node, ["CsDNSHostName"] = node, ["CsDomain"] = Node.Domain, ["CsPartOfDomain"] = true,
            ["CsDomainRole"] = "MemberServer", ["CsManufacturer"] = "hvlab", ["CsModel"] = "Emulated node", ["CsSystemType"] = "x64-based PC",
            ["CsHypervisorPresent"] = true, ["CsNumberOfProcessors"] = 1u, ["CsNumberOfLogicalProcessors"] = (uint)Personality.LogicalProcessors(node),
            ["CsTotalPhysicalMemory"] = total, ["CsPhysicallyInstalledMemory"] = total / 1024,
            ["OsName"] = $"Microsoft {windows["ProductName"]}", ["OsType"] = "WINNT", ["OsProductType"] = "Server", ["OsArchitecture"] = "64-bit",
            ["OsVersion"] = machine.Release.Version.ToString(3), ["OsBuildNumber"] = windows["CurrentBuild"],
            ["OsSystemDrive"] = "C:", ["OsWindowsDirectory"] = windows["SystemRoot"],
            ["OsLocalDateTime"] = DateTime.Now, ["OsLastBootUpTime"] = booted, ["OsUptime"] = DateTime.Now - booted,
            ["OsTotalVisibleMemorySize"] = total / 1024, ["OsFreePhysicalMemory"] = free / 1024,
            ["TimeZone"] = TimeZoneInfo.Local.DisplayName, ["HyperVisorPresent"] = true,
        };
    }
}

public sealed record OptionalFeature(string FeatureName, string DisplayName, string State)
{
    public bool Online => true;
    public bool RestartNeeded => false;
}

[Cmdlet(VerbsCommon.Get, "WindowsOptionalFeature"), OutputType(typeof(OptionalFeature))]
[Help("Gets the features of the session's node by their names in DISM.", Examples = ["Get-WindowsOptionalFeature -Online -FeatureName Microsoft-Hyper-V"])]
public sealed class GetWindowsOptionalFeatureCommand : HvlabCmdlet
{
    [Parameter(Mandatory = true, HelpMessage = "The running node. There are no offline images.")]
    public SwitchParameter Online { get; set; }

    [Parameter(HelpMessage = "The name of a feature."), SupportsWildcards]
    public string FeatureName { get; set; } = Names.All;

    protected override void Process()
    {
        var clustering = Node.Installation(Node.Current).Bool("failover_clustering") ? "Enabled" : "Disabled";
        OptionalFeature[] features =
        [
            new("Microsoft-Hyper-V", "Hyper-V", "Enabled"),
            new("Microsoft-Hyper-V-Online", "Hyper-V Online", "Enabled"),
            new("Microsoft-Hyper-V-Offline", "Hyper-V Offline", "Enabled"),
            new("Microsoft-Hyper-V-Management-PowerShell", "Hyper-V Module for Windows PowerShell", "Enabled"),
            new("MultipathIo", "Multipath I/O", "Enabled"),
            new("FailoverCluster-FullServer", "Failover Clustering", clustering),
            new("FailoverCluster-PowerShell", "Failover Cluster Module for Windows PowerShell", clustering),
        ];
        WriteObject(Names.Select(features, one => one.FeatureName, FeatureName, "unknown-feature", "feature in hvlab named"), enumerateCollection: true);
    }
}
