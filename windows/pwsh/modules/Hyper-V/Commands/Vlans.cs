namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMNetworkAdapterVlanBody : GetPortFeatureCmdlet
{
    protected override object Read(VMNetworkAdapter adapter) => adapter.VlanSetting;
}

public abstract class SetVMNetworkAdapterVlanBody : PortFeatureCmdlet
{
    static readonly string[] Modes = ["Untagged", "Access", "Trunk", "Isolated", "Community", "Promiscuous"];

    public SwitchParameter Untagged { get; set; }
    public SwitchParameter Access { get; set; }
    public SwitchParameter Trunk { get; set; }
    public SwitchParameter Isolated { get; set; }
    public SwitchParameter Community { get; set; }
    public SwitchParameter Promiscuous { get; set; }
    public string[] AllowedVlanIdList { get; set; }
    public string[] SecondaryVlanIdList { get; set; }

    protected override void Process()
    {
        var settings = BoundSettings() ?? [];
        if ((AllowedVlanIdList ?? SecondaryVlanIdList) is { } list) settings["vlan_list"] = string.Join(",", list);
        var modes = Array.FindAll(Modes, mode => Given(mode) is true);
        if (modes.Length > 1) throw new HvlabException("bad-adapter", $"-{modes[0]} and -{modes[1]} exclude each other", ErrorCategory.InvalidArgument);
        if (modes.Length == 1) settings["vlan_mode"] = modes[0];
        ForEachAdapter(VMNetworkAdapterName, adapter => Change(adapter, settings, adapter.VlanSetting));
    }
}
