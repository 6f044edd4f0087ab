namespace Microsoft.HyperV.PowerShell;

/// <summary>A hard drive or a DVD drive, in a slot of one of the VM's controllers.</summary>
public abstract partial class DriveBase : VMComponentObject
{
    JsonNode last;

    private protected DriveBase(VirtualMachine vm, JsonNode drive) : base(vm) => last = drive;

    internal static DriveBase Of(VirtualMachine vm, JsonNode drive) => drive.Str("kind") == "dvd" ? new DvdDrive(vm, drive) : new HardDiskDrive(vm, drive);
    internal static IEnumerable<DriveBase> All(VirtualMachine vm)
    {
        if (vm.Row.Bool(Commands.PlannedVM.HasDriveChanges))
            Unmodelled.Lacks("VMCompatibilityReport.VM", "A planned VM still shows its exported drives: hvlab changes them during Import-VM.");
        return vm.Row.Rows("drives").Select(drive => Of(vm, drive));
    }

    /// <summary>The drive in the VM's row, or null if it was removed.</summary>
    private protected virtual JsonNode FindIn(JsonNode vm, JsonNode drive) =>
        vm.Rows("drives").FirstOrDefault(one => one.Str("slot") == drive.Str("slot") && one.Str("kind") == drive.Str("kind"));

    private protected JsonNode Current => last = FindIn(Row, last) ?? last;

    /// <summary>Its slot as it is now, for a request.</summary>
    internal string CurrentSlot => FindIn(Owner.Refresh(), last)?.Str("slot")
        ?? throw new HvlabException(this is DvdDrive ? "unknown-drive" : "unknown-vhd", $"VM {VMName} no longer has the {Name}", ErrorCategory.ObjectNotFound, this);

    /// <summary>Change the drive, and follow it to its new slot.</summary>
    internal void Change(object body)
    {
        var slot = CurrentSlot;
        var index = Row.Rows("drives").ToList().FindIndex(one => one.Str("slot") == slot);
        last = Owner.Api.Patch($"/vms/{VMName}/drives/{slot}", body).Rows("drives").ElementAt(index);
    }

    internal bool IsAt(ControllerType? type, int? number, int? location) =>
        (type ?? ControllerType, number ?? ControllerNumber, location ?? ControllerLocation) == (ControllerType, ControllerNumber, ControllerLocation);

    private protected string Place => $"on {ControllerType} controller number {ControllerNumber} at location {ControllerLocation}";

    public string Path => Hvlab.Windows.DataDrives.Show(Hvlab.Windows.CheckpointFiles.TopOf(Row, Current.Str("path")).Str("full_path") ?? Current.Str("path"));
    public ControllerType ControllerType => Enum.Parse<ControllerType>(Current.Str("controller_type"));
    public int ControllerNumber => (int)Current.Long("controller_number");
    public int ControllerLocation => (int)Current.Long("controller_location");
    public override string Id => $@"{base.Id}\{Current.Str("slot").Replace(':', '\\')}";
    public override bool IsDeleted => base.IsDeleted || FindIn(Row, last) == null;
}

/// <summary>A drive with a virtual disk. The object stays with its disk, whose slot and volume may change.</summary>
public sealed partial class HardDiskDrive : DriveBase
{
    internal HardDiskDrive(VirtualMachine vm, JsonNode drive) : base(vm, drive) { }

    private protected override JsonNode FindIn(JsonNode vm, JsonNode drive) =>
        vm.Rows("drives").FirstOrDefault(one => one.Str("path") == drive.Str("path"))
        ?? (base.FindIn(vm, drive) is { } inSlot && vm["storage_move"] != null && FileName(inSlot) == FileName(drive) ? inSlot : null);

    static string FileName(JsonNode drive) => drive.Str("path").Split('\\', '/')[^1];

    public override string Name => $"Hard Drive {Place}";
    internal ulong? OwnMaximumIOPS => (ulong)Current.Long("maximum_iops");
    internal ulong? OwnMinimumIOPS => (ulong)Current.Long("minimum_iops");
    internal Guid? OwnQoSPolicyID => Guid.TryParse(Current.Str("qos_policy_id"), out var id) ? id : Guid.Empty;
    internal bool? OwnSupportPersistentReservations => Current.Bool("persistent_reservations");
}

public sealed class DvdDrive : DriveBase
{
    internal DvdDrive(VirtualMachine vm, JsonNode drive) : base(vm, drive) { }

    public override string Name => $"DVD Drive {Place}";
    public DvdMediaType DvdMediaType => Path == null ? DvdMediaType.None : DvdMediaType.ISO;
}

public abstract class VMDriveController : VMComponentObject
{
    private protected VMDriveController(VirtualMachine vm, ControllerType type, int number) : base(vm) => (Type, ControllerNumber) = (type, number);

    internal ControllerType Type { get; }

    public int ControllerNumber { get; }
    public List<DriveBase> Drives => DriveBase.All(Owner).Where(drive => drive.IsAt(Type, ControllerNumber, null)).ToList();
    public override string Id => $@"{base.Id}\{ControllerNumber}";
}

public sealed class VMIdeController : VMDriveController
{
    internal VMIdeController(VirtualMachine vm, int number) : base(vm, ControllerType.IDE, number) { }

    public override string Name => $"IDE Controller {ControllerNumber}";
}

public sealed partial class VMScsiController : VMDriveController
{
    internal VMScsiController(VirtualMachine vm, int number) : base(vm, ControllerType.SCSI, number) { }

    public override string Name => "SCSI Controller";
    public override bool IsDeleted => base.IsDeleted || ControllerNumber >= Row.Long("scsi_controllers");
}
