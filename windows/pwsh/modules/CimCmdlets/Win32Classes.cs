using Hvlab.Windows;

namespace Hvlab.Cim;

/// <summary>The classes of root/cimv2.</summary>
static class Win32Classes
{
    public static readonly CimClass[] All =
    [
        new(CimClass.DefaultNamespace, "Win32_OperatingSystem", OperatingSystem, Keys: ""),
        new(CimClass.DefaultNamespace, "Win32_ComputerSystem", ComputerSystem),
        new(CimClass.DefaultNamespace, "Win32_Processor", Processor, Keys: "DeviceID"),
        new(CimClass.DefaultNamespace, "Win32_Volume", Volumes, Keys: "DeviceID"),
        new(CimClass.DefaultNamespace, "Win32_LogicalDisk", LogicalDisk, Keys: "DeviceID"),
        new(CimClass.DefaultNamespace, "Win32_Service", Services),
        new(CimClass.DefaultNamespace, "Win32_PerfFormattedData_PerfOS_Processor", ProcessorCounters),
        new(CimClass.DefaultNamespace, "Win32_PerfFormattedData_PerfOS_System", SystemCounters, Keys: ""),
    ];

    static IEnumerable<Instance> OperatingSystem(string node)
    {
        var machine = new Machine(node);
        var (caption, version) = ($"Microsoft {machine.ProductName}", machine.Release.Version);
        var system = new Instance
        {
            { "CSName", node }, { "Caption", caption }, { "Name", $@"{caption}|C:\Windows" }, { "Version", version.ToString() },
            { "BuildNumber", version.Build.ToString() }, { "Manufacturer", "Microsoft Corporation" }, { "OSArchitecture", "64-bit" },
            { "ProductType", 3u }, { "Primary", true }, { "Status", "OK" }, { "SystemDrive", "C:" }, { "WindowsDirectory", @"C:\Windows" },
            { "SystemDirectory", @"C:\Windows\system32" }, { "LocalDateTime", DateTime.Now },
            { "ServicePackMajorVersion", (ushort)(string.IsNullOrEmpty(machine.Release.ServicePack) ? 0 : 1) }, { "ServicePackMinorVersion", (ushort)0 },
            { "CurrentTimeZone", (short)DateTimeOffset.Now.Offset.TotalMinutes },
        };
        if (machine.BootTime is { } booted) system.Add("LastBootUpTime", booted);
        if (machine.Member is { } member)
        {
            system.Add("TotalVisibleMemorySize", (ulong)member.Long("memory_bytes") / 1024);
            system.Add("FreePhysicalMemory", machine.FreeMemoryBytes / 1024);
        }
        return [system];
    }

    static IEnumerable<Instance> SystemCounters(string node)
    {
        var counters = new Instance();
        if (new Machine(node).BootTime is { } booted) counters.Add("SystemUpTime", (ulong)(DateTime.UtcNow - booted.ToUniversalTime()).TotalSeconds);
        return [counters];
    }

    static IEnumerable<Instance> ProcessorCounters(string node) => new NodeLoad(node).Processors(prefix: "").Select(processor =>
    {
        var counters = new Instance { { "Name", processor.Name } };
        if (double.IsNaN(processor.Percent)) return counters;
        counters.Add("PercentProcessorTime", (ulong)Math.Round(processor.Percent));
        counters.Add("PercentIdleTime", 100 - (ulong)Math.Round(processor.Percent));
        return counters;
    });

    static IEnumerable<Instance> ComputerSystem(string node)
    {
        const ushort memberServer = 3;
        var system = new Instance
        {
            { "Name", node }, { "Caption", node }, { "DNSHostName", node }, { "Domain", Node.Domain }, { "PartOfDomain", true },
            { "DomainRole", memberServer }, { "Manufacturer", "hvlab" }, { "Model", "Emulated node" }, { "SystemType", "x64-based PC" },
            { "HypervisorPresent", true }, { "Status", "OK" }, { "NumberOfProcessors", 1u }, { "NumberOfLogicalProcessors", Cores(node) },
        };
        if (new Machine(node).Member is { } member) system.Add("TotalPhysicalMemory", (ulong)member.Long("memory_bytes"));
        return [system];
    }

    /// <summary>A node has one socket, with a core for each logical processor.</summary>
    static uint Cores(string node) => (uint)Personality.LogicalProcessors(node);

    static IEnumerable<Instance> Processor(string node)
    {
        var processor = new Instance
        {
            { "DeviceID", "CPU0" }, { "SystemName", node }, { "AddressWidth", (ushort)64 }, { "Status", "OK" },
            { "NumberOfCores", Cores(node) }, { "NumberOfLogicalProcessors", Cores(node) },
        };
        if (new Machine(node).Processor is var (name, vendor))
        {
            processor.Add("Name", name);
            processor.Add("Manufacturer", vendor);
            processor.Add("MaxClockSpeed", NodeLoad.ProcessorMhz);
            processor.Add("CurrentClockSpeed", NodeLoad.ProcessorMhz);
            var percent = new NodeLoad(node).ProcessorPercent;
            if (!double.IsNaN(percent)) processor.Add("LoadPercentage", (ushort)Math.Round(percent));
        }
        return [processor];
    }

    const uint LocalDisk = 3;

    static IEnumerable<Instance> Volumes(string node) => new Machine(node).Volumes().Select(volume => new Instance
    {
        { "Name", volume.MountPoint }, { "Caption", volume.MountPoint }, { "DeviceID", volume.UniqueId }, { "Label", volume.Label },
        { "DriveLetter", volume.Letter == null ? null : $"{volume.Letter}:" }, { "DriveType", LocalDisk }, { "FileSystem", volume.FileSystem },
        { "Capacity", volume.Size }, { "FreeSpace", volume.Free }, { "BootVolume", volume.IsSystem }, { "SystemVolume", volume.IsSystem },
        { "SystemName", node }, { "BlockSize", (ulong)Volume.BlockBytes },
    });

    static IEnumerable<Instance> LogicalDisk(string node) => new Machine(node).Volumes().Where(volume => volume.Letter != null).Select(volume => new Instance
    {
        { "DeviceID", $"{volume.Letter}:" }, { "Name", $"{volume.Letter}:" }, { "Caption", $"{volume.Letter}:" },
        { "DriveType", LocalDisk }, { "FileSystem", volume.FileSystem },
        { "VolumeName", volume.Label }, { "Size", volume.Size }, { "FreeSpace", volume.Free }, { "SystemName", node },
    });

    static IEnumerable<Instance> Services(string node) => new Machine(node).Services().Select(service => new Instance
    {
        { "Name", service.Name }, { "DisplayName", service.DisplayName }, { "Caption", service.DisplayName },
        { "State", service.IsRunning ? "Running" : "Stopped" }, { "Started", service.IsRunning },
        { "StartMode", service.IsEnabled ? "Auto" : "Disabled" }, { "StartName", "LocalSystem" }, { "Status", "OK" }, { "SystemName", node },
    });
}
