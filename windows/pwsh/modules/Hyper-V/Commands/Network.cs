namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMNetworkAdapterBody : ComputerCmdlet
{
    public string[] VMName { get; set; }
    public VirtualMachine[] VM { get; set; }
    public SwitchParameter All { get; set; }
    public SwitchParameter ManagementOS { get; set; }
    public string Name { get; set; } = Names.All;
    public bool IsLegacy { get; set; }
    public string SwitchName { get; set; }

    protected override void Process()
    {
        if (ManagementOS) ForEachComputer(computer => Write(Adapters.OfHost(computer, Name)));
        else if (All) ForEachComputer(computer => Write(Adapters.Select(
            Adapters.OfHost(computer, Names.All).Concat(computer.VMs().SelectMany(vm => vm.NetworkAdapters)), Name)));
        else ForEachVM(VM, VMName ?? [Names.All], vm => Write(Adapters.Named(vm, Name)));
    }

    void Write(List<VMNetworkAdapter> adapters) => ForEach(adapters.Where(IsWanted), WriteObject);

    bool IsWanted(VMNetworkAdapter adapter) =>
        (Given("IsLegacy") == null || adapter.IsLegacy == IsLegacy) && (SwitchName == null || Names.Same(adapter.SwitchName, SwitchName));
}

static class Adapters
{
    public static void CheckOneMac(bool isDynamic, string address)
    {
        if (isDynamic && address != null)
            throw new HvlabException("bad-adapter", "-DynamicMacAddress and -StaticMacAddress exclude each other", ErrorCategory.InvalidArgument);
    }

    public static List<VMNetworkAdapter> Named(VirtualMachine vm, string pattern) => Select(vm.NetworkAdapters, pattern);

    public static List<VMNetworkAdapter> OfHost(Computer computer, string pattern) =>
        Select(computer.Switches().SelectMany(virtualSwitch => virtualSwitch.HostAdapters), pattern);

    public static List<VMNetworkAdapter> Select(IEnumerable<VMNetworkAdapter> adapters, string pattern) =>
        Names.Select(adapters, adapter => adapter.Name, pattern, "unknown-adapter", "network adapter");
}

/// <summary>A cmdlet for adapters, which are given as objects or by their VMs.</summary>
public abstract class AdapterCmdlet : ComputerCmdlet
{
    public virtual string[] VMName { get; set; }
    public VirtualMachine[] VM { get; set; }
    public VMNetworkAdapter[] VMNetworkAdapter { get; set; }

    protected void ForEachAdapter(string name, Action<VMNetworkAdapter> action) => ForEachAdapter([name ?? Names.All], action);

    protected void ForEachAdapter(string[] names, Action<VMNetworkAdapter> action)
    {
        if (Given("ManagementOS") is true)
            ForEachComputer(computer => ForEach(names ?? [Names.All], name => ForEach(Adapters.OfHost(computer, name), action)));
        else if (VMNetworkAdapter != null) ForEach(VMNetworkAdapter, action);
        else ForEachVM(VM, VMName, vm => ForEach((names ?? [Names.All]).SelectMany(name => Adapters.Named(vm, name)).ToList(), action));
    }

    protected bool ShouldChange(VMNetworkAdapter adapter) => ShouldProcess(adapter.VMName ?? adapter.Name, MyInvocation.MyCommand.Name);

    protected void Change(VMNetworkAdapter adapter, Dictionary<string, object> settings, object output = null)
    {
        if (!ShouldChange(adapter)) return;
        if (settings?.Count > 0) adapter.Change(settings);
        PassThrough(output ?? adapter);
    }

    protected void SetSwitch(string[] names, string switchName) => ForEachAdapter(names, adapter => Change(adapter, new() { ["switch"] = switchName }));
}

public abstract class AddVMNetworkAdapterBody : ComponentCmdlet
{
    public SwitchParameter ManagementOS { get; set; }
    public string Name { get; set; }
    public string SwitchName { get; set; }
    public string StaticMacAddress { get; set; }
    public SwitchParameter DynamicMacAddress { get; set; }
    public bool IsLegacy { get; set; }

    protected override void Process()
    {
        Adapters.CheckOneMac(DynamicMacAddress, StaticMacAddress);
        if (ManagementOS) ForEachComputer(AddToHost);
        else base.Process();
    }

    void AddToHost(Computer computer)
    {
        if (computer.Switches(SwitchName ?? Names.All) is not [var virtualSwitch])
            throw new HvlabException("no-switch", $"an adapter of {computer.Name} needs one switch: name it with -SwitchName", ErrorCategory.InvalidArgument);
        var settings = BoundSettings() ?? [];
        settings.Remove("switch");
        if (ShouldProcess(computer.Name, "Add-VMNetworkAdapter")) PassThrough(virtualSwitch.AddHostAdapter(settings));
    }

    protected override void Process(VirtualMachine vm)
    {
        if (!ShouldChange(vm)) return;
        var row = vm.Api.Post($"/vms/{vm.CurrentName}/adapters", BoundSettings() ?? []);
        PassThrough(new VMNetworkAdapter(vm, row.Rows("adapters").Last()));
    }
}

public abstract class SetVMNetworkAdapterBody : AdapterCmdlet
{
    public string Name { get; set; }
    public string StaticMacAddress { get; set; }
    public SwitchParameter DynamicMacAddress { get; set; }
    public bool? NotMonitoredInCluster { get; set; }

    protected override void Process()
    {
        Adapters.CheckOneMac(DynamicMacAddress, StaticMacAddress);
        var settings = BoundSettings() ?? [];
        if (DynamicMacAddress) settings["static_mac"] = "";
        if (NotMonitoredInCluster is { } isIgnored) settings["protected_network"] = !isIgnored;
        ForEachAdapter(Name, adapter => Change(adapter, settings));
    }
}

public abstract class RenameVMNetworkAdapterBody : AdapterCmdlet
{
    public string Name { get; set; }

    protected override void Process() => ForEachAdapter(Name, adapter => Change(adapter, BoundSettings()));
}

public abstract class RemoveVMNetworkAdapterBody : AdapterCmdlet
{
    public string Name { get; set; }
    public string SwitchName { get; set; }

    protected override void Process() => ForEachAdapter(Name, adapter =>
    {
        if ((SwitchName != null && !Names.Same(adapter.SwitchName, SwitchName)) || !ShouldChange(adapter)) return;
        adapter.Remove();
        PassThrough(adapter);
    });
}

public abstract class ConnectVMNetworkAdapterBody : AdapterCmdlet
{
    public string[] Name { get; set; }
    public string SwitchName { get; set; }
    public VMSwitch VMSwitch { get; set; }

    protected override void Process() => SetSwitch(Name, SwitchName ?? VMSwitch.Name);
}

public abstract class DisconnectVMNetworkAdapterBody : AdapterCmdlet
{
    public string[] Name { get; set; }

    protected override void Process() => SetSwitch(Name, "");
}
