namespace Microsoft.HyperV.PowerShell;

/// <summary>A running node, and the API of its cluster. `Api` is null if the node is in no cluster.</summary>
sealed record Computer(string Name, Api Api)
{
    /// <summary>The node that a -ComputerName means. Throws if it does not answer.</summary>
    public static Computer Resolve(string computerName)
    {
        var name = Node.Resolve(computerName);
        Node.RequireReachable(name);
        return new(name, Api.OfNode(name));
    }

    /// <summary>The API, for something that only a member of a cluster has.</summary>
    public Api Cluster => Api ?? throw new HvlabException("no-cluster",
        $"{Name} is in no cluster, and in hvlab the cluster keeps the VMs and their settings: run New-Cluster or Add-ClusterNode first", target: Name)
    {
        IsLabLimit = true,
    };

    /// <summary>The VMs of all nodes of its cluster.</summary>
    public List<VirtualMachine> ClusterVMs() => Api == null ? [] : Inventory.Of(Api).List();

    public List<VirtualMachine> VMs() => VMs(Names.All);

    /// <summary>Its VMs that match a name or wildcard pattern.</summary>
    public List<VirtualMachine> VMs(string pattern)
    {
        List<VirtualMachine> all;
        try
        {
            all = ClusterVMs();
        }
        catch (HvlabException error) when (error.Code == "cluster-stopped" && Personality.IsStrict)
        {
            // A stopped cluster has no configuration resource online, so a node knows no clustered VM.
            if (Api.List($"/vms").Any(row => row.Str("node") == Name && IsRegistered(row))) throw;
            all = [];
        }
        var own = all.FindAll(vm => vm.ComputerName == Name && IsRegistered(vm.Row));
        if (!Names.IsAll(pattern) && !own.Exists(vm => Names.Same(vm.Name, pattern)) && all.Find(vm => Names.Same(vm.Name, pattern)) is { } other
            && RequireRegistered(other) is var elsewhere)
            throw new HvlabException("unknown-vm",
                $"there is no VM '{pattern}' on {Name}: it is on {elsewhere.ComputerName}, so pass -ComputerName {elsewhere.ComputerName}",
                ErrorCategory.ObjectNotFound, pattern);
        return Names.Select(own, vm => vm.Name, pattern, "unknown-vm", "VM");
    }

    /// <summary>Whether a VM's node knows it, which for a clustered VM takes an online configuration resource.</summary>
    static bool IsRegistered(JsonNode vm) => vm.Str("configuration_state") is not ("Offline" or "Failed");

    public static VirtualMachine RequireRegistered(VirtualMachine vm) => IsRegistered(vm.Row) ? vm : throw new HvlabException("unknown-vm",
        $"no node knows VM '{vm.Name}' while its configuration resource is {vm.Row.Str("configuration_state")}: start that resource, or the group",
        ErrorCategory.ObjectNotFound, vm.Name);

    public List<VMSwitch> Switches() => Switches(Names.All);

    /// <summary>Its switches that match a name or wildcard pattern.</summary>
    public List<VMSwitch> Switches(string pattern) => Names.Select(
        Cluster.RequiringQuorum.List($"/nodes/{Name}/switches").Select(row => new VMSwitch(this, row)), one => one.Name, pattern, "no-switch", "virtual switch");
}

/// <summary>The Hyper-V settings of a node when it was read.</summary>
public sealed partial class VMHost : VirtualizationObject
{
    internal const string LocalVirtualMachinePath = Hvlab.Windows.VMLayout.DefaultFolder;
    internal const string LocalVirtualHardDiskPath = @"C:\Users\Public\Documents\Hyper-V\Virtual Hard Disks";

    readonly JsonNode node;

    internal VMHost(Computer computer) => node = computer.Cluster.RequiringQuorum.Get($"/nodes/{computer.Name}");

    public string Name => node.Str("name");
    public override string ComputerName => Name;
    static SecureBootTemplate[] Templates => [.. VMFirmware.Templates.Select(template => new SecureBootTemplate(template.Key, template.Value))];
    VMHostNumaNode[] NumaNodes => [Unmodelled.Guard(() => new VMHostNumaNode(Computer.Resolve(ComputerName)))];
    public long MemoryCapacity => node.Long("memory_bytes");
    public string MacAddressMinimum => node.Str("mac_minimum");
    public string MacAddressMaximum => node.Str("mac_maximum");
    public int LogicalProcessorCount =>
        node.Long("logical_processors") is > 0 and var stated ? (int)stated : Personality.LogicalProcessors(Name);
    public string VirtualMachinePath => node.Str("vm_path") is { Length: > 0 } path ? path : LocalVirtualMachinePath;
    public string VirtualHardDiskPath => node.Str("vhd_path") is { Length: > 0 } path ? path : LocalVirtualHardDiskPath;
    public uint MaximumVirtualMachineMigrations => (uint)node.Long("migrations_max");
    internal VMMigrationPerformance OwnVirtualMachineMigrationPerformanceOption => Enum.Parse<VMMigrationPerformance>(node.Str("migration_performance"));
    public string FullyQualifiedDomainName => Node.Domain;
    public bool VirtualMachineMigrationEnabled => (bool?)node["migration_enabled"] ?? true;
    public bool UseAnyNetworkForMigration => node.Bool("migration_any_network");
    public MigrationAuthenticationType VirtualMachineMigrationAuthenticationType => Enum.Parse<MigrationAuthenticationType>(node.Str("migration_authentication"));
    public bool NumaSpanningEnabled => node.Bool("numa_spanning");
    internal bool OwnEnableEnhancedSessionMode => node.Bool("enhanced_session_mode");
    public uint MaximumStorageMigrations => (uint)node.Long("storage_migrations_max");
    public TimeSpan ResourceMeteringSaveInterval => TimeSpan.FromHours(node.Long("metering_interval_hours"));
    internal string[] OwnSupportedVmVersions => Hvlab.Windows.Release.Of(node).VmVersions;

    public override string ToString() => $"VMHost (Name = '{Name}')";
}

public sealed partial record VMMigrationNetwork(string Subnet, uint Priority, string ComputerName)
{
    object Session => new Hvlab.Cim.CimSession(ComputerName);
}

/// <summary>A node has one NUMA node, with all of its memory and processors. Memory is in MB.</summary>
public sealed partial class VMHostNumaNode : VirtualizationObject
{
    internal VMHostNumaNode(Computer computer)
    {
        ComputerName = computer.Name;
        MemoryTotal = (int)(new VMHost(computer).MemoryCapacity >> 20);
        MemoryAvailable = (int)(new Hvlab.Windows.Machine(computer.Name).FreeMemoryBytes.GetValueOrDefault() >> 20);
    }

    public int MemoryAvailable { get; }
    public int MemoryTotal { get; }
    public override string ComputerName { get; }
}
