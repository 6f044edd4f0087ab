namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMSwitchBody : ComputerCmdlet
{
    public string Name { get; set; } = Names.All;
    public Guid[] Id { get; set; }
    public VMSwitchType[] SwitchType { get; set; }

    protected override void Process() => ForEachComputer(computer => ForEach(
        computer.Switches(Name).Where(one => Id?.Contains(one.Id) != false && SwitchType?.Contains(one.SwitchType) != false),
        WriteObject));
}

/// <summary>A cmdlet for switches, which are given as objects or by their names on a node.</summary>
public abstract class SwitchCmdlet : ComputerCmdlet
{
    public string[] Name { get; set; }
    public VMSwitch[] VMSwitch { get; set; }

    protected override void Process()
    {
        if (VMSwitch != null) ForEach(VMSwitch, Process);
        else ForEachComputer(computer => ForEach(Name, name => ForEach(computer.Switches(name), Process)));
    }

    protected abstract void Process(VMSwitch found);

    protected void Change(VMSwitch found, Dictionary<string, object> settings)
    {
        if (!ShouldProcess(found.Name, MyInvocation.MyCommand.Name)) return;
        WindowsRefusals.CheckDefaultFlow(found, settings);
        if (settings.Count > 0) found.Change(settings);
        PassThrough(found);
    }

    /// <summary>The settings, with the network of the one adapter that is given by its name or description.</summary>
    internal static Dictionary<string, object> WithAdapter(Dictionary<string, object> settings, string[] names, string[] descriptions)
    {
        settings ??= [];
        if ((names ?? descriptions) is not { } given) return settings;
        if (given.Length != 1) throw new HvlabException("not-supported", "a switch of hvlab has one network adapter: teaming is not modelled", ErrorCategory.NotImplemented);
        settings["net_adapter"] = Microsoft.HyperV.PowerShell.VMSwitch.NetworkOf(given[0]);
        return settings;
    }
}

public abstract class NewVMSwitchBody : ComputerCmdlet
{
    public string Name { get; set; }
    public string[] NetAdapterName { get; set; }
    public string[] NetAdapterInterfaceDescription { get; set; }
    public VMSwitchType SwitchType { get; set; }

    protected override void Process() => ForEachComputer(computer =>
    {
        if (!ShouldProcess(Name, "New-VMSwitch")) return;
        var settings = SwitchCmdlet.WithAdapter(BoundSettings(), NetAdapterName, NetAdapterInterfaceDescription);
        WriteObject(new VMSwitch(computer, computer.Cluster.Post($"/nodes/{computer.Name}/switches", settings)));
    });
}

public abstract class SetVMSwitchBody : SwitchCmdlet
{
    public string[] NetAdapterName { get; set; }
    public string[] NetAdapterInterfaceDescription { get; set; }
    public VMSwitchType SwitchType { get; set; }

    protected override void Process(VMSwitch found) => Change(found, WithAdapter(BoundSettings(), NetAdapterName, NetAdapterInterfaceDescription));
}

public abstract class RenameVMSwitchBody : SwitchCmdlet
{
    protected override void Process(VMSwitch found) => Change(found, BoundSettings());
}

public abstract class RemoveVMSwitchBody : SwitchCmdlet
{
    public SwitchParameter Force { get; set; }

    protected override void Process(VMSwitch found)
    {
        if (!Confirm(found.Name, "Remove-VMSwitch", Force)) return;
        found.Remove();
        PassThrough(found);
    }
}

public abstract class GetVMSwitchExtensionBody : ComputerCmdlet
{
    public string[] VMSwitchName { get; set; }
    public VMSwitch[] VMSwitch { get; set; }
    public string[] Name { get; set; }

    protected override void Process()
    {
        if (VMSwitch == null) ForEachComputer(computer => ForEach(VMSwitchName, name => computer.Switches(name)));
    }
}
