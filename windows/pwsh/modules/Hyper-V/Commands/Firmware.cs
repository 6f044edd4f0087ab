namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>What the cmdlets need to know of the two generations.</summary>
static class Generations
{
    public static VirtualMachine Require(VirtualMachine vm, int generation) => vm.OwnGeneration == generation ? vm
        : throw new HvlabException("wrong-generation", $"VM {vm.Name} is of generation {vm.OwnGeneration}: use {(generation == 1 ? "Get-VMFirmware and Set-VMFirmware" : "Get-VMBios and Set-VMBios")}", ErrorCategory.InvalidOperation, vm);

    /// <summary>Refuse what New-VM could refuse only after it has created the VM, and warn if Windows would refuse generation 2.</summary>
    public static void CheckNew(Operation operation, Api api, int generation, BootDevice? device, string vhd)
    {
        if (generation != 2) return;
        if (device is BootDevice.Floppy or BootDevice.IDE or BootDevice.LegacyNetworkAdapter)
            throw new HvlabException("wrong-generation", $"a generation 2 VM cannot boot from {device}: use CD, VHD or NetworkAdapter", ErrorCategory.InvalidArgument, device);
        if (vhd != null && !vhd.EndsWith("vhdx", StringComparison.OrdinalIgnoreCase))
            throw new HvlabException("wrong-generation", $"a generation 2 VM takes only VHDX disks, but {vhd} is a VHD: end its name in .vhdx", ErrorCategory.InvalidArgument, vhd);
        if (!api.Supports("generation_2"))
            operation.Warn($"The VM is of generation 2, which Windows has only since 2012 R2. This cluster's personality is {api.Get($"/cluster").Str("personality")}.");
    }

    /// <summary>Put a kind of device first in a new VM's boot order.</summary>
    public static void BootFrom(VirtualMachine vm, BootDevice device)
    {
        var row = vm.Refresh();
        string Slot(string kind) => row.Rows("drives").FirstOrDefault(drive => drive.Str("kind") == kind)?.Str("slot");
        var first = (vm.OwnGeneration, device) switch
        {
            (1, BootDevice.VHD) => "IDE",
            (1, BootDevice.NetworkAdapter) => "LegacyNetworkAdapter",
            (1, _) => device.ToString(),
            (_, BootDevice.CD) => Slot("dvd"),
            (_, BootDevice.VHD) => Slot("disk"),
            _ => null, // the adapter is first already
        };
        if (first != null) vm.Change(more: new Dictionary<string, object> { ["boot_order"] = WithFirst(first, row.Strings("boot_devices")) });
    }

    public static string WithFirst(string first, IEnumerable<string> order) => string.Join(',', order.Prepend(first).OfType<string>().Distinct());
}

public abstract class GetVMBiosBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(new VMBios(Generations.Require(vm, 1)));
}

public abstract class SetVMBiosBody : ComponentCmdlet
{
    public VMBios[] VMBios { get; set; }
    public BootDevice[] StartupOrder { get; set; }
    public SwitchParameter EnableNumLock { get; set; }
    public SwitchParameter DisableNumLock { get; set; }

    protected override VMComponentObject[] Components => VMBios;

    protected override void Process(VirtualMachine vm)
    {
        if (EnableNumLock && DisableNumLock)
            throw new HvlabException("bad-request", "pass only one of -EnableNumLock and -DisableNumLock", ErrorCategory.InvalidArgument);
        if (!ShouldChange(Generations.Require(vm, 1))) return;
        var more = new Dictionary<string, object>();
        if (EnableNumLock || DisableNumLock) more["num_lock"] = EnableNumLock.IsPresent;
        if (StartupOrder != null) more["boot_order"] = string.Join(',', StartupOrder);
        vm.Change(more: BoundSettings(more));
        PassThrough(new VMBios(vm));
    }
}

public abstract class GetVMFirmwareBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(new VMFirmware(Generations.Require(vm, 2)));
}

public abstract class SetVMFirmwareBody : ComponentCmdlet
{
    public VMFirmware[] VMFirmware { get; set; }
    public VMComponentObject[] BootOrder { get; set; }
    public VMComponentObject FirstBootDevice { get; set; }
    public Guid? SecureBootTemplateId { get; set; }

    protected override VMComponentObject[] Components => VMFirmware;

    protected override void Process(VirtualMachine vm)
    {
        if (vm.OwnGeneration == 1)
        {
            Unmodelled.Ignore(this, $"Set-VMFirmware has no effect on VM {vm.Name}: it is of generation 1, which has a BIOS and no UEFI firmware.");
            return;
        }
        if (!ShouldChange(vm)) return;
        var more = new Dictionary<string, object>();
        if (SecureBootTemplateId is { } id)
            more["secure_boot_template"] = PowerShell.VMFirmware.Templates.FirstOrDefault(one => one.Value == id).Key ?? id.ToString();
        var devices = BootOrder is [] ? null : BootOrder; // Terraform's provider always passes a list
        if (devices?.Any(device => device == null) == true)
            throw new HvlabException("bad-request", "-BootOrder contains $null", ErrorCategory.InvalidArgument);
        if (devices != null || FirstBootDevice != null)
        {
            var order = devices?.Select(device => VMBootSource.EntryOf(vm, device)) ?? vm.Refresh().Strings("boot_devices");
            more["boot_order"] = Generations.WithFirst(FirstBootDevice == null ? null : VMBootSource.EntryOf(vm, FirstBootDevice), order);
        }
        vm.Change(more: BoundSettings(more));
        PassThrough(new VMFirmware(vm));
    }
}
