namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMIntegrationServiceBody : ComponentCmdlet
{
    public string[] Name { get; set; } = [Names.All];

    protected override void Process(VirtualMachine vm) => ForEach(Name, name => WriteObject(VMIntegrationComponent.Find(vm, name), true));
}

/// <summary>Enables or disables integration services, in any state of the VM.</summary>
public abstract class IntegrationServiceCmdlet(bool enables) : ComponentCmdlet
{
    public string[] Name { get; set; }
    public VMIntegrationComponent[] VMIntegrationService { get; set; }

    protected override void Process()
    {
        if (VMIntegrationService != null) ForEach(VMIntegrationService, Change);
        else base.Process();
    }

    protected override void Process(VirtualMachine vm) => ForEach(Name, name => ForEach(VMIntegrationComponent.Find(vm, name), Change));

    void Change(VMIntegrationComponent service)
    {
        if (!ShouldChange(service.Owner)) return;
        service.Owner.Change(more: new Dictionary<string, object> { [service.Setting] = enables });
        PassThrough(service);
    }
}

public abstract class EnableVMIntegrationServiceBody() : IntegrationServiceCmdlet(true);

public abstract class DisableVMIntegrationServiceBody() : IntegrationServiceCmdlet(false);
