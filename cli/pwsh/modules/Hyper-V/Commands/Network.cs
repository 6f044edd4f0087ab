namespace Microsoft.HyperV.PowerShell.Commands;

[Cmdlet(VerbsCommon.Get, "VMSwitch", DefaultParameterSetName = "Name"), OutputType(typeof(VMSwitch))]
[Help("Gets the virtual switches of a node, which the topology defines.", Examples = ["Get-VMSwitch -ComputerName node2"])]
public sealed class GetVMSwitch : ComputerCmdlet
{
    [Parameter(ParameterSetName = "Name", Position = 0, HelpMessage = "The name of the switch."), Alias("SwitchName"), SupportsWildcards]
    public string Name { get; set; } = "*";

    [Parameter(ParameterSetName = "Id", Position = 0, HelpMessage = "The Ids of switches."), Alias("SwitchId")]
    public Guid[] Id { get; set; }

    [Parameter(HelpMessage = "Only switches of these types. All are External.")]
    public VMSwitchType[] SwitchType { get; set; }

    protected override void Process() => ForEachComputer(computer => ForEach(
        Names.Select(computer.Switches(), one => one.Name, Name, "no-switch", "virtual switch")
            .Where(one => Id?.Contains(one.Id) != false && SwitchType?.Contains(one.SwitchType) != false),
        WriteObject));
}

[Cmdlet(VerbsCommon.Get, "VMNetworkAdapter", DefaultParameterSetName = "VMName"), OutputType(typeof(VMNetworkAdapter))]
[Help("Gets the network adapter of a VM. Every VM has one.", Examples = ["Get-VM | Get-VMNetworkAdapter"])]
public sealed class GetVMNetworkAdapter : ComputerCmdlet
{
    [Parameter(ParameterSetName = "VMName", Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "The names of the VMs."), SupportsWildcards]
    public string[] VMName { get; set; }

    [Parameter(ParameterSetName = "VMObject", Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "The VMs.")]
    public VirtualMachine[] VM { get; set; }

    [Parameter(ParameterSetName = "All", Mandatory = true, HelpMessage = "The adapters of all VMs of the node.")]
    public SwitchParameter All { get; set; }

    [Parameter(ParameterSetName = "ManagementOS", Mandatory = true, HelpMessage = "The node's own adapters. It is refused.")]
    public SwitchParameter ManagementOS { get; set; }

    [Parameter(Position = 1, HelpMessage = "The adapter's name, which is Network Adapter."), Alias("VMNetworkAdapterName"), SupportsWildcards]
    public string Name { get; set; } = "*";

    [Parameter(HelpMessage = "Only legacy adapters, or only synthetic ones. All are synthetic.")]
    public bool IsLegacy { get; set; }

    protected override void Process()
    {
        if (ManagementOS) throw Unsupported("a node of hvlab has no virtual adapters: Get-ClusterNetworkInterface lists its interfaces");
        ForEachVM(VM, VMName ?? ["*"], vm => ForEach(Adapters.Named(vm, Name).Where(_ => !IsLegacy), WriteObject));
    }
}

static class Adapters
{
    public static List<VMNetworkAdapter> Named(VirtualMachine vm, string pattern) =>
        Names.Select(vm.NetworkAdapters, adapter => adapter.Name, pattern, "unknown-adapter", "network adapter");
}

/// <summary>A cmdlet that changes the switch of adapters, which are given as objects or by their VMs.</summary>
public abstract class AdapterCmdlet : ComputerCmdlet
{
    public abstract string[] VMName { get; set; }
    public abstract VMNetworkAdapter[] VMNetworkAdapter { get; set; }

    [Parameter(HelpMessage = "Output the adapter.")] public SwitchParameter Passthru { get; set; }

    protected void SetSwitch(string[] adapterNames, string switchName)
    {
        void Change(VMNetworkAdapter adapter)
        {
            if (!ShouldChange(adapter.Owner)) return;
            adapter.Owner.Change(switchName: switchName);
            PassThrough(adapter);
        }
        if (VMNetworkAdapter != null) ForEach(VMNetworkAdapter, Change);
        else ForEachVM(null, VMName, vm => ForEach((adapterNames ?? ["*"]).SelectMany(name => Adapters.Named(vm, name)).ToList(), Change));
    }
}

[Cmdlet(VerbsCommunications.Connect, "VMNetworkAdapter", DefaultParameterSetName = "Name_SwitchName", SupportsShouldProcess = true)]
[OutputType(typeof(VMNetworkAdapter))]
[Help("Connects a VM that is off or saved to a virtual switch.", Examples = ["Connect-VMNetworkAdapter -VMName web01 -SwitchName external"])]
public sealed class ConnectVMNetworkAdapter : AdapterCmdlet
{
    [Parameter(ParameterSetName = "Name_SwitchName", Position = 0, Mandatory = true, HelpMessage = "The names of the VMs.")]
    [Parameter(ParameterSetName = "Name_SwitchObject", Position = 0, Mandatory = true), SupportsWildcards]
    public override string[] VMName { get; set; }

    [Parameter(ParameterSetName = "Object_SwitchName", Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "The adapters.")]
    [Parameter(ParameterSetName = "Object_SwitchObject", Position = 0, Mandatory = true, ValueFromPipeline = true)]
    public override VMNetworkAdapter[] VMNetworkAdapter { get; set; }

    [Parameter(ParameterSetName = "Name_SwitchName", Position = 1, HelpMessage = "The adapter's name, which is Network Adapter.")]
    [Parameter(ParameterSetName = "Name_SwitchObject", Position = 1), Alias("VMNetworkAdapterName")]
    public string[] Name { get; set; }

    [Parameter(ParameterSetName = "Name_SwitchName", Position = 2, Mandatory = true, HelpMessage = "The name of the switch.")]
    [Parameter(ParameterSetName = "Object_SwitchName", Position = 1, Mandatory = true)]
    public string SwitchName { get; set; }

    [Parameter(ParameterSetName = "Name_SwitchObject", Position = 2, Mandatory = true, ValueFromPipeline = true, HelpMessage = "The switch.")]
    [Parameter(ParameterSetName = "Object_SwitchObject", Position = 1, Mandatory = true, ValueFromPipeline = true)]
    public VMSwitch VMSwitch { get; set; }

    protected override void Process() => SetSwitch(Name, SwitchName ?? VMSwitch.Name);
}

[Cmdlet(VerbsCommunications.Disconnect, "VMNetworkAdapter", DefaultParameterSetName = "Name", SupportsShouldProcess = true)]
[OutputType(typeof(VMNetworkAdapter))]
[Help("Disconnects a VM that is off or saved from its virtual switch.", Examples = ["Disconnect-VMNetworkAdapter -VMName web01"])]
public sealed class DisconnectVMNetworkAdapter : AdapterCmdlet
{
    [Parameter(ParameterSetName = "Name", Position = 0, Mandatory = true, HelpMessage = "The names of the VMs."), SupportsWildcards]
    public override string[] VMName { get; set; }

    [Parameter(ParameterSetName = "Object", Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "The adapters.")]
    public override VMNetworkAdapter[] VMNetworkAdapter { get; set; }

    [Parameter(ParameterSetName = "Name", Position = 1, HelpMessage = "The adapter's name, which is Network Adapter."), Alias("VMNetworkAdapterName")]
    public string[] Name { get; set; }

    protected override void Process() => SetSwitch(Name, "");
}
