namespace Microsoft.HyperV.PowerShell;

/// <summary>The BIOS of a generation 1 VM.</summary>
public sealed class VMBios : VMComponentObject
{
    internal VMBios(VirtualMachine vm) : base(vm) { }

    public override string Name => "BIOS";
    public bool NumLockEnabled => Row.Bool("num_lock");
    public BootDevice[] StartupOrder => Array.ConvertAll(Row.Strings("boot_devices"), Enum.Parse<BootDevice>);
}

/// <summary>The UEFI firmware of a generation 2 VM.</summary>
public sealed partial class VMFirmware : VMComponentObject
{
    internal static readonly Dictionary<string, Guid> Templates = new()
    {
        ["MicrosoftWindows"] = new("1734c6e8-3154-4dda-ba5f-a874cc483422"),
        ["MicrosoftUEFICertificateAuthority"] = new("272e7447-90a4-4563-a4b9-8e4ab00526ce"),
        ["OpenSourceShieldedVM"] = new("4292ae2b-ee2c-42b5-a969-dd8f8689f6f3"),
    };

    internal VMFirmware(VirtualMachine vm) : base(vm) { }

    public override string Name => "Firmware";
    public VMBootSource[] BootOrder => Array.ConvertAll(Row.Strings("boot_devices"), entry => new VMBootSource(Owner, entry));
    public OnOffState SecureBoot => Row.Bool("secure_boot") ? OnOffState.On : OnOffState.Off;
    internal Guid? OwnSecureBootTemplateId => Templates[Row.Str("secure_boot_template")];
    public IPProtocolPreference PreferredNetworkBootProtocol => Enum.Parse<IPProtocolPreference>(Row.Str("network_boot_protocol"));
}

/// <summary>An entry of a generation 2 VM's boot order.</summary>
public sealed class VMBootSource : VMComponentObject
{
    const string Network = "Network:";

    readonly string entry;

    internal VMBootSource(VirtualMachine vm, string entry) : base(vm) => this.entry = entry;

    /// <summary>The entry of the setting boot_order that stands for a device of this VM.</summary>
    internal static string EntryOf(VirtualMachine vm, VMComponentObject device) => device switch
    {
        VMBootSource source when source.VMId == vm.Id => source.entry,
        DriveBase drive when drive.VMId == vm.Id => drive.CurrentSlot,
        VMNetworkAdapter adapter when adapter.VMId == vm.Id => $"{Network}{vm.NetworkAdapters.TakeWhile(one => one.Id != adapter.Id).Count() + 1}",
        _ => throw new HvlabException("bad-boot-order", $"{device} is not a drive or a network adapter of VM {vm.Name}", ErrorCategory.InvalidArgument, device),
    };

    public override string Name => Description;
    public override string Id => $@"{base.Id}\{entry}";
    public VMBootSourceType BootType => entry.StartsWith(Network) ? VMBootSourceType.Network : VMBootSourceType.Drive;
    public string Description => BootType == VMBootSourceType.Network ? "EFI Network" : "EFI SCSI Device";
    public string FirmwarePath => $"AcpiEx(VMBus,0,0)/{entry}";

    public VMComponentObject Device => BootType == VMBootSourceType.Network
        ? Owner.NetworkAdapters.ElementAtOrDefault(int.Parse(entry[Network.Length..]) - 1)
        : Row.Rows("drives").Where(drive => drive.Str("slot") == entry).Select(drive => DriveBase.Of(Owner, drive)).FirstOrDefault();
}

/// <summary>No VM has a TPM or is shielded.</summary>
public sealed partial class VMSecurity : VMComponentObject
{
    internal VMSecurity(VirtualMachine vm) : base(vm) { }

    public override string Name => "Security";
}

public sealed record SecureBootTemplate(string Name, Guid Id);
