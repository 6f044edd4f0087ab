using System.Net;
using System.Security;

namespace Hvlab.Cim;

/// <summary>The classes of root/virtualization and its v2: a view of the Hyper-V module's objects, so that the two always agree.</summary>
static class VirtualizationClasses
{
    const string V1 = "root/virtualization", V2 = "root/virtualization/v2";

    public static readonly CimClass[] All =
    [
        .. Common(V1), .. Common(V2),
        new(V1, "Msvm_VirtualSystemGlobalSettingData", node => VMs(node).Select(GlobalSettings), Keys: "InstanceID"),
        new(V1, "Msvm_VirtualSwitch", node => Switches(node, "Msvm_VirtualSwitch"), Keys: "CreationClassName Name"),
        new(V2, "Msvm_VirtualEthernetSwitch", node => Switches(node, "Msvm_VirtualEthernetSwitch"), Keys: "CreationClassName Name"),
        new(V2, "Msvm_StorageAllocationSettingData", node => VMs(node).SelectMany(vm => Media(V2, (object)vm)), Keys: "InstanceID"),
        new(V2, "Msvm_EthernetPortAllocationSettingData", node => Adapters(node).Select(Connection), Keys: "InstanceID"),
        new(V2, "Msvm_GuestNetworkAdapterConfiguration", GuestNetworks, Keys: "InstanceID"),
    ];

    static CimClass[] Common(string space) =>
    [
        new(space, "Msvm_ComputerSystem", node => VMs(node).Select(vm => (Instance)ComputerSystem(space, vm)).Prepend(Host(node)), Keys: "CreationClassName Name"),
        new(space, "Msvm_VirtualSystemSettingData", node => VMs(node).SelectMany(vm => Settings(space, (object)vm)), Keys: "InstanceID"),
        new(space, "Msvm_MemorySettingData", node => Read("Get-VM -ComputerName $args[0] | Get-VMMemory", node).Select(Memory), Keys: "InstanceID"),
        new(space, "Msvm_ProcessorSettingData", node => Read("Get-VM -ComputerName $args[0] | Get-VMProcessor", node).Select(Processor), Keys: "InstanceID"),
        new(space, "Msvm_ResourceAllocationSettingData", node => VMs(node).SelectMany(vm => Devices(space, (object)vm)), Keys: "InstanceID"),
        new(space, "Msvm_SyntheticEthernetPortSettingData", node => Adapters(node).Where(one => !one.IsLegacy).Select(Port), Keys: "InstanceID"),
        new(space, "Msvm_EmulatedEthernetPortSettingData", node => Adapters(node).Where(one => one.IsLegacy).Select(Port), Keys: "InstanceID"),
        new(space, "Msvm_HeartbeatComponent", node => Services(node, "Heartbeat"), Keys: "DeviceID SystemName"),
        new(space, "Msvm_ShutdownComponent", node => Services(node, "Shutdown"), Keys: "DeviceID SystemName"),
        new(space, "Msvm_KvpExchangeComponent", DataExchange, Keys: "DeviceID SystemName"),
        new(space, "Msvm_SummaryInformation", node => VMs(node).Select(vm => (Instance)Summary(space, vm))),
        new(space, "Msvm_VirtualSystemManagementService", node => [Service(node)]),
        new(space, "Msvm_VirtualSystemManagementServiceSettingData", node => Read("Get-VMHost -ComputerName $args[0]", node).Select(HostSettings), Keys: "InstanceID"),
    ];

    public static IEnumerable<Association> Associations =>
    [
        .. CommonAssociations(V1), .. CommonAssociations(V2),
        .. Association.Table(V1, "Msvm_", "ManagedElement SettingData", """
            ElementSettingData  ComputerSystem.Name  VirtualSystemGlobalSettingData.SystemName
            ElementSettingData  ComputerSystem.Name  VirtualSystemSettingData.SystemName
            """),
        .. Association.Table(V2, "Msvm_", Association.Dependency, "SnapshotOfVirtualSystem ComputerSystem.Name VirtualSystemSettingData.checkpoint_of"),
        .. Association.Table(V2, "Msvm_", Association.Component, """
            VirtualSystemSettingDataComponent  VirtualSystemSettingData.vm                  StorageAllocationSettingData.vm
            VirtualSystemSettingDataComponent  VirtualSystemSettingData.vm                  EthernetPortAllocationSettingData.vm
            SettingDataComponent               SyntheticEthernetPortSettingData.InstanceID  GuestNetworkAdapterConfiguration.port
            SettingDataComponent               EmulatedEthernetPortSettingData.InstanceID   GuestNetworkAdapterConfiguration.port
            """),
    ];

    static IEnumerable<Association> CommonAssociations(string space) =>
    [
        .. Association.Table(space, "Msvm_", "ManagedElement SettingData", "SettingsDefineState ComputerSystem.Name VirtualSystemSettingData.vm"),
        .. Association.Table(space, "Msvm_", Association.Component, """
            VirtualSystemSettingDataComponent  VirtualSystemSettingData.vm  MemorySettingData.vm
            VirtualSystemSettingDataComponent  VirtualSystemSettingData.vm  ProcessorSettingData.vm
            VirtualSystemSettingDataComponent  VirtualSystemSettingData.vm  ResourceAllocationSettingData.vm
            VirtualSystemSettingDataComponent  VirtualSystemSettingData.vm  SyntheticEthernetPortSettingData.vm
            VirtualSystemSettingDataComponent  VirtualSystemSettingData.vm  EmulatedEthernetPortSettingData.vm
            SystemDevice                       ComputerSystem.Name          HeartbeatComponent.SystemName
            SystemDevice                       ComputerSystem.Name          ShutdownComponent.SystemName
            SystemDevice                       ComputerSystem.Name          KvpExchangeComponent.SystemName
            """),
    ];

    /// <summary>The objects that cmdlets of the Hyper-V module return. Their types are in its assembly, hence `dynamic`.</summary>
    static IEnumerable<dynamic> Read(string script, object argument)
    {
        try
        {
            var pipeline = string.Join(" | ", script.Split(" | ").Select(command => $@"Hyper-V\{command} -ErrorAction Stop"));
            return ScriptBlock.Create(pipeline).Invoke(argument).Select(one => one.BaseObject);
        }
        catch (RuntimeException error) when (HvlabException.Find(error) is { } cause)
        {
            throw cause;
        }
    }

    static IEnumerable<dynamic> VMs(string node) => Read("Get-VM -ComputerName $args[0]", node);
    static IEnumerable<dynamic> Adapters(string node) => VMs(node).SelectMany(vm => (IEnumerable<object>)vm.NetworkAdapters);
    static string Upper(object id) => id.ToString().ToUpperInvariant();
    static ulong MiB(long bytes) => (ulong)bytes >> 20;

    static string PathOf(string space, string node, string type, string id) =>
        new Located(CimClass.Find(space, type), node, new() { { "InstanceID", id }, { "CreationClassName", type }, { "Name", id } }).Path;

    static Instance Host(string node) => new()
    {
        { "Name", node }, { "ElementName", node }, { "Caption", "Hosting Computer System" }, { "Description", "Microsoft Hosting Computer System" },
        { "CreationClassName", "Msvm_ComputerSystem" }, { "EnabledState", (ushort)2 }, { "HealthState", (ushort)5 },
        { "OperationalStatus", new ushort[] { 2 } }, { "StatusDescriptions", new[] { "OK" } }, { "Status", "OK" },
        { "OnTimeInMilliseconds", null }, { "ProcessID", null }, { "InstallDate", null },
    };

    /// <summary>The numbers of v2 are those of VMState.</summary>
    static ushort EnabledState(string space, dynamic vm) => ((string)vm.State.ToString(), space) switch
    {
        ("Paused" or "PausedCritical", V1) => 32768,
        ("Saved", V1) => 32769,
        ("Starting", V1) => 32770,
        ("Stopping", V1) => 32774,
        ("PausedCritical", _) => 9,
        ("Other", _) => 0,
        _ => (ushort)vm.State,
    };

    static Instance Condition(string space, dynamic vm) => new()
    {
        { "Name", Upper(vm.Id) }, { "ElementName", vm.Name }, { "EnabledState", EnabledState(space, vm) },
        { "HealthState", (ushort)(vm.State.ToString() == "PausedCritical" ? 25 : 5) },
        { "OperationalStatus", ((Array)vm.OperationalStatus).Cast<object>().Select(Convert.ToUInt16).ToArray() },
        { "StatusDescriptions", vm.StatusDescriptions }, { "ReplicationState", (ushort)0 }, { "ReplicationHealth", (ushort)0 }, { "ReplicationMode", (ushort)0 },
    };

    static Instance ComputerSystem(string space, dynamic vm)
    {
        Instance system = Condition(space, vm);
        system.AddRange(new Instance
        {
            { "Caption", "Virtual Machine" }, { "Description", "Microsoft Virtual Machine" }, { "CreationClassName", "Msvm_ComputerSystem" },
            { "Status", (int)vm.PrimaryOperationalStatus switch { 2 => "OK", 11 => "Service", _ => "Degraded" } },
        });
        if (vm.KnownCreationTime is DateTime created) system.Add("InstallDate", created);
        if (vm.KnownUptime is TimeSpan uptime) system.Add("OnTimeInMilliseconds", (ulong)uptime.TotalMilliseconds);
        return system;
    }

    static Instance Summary(string space, dynamic vm)
    {
        Instance summary = Condition(space, vm);
        summary.AddRange(new Instance
        {
            { "NumberOfProcessors", (ushort)vm.ProcessorCount }, { "MemoryUsage", MiB(vm.MemoryAssigned) }, { "Notes", vm.Notes }, { "Version", vm.Version },
            { "Heartbeat", (string)vm.Heartbeat?.ToString() switch { null or "Disabled" => (ushort?)null, "NoContact" => 12, "LostCommunication" => 13, "Paused" => 15, _ => 2 } },
            { "IntegrationServicesVersionState", (ushort)(vm.IntegrationServicesState == "" ? 0 : 1) }, { "HostComputerSystemName", vm.ComputerName },
            { "VirtualSystemSubType", $"Microsoft:Hyper-V:SubType:{vm.Generation}" },
            { "VirtualSwitchNames", ((IEnumerable<dynamic>)vm.NetworkAdapters).Select(one => one.SwitchName).OfType<string>().ToArray() },
        });
        if (vm.KnownCreationTime is DateTime created) summary.Add("CreationTime", created);
        if (vm.KnownUptime is TimeSpan uptime) summary.Add("UpTime", (ulong)uptime.TotalMilliseconds);
        if (vm.KnownCPUUsage is int load) summary.Add("ProcessorLoad", (ushort)load);
        return summary;
    }

    /// <summary>GetSummaryInformation, for the VMs whose ids are in these paths, or else for all.</summary>
    public static Instance Summaries(Located service, string[] paths)
    {
        var all = CimClass.Find(service.Class.Namespace, "Msvm_SummaryInformation").On(service.Node).ToArray();
        Located Of(string path) => Array.Find(all, one => path.Contains(one.Instance.Values("Name")[0], StringComparison.OrdinalIgnoreCase))
            ?? throw new HvlabException("unknown-vm", $"{path} is not a VM on {service.Node}", ErrorCategory.ObjectNotFound, path);
        return new() { { "ReturnValue", 0u }, { "SummaryInformation", paths is [_, ..] ? Array.ConvertAll(paths, Of) : all } };
    }

    /// <summary>The settings of a VM, and then those of its checkpoints.</summary>
    static IEnumerable<Instance> Settings(string space, object machine)
    {
        dynamic vm = machine;
        string id = Upper(vm.Id);
        foreach (var one in Read("Get-VMSnapshot -VM $args[0]", machine).Prepend(machine))
        {
            var isActive = ReferenceEquals(one, machine);
            var settings = isActive ? new Instance(("vm", id)) : new Instance(("checkpoint_of", id), ("checkpoint", (string)one.Name));
            settings.AddRange(new Instance
            {
                { "InstanceID", $"Microsoft:{Upper(one.Id)}" }, { "ElementName", one.Name }, { "Caption", "Virtual Machine Settings" },
                { "Description", isActive ? "Active settings for the virtual machine." : "Checkpoint settings for the virtual machine." },
                { "Parent", one.ParentSnapshotId is Guid parent ? PathOf(space, vm.ComputerName, "Msvm_VirtualSystemSettingData", $"Microsoft:{Upper(parent)}") : null },
            });
            settings.AddRange(space == V1 ? new Instance { { "SystemName", id }, { "SettingType", (ushort)(isActive ? 3 : 5) }, { "Notes", one.Notes } } : new Instance
            {
                { "VirtualSystemIdentifier", id }, { "ConfigurationID", Upper(one.Id) }, { "Notes", new string[] { one.Notes } }, { "Version", vm.Version },
                { "VirtualSystemType", isActive ? "Microsoft:Hyper-V:System:Realized" : "Microsoft:Hyper-V:Snapshot:Realized" },
                { "VirtualSystemSubType", $"Microsoft:Hyper-V:SubType:{vm.Generation}" }, { "ConfigurationDataRoot", vm.Path },
                { "SnapshotDataRoot", vm.SnapshotFileLocation }, { "SwapFileDataRoot", vm.SmartPagingFilePath },
            });
            if (isActive && space == V2) settings.AddRange(new Instance
            {
                { "AutomaticStartupAction", (ushort)vm.AutomaticStartAction }, { "AutomaticShutdownAction", (ushort)vm.AutomaticStopAction },
            });
            if ((isActive ? vm.KnownCreationTime : one.CreationTime) is DateTime created) settings.Add("CreationTime", created);
            yield return settings;
        }
    }

    static Instance GlobalSettings(dynamic vm) => new()
    {
        { "InstanceID", $@"Microsoft:{Upper(vm.Id)}\Global" }, { "ElementName", vm.Name }, { "SystemName", Upper(vm.Id) },
        { "ExternalDataRoot", vm.Path }, { "SnapshotDataRoot", vm.SnapshotFileLocation },
        { "AutomaticStartupAction", (ushort)((int)vm.AutomaticStartAction - 2) }, { "AutomaticShutdownAction", (ushort)((int)vm.AutomaticStopAction - 2) },
    };

    /// <summary>The settings of a part of a VM: what all have, and `more`.</summary>
    static Instance Part(object component, string suffix, string name, ushort type, Instance more)
    {
        dynamic part = component;
        var settings = new Instance(("vm", Upper((object)part.VMId))) { { "InstanceID", part.Id + suffix }, { "ElementName", name }, { "ResourceType", type } };
        settings.AddRange(more);
        return settings;
    }

    static Instance Memory(dynamic memory) => Part((object)memory, "", "Memory", 4, new()
    {
        { "VirtualQuantity", MiB(memory.Startup) }, { "DynamicMemoryEnabled", memory.DynamicMemoryEnabled }, { "Reservation", MiB(memory.Minimum) },
        { "Limit", MiB(memory.Maximum) }, { "Weight", (uint)memory.Priority * 100 }, { "TargetMemoryBuffer", (uint)memory.Buffer }, { "AllocationUnits", "byte * 2^20" },
    });

    static Instance Processor(dynamic processor) => Part((object)processor, "", "Processor", 3, new()
    {
        { "VirtualQuantity", (ulong)processor.Count }, { "Reservation", (ulong)processor.Reserve * 1000 }, { "Limit", (ulong)processor.Maximum * 1000 },
        { "Weight", (uint)processor.RelativeWeight }, { "AllocationUnits", "percent / 1000" },
        { "LimitProcessorFeatures", processor.CompatibilityForMigrationEnabled }, { "LimitCPUID", processor.CompatibilityForOlderOperatingSystemsEnabled },
    });

    static string SubType(string space, string name) => space == V1 ? $"Microsoft {name}" : $"Microsoft:Hyper-V:{name}";
    static IEnumerable<object> Drives(dynamic vm) => [.. (object[])vm.HardDrives, .. (object[])vm.DVDDrives];
    static bool IsDvd(object drive) => drive.GetType().Name == "DvdDrive";

    /// <summary>Controllers and their drives. In v1, also what is in the drives.</summary>
    static IEnumerable<Instance> Devices(string space, object vm)
    {
        var ide = ((dynamic)vm).Generation == 1 ? Read("Get-VMIdeController -VM $args[0]", vm) : [];
        foreach (var controller in ide.Concat(Read("Get-VMScsiController -VM $args[0]", vm)))
        {
            bool isIde = controller.Name.StartsWith("IDE");
            yield return Part((object)controller, "", (string)controller.Name, (ushort)(isIde ? 5 : 6), new()
            {
                { "ResourceSubType", SubType(space, isIde ? "Emulated IDE Controller" : "Synthetic SCSI Controller") },
                { "Parent", null }, { "Address", isIde ? $"{controller.ControllerNumber}" : null },
            });
            foreach (object drive in controller.Drives)
                yield return Part(drive, "", IsDvd(drive) ? "DVD Drive" : "Hard Drive", (ushort)(IsDvd(drive) ? 16 : space == V1 ? 22 : 17), new()
                {
                    { "ResourceSubType", SubType(space, IsDvd(drive) ? "Synthetic DVD Drive" : "Synthetic Disk Drive") },
                    { "Parent", DevicePath(space, controller) }, { space == V1 ? "Address" : "AddressOnParent", $"{((dynamic)drive).ControllerLocation}" },
                });
        }
        foreach (var medium in space == V1 ? Media(space, vm) : []) yield return medium;
    }

    static string DevicePath(string space, dynamic device) => PathOf(space, device.ComputerName, "Msvm_ResourceAllocationSettingData", device.Id);

    static IEnumerable<Instance> Media(string space, object vm) => Drives(vm).Where(drive => ((dynamic)drive).Path != null).Select(drive =>
        Part(drive, @"\L", IsDvd(drive) ? "ISO Disk Image" : "Hard Disk Image", (ushort)(space == V1 ? 21 : 31), new()
        {
            { "ResourceSubType", SubType(space, IsDvd(drive) ? "Virtual CD/DVD Disk" : "Virtual Hard Disk") }, { "Parent", DevicePath(space, drive) },
            { space == V1 ? "Connection" : "HostResource", new string[] { ((dynamic)drive).Path } },
        }));

    static Instance Port(dynamic adapter) => Part((object)adapter, "", (string)adapter.Name, 10, new()
    {
        { "Address", adapter.MacAddress }, { "StaticMacAddress", !adapter.DynamicMacAddressEnabled }, { "ClusterMonitored", adapter.ClusterMonitored },
    });

    static Instance Connection(dynamic adapter) => Part((object)adapter, @"\C", "Dynamic Ethernet Switch Port", 33, new()
    {
        { "Parent", PathOf(V2, adapter.ComputerName, $"Msvm_{(adapter.IsLegacy ? "Emulated" : "Synthetic")}EthernetPortSettingData", adapter.Id) },
        { "HostResource", adapter.Connected ? new string[] { PathOf(V2, adapter.ComputerName, "Msvm_VirtualEthernetSwitch", Upper(adapter.SwitchId)) } : null },
        { "LastKnownSwitchName", adapter.SwitchName }, { "EnabledState", (ushort)(adapter.Connected ? 2 : 3) },
    });

    static IEnumerable<Instance> Switches(string node, string type) => Read("Get-VMSwitch -ComputerName $args[0]", node).Select(one => new Instance
    {
        { "Name", Upper(one.Id) }, { "ElementName", one.Name }, { "CreationClassName", type }, { "EnabledState", (ushort)2 },
        { "HealthState", (ushort)5 }, { "OperationalStatus", new ushort[] { 2 } }, { "Status", "OK" },
    });

    /// <summary>A guest gets its address on the first client network by DHCP, with no router and no DNS server.</summary>
    static IEnumerable<Instance> GuestNetworks(string node)
    {
        var leases = new Lazy<Dictionary<string, string>>(() => Leases(ClusterClasses.ApiOf(node)));
        foreach (var adapter in Adapters(node))
        {
            string[] addresses = adapter.IPAddresses;
            var masks = Array.ConvertAll(addresses, address => address.StartsWith("fe80:") ? "/64" : leases.Value.GetValueOrDefault(address));
            var isLeased = addresses.Length == 0 || addresses.Any(leases.Value.ContainsKey);
            yield return new(("port", (string)adapter.Id))
            {
                { "InstanceID", adapter.Id.Replace("Microsoft:", @"Microsoft:GuestNetwork\") }, { "IPAddresses", addresses }, { "Subnets", masks },
                { "DHCPEnabled", isLeased }, { "DefaultGateways", Array.Empty<string>() }, { "DNSServers", Array.Empty<string>() },
            };
        }
    }

    /// <summary>The mask of each address that a guest is given, as the guest sees them.</summary>
    static Dictionary<string, string> Leases(Api api)
    {
        var mask = ClusterClasses.Mask(IPNetwork.Parse(api.List($"/networks").MaxBy(row => row.Long("role")).Str("subnet")));
        return api.List($"/vms").Select(vm => (vm.Str("address") ?? "", vm.Bool("proxied") ? "255.255.255.0" : mask))
            .DistinctBy(lease => lease.Item1).ToDictionary();
    }

    /// <summary>An integration service of each VM. A VM that is off or saved has no devices.</summary>
    static IEnumerable<Instance> Services(string node, string name) => VMs(node).SelectMany(vm => (object[])vm.VMIntegrationService)
        .Where((dynamic service) => service.Name == name && service.PrimaryOperationalStatus != null).Select((dynamic service) => new Instance(("vm", (string)service.VMName))
        {
            { "ElementName", name }, { "DeviceID", "Microsoft:" + service.Id.Split('\\')[1] }, { "SystemName", Upper(service.VMId) },
            { "EnabledState", (ushort)(service.Enabled ? 2 : 3) }, { "OperationalStatus", new[] { (ushort)service.PrimaryOperationalStatus } },
            { "StatusDescriptions", service.StatusDescription },
        });

    /// <summary>Only what a guest really reports: its name and addresses. A synthetic guest has no operating system.</summary>
    static IEnumerable<Instance> DataExchange(string node) => Services(node, "Key-Value Pair Exchange").Select(service =>
    {
        var vm = ClusterClasses.ApiOf(node).Get($"/vms/{service.Values("vm")[0]}");
        string Addresses(bool isV6) => string.Join(';', vm.Strings("guest_addresses").Where(address => address.Contains(':') == isV6));
        (string Name, string Data)[] items = vm["guest_name"] == null ? [] :
        [
            ("FullyQualifiedDomainName", vm.Str("guest_name")), ("OSName", vm.Str("guest") == "linux" ? "Linux" : null),
            ("NetworkAddressIPv4", Addresses(false)), ("NetworkAddressIPv6", Addresses(true)),
        ];
        static string Property(string name, string type, string value) =>
            $"""<PROPERTY NAME="{name}" TYPE="{type}"><VALUE>{SecurityElement.Escape(value)}</VALUE></PROPERTY>""";
        service.Add("GuestIntrinsicExchangeItems", items.Where(item => item.Data != null).Select(item => """<INSTANCE CLASSNAME="Msvm_KvpExchangeDataItem">"""
            + Property("Data", "string", item.Data) + Property("Name", "string", item.Name) + Property("Source", "uint16", "2") + "</INSTANCE>").ToArray());
        return service;
    });

    static Instance Service(string node) => new()
    {
        { "Name", "vmms" }, { "ElementName", "Virtual Machine Management Service" }, { "SystemName", node }, { "Started", true }, { "Status", "OK" },
        { "EnabledState", (ushort)2 }, { "HealthState", (ushort)5 }, { "OperationalStatus", new ushort[] { 2 } },
    };

    static Instance HostSettings(dynamic host) => new()
    {
        { "InstanceID", $"Microsoft:{host.Name}" }, { "DefaultExternalDataRoot", host.VirtualMachinePath }, { "DefaultVirtualHardDiskPath", host.VirtualHardDiskPath },
        { "MinimumMacAddress", host.MacAddressMinimum }, { "MaximumMacAddress", host.MacAddressMaximum }, { "NumaSpanningEnabled", host.NumaSpanningEnabled },
    };
}
