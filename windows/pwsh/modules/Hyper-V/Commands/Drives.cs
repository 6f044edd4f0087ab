namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>A cmdlet that selects drives by their place, by their controller, or as objects.</summary>
public abstract class DriveCmdlet<T> : ComponentCmdlet where T : DriveBase
{
    public VMDriveController[] VMDriveController { get; set; }

    VMDriveController controller;

    /// <summary>The place that the parameters give. Each part may be open.</summary>
    private protected (ControllerType? Type, int? Number, int? Location) Place =>
        (controller?.Type ?? (ControllerType?)Given("ControllerType"), controller?.ControllerNumber ?? (int?)Given("ControllerNumber"), (int?)Given("ControllerLocation"));

    protected virtual T[] Drives => null;

    protected override void Process()
    {
        if (Drives != null) ForEach(Drives, Process);
        else if (VMDriveController != null) ForEach(VMDriveController, one => Process((controller = one).Owner));
        else base.Process();
    }

    protected override void Process(VirtualMachine vm) => ForEach(Selected(vm) is { Count: > 0 } drives ? drives
        : throw new HvlabException(typeof(T) == typeof(DvdDrive) ? "unknown-drive" : "unknown-vhd",
            $"VM {vm.Name} has no such drive{(Place is (null, null, null) ? "" : $" at {Place.Type} {Place.Number} {Place.Location}")}", ErrorCategory.ObjectNotFound, vm), Process);

    protected virtual void Process(T drive) { }

    protected List<T> Selected(VirtualMachine vm) => DriveBase.All(vm).OfType<T>().Where(drive => drive.IsAt(Place.Type, Place.Number, Place.Location)).ToList();

    protected bool ShouldChange(T drive) => ShouldProcess($"{drive.Name} of {drive.VMName}", MyInvocation.MyCommand.Name);

    protected void Remove(T drive)
    {
        if (!ShouldChange(drive)) return;
        var slot = drive.CurrentSlot;
        drive.Owner.Api.Delete($"/vms/{drive.VMName}/drives/{slot}");
        PassThrough(drive);
    }

    protected void RequirePlace(string parameters)
    {
        if (Drives == null && VMDriveController == null && parameters.Split(", ").Any(name => Given(name[1..]) == null))
            throw new HvlabException("bad-request", $"name the drive with {parameters}", ErrorCategory.InvalidArgument);
    }
}

public abstract class HardDiskDriveCmdlet : DriveCmdlet<HardDiskDrive>
{
    public ControllerType? ControllerType { get; set; }
    public int? ControllerNumber { get; set; }
    public int? ControllerLocation { get; set; }
}

public abstract class GetVMHardDiskDriveBody : HardDiskDriveCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(Selected(vm), enumerateCollection: true);
}

/// <summary>The parameters that Add- and Set-VMHardDiskDrive share.</summary>
public abstract class HardDiskSettingsCmdlet : HardDiskDriveCmdlet
{
    public string Path { get; set; }
    public SwitchParameter AllowUnverifiedPaths { get; set; }
    public ulong? MaximumIOPS { get; set; }
    public ulong? MinimumIOPS { get; set; }
    public string QoSPolicyID { get; set; }

    /// <summary>Send the request for a drive at this place, unless no parameter asks for anything.</summary>
    private protected void Send(VirtualMachine vm, (ControllerType? Type, int? Number, int? Location) place, string currentPath, Action<Dictionary<string, object>> send)
    {
        if (Given("Path") is "" || (Path ?? currentPath) == null)
            throw Unsupported("hvlab has neither empty drives nor pass-through disks: pass only the -Path of a virtual disk", vm);
        var newPath = Hvlab.Windows.FileNameComparer.Same(Path, currentPath) ? null : Path;
        Paths.WithVhd(new(vm.ComputerName, vm.Api), newPath, path =>
        {
            if (Body(path, place) is { } body) send(body);
            return path;
        });
    }

    Dictionary<string, object> Body(string path, (ControllerType? Type, int? Number, int? Location) place)
    {
        var body = new Dictionary<string, object>
        {
            ["path"] = path, ["controller_type"] = place.Type?.ToString(), ["controller_number"] = place.Number, ["controller_location"] = place.Location,
            ["maximum_iops"] = MaximumIOPS, ["minimum_iops"] = MinimumIOPS, ["persistent_reservations"] = Given("SupportPersistentReservations"),
            ["qos_policy_id"] = Guid.TryParse(QoSPolicyID, out var id) ? id.ToString() : QoSPolicyID,
        };
        return body.Values.Any(value => value != null) ? body : null;
    }
}

public abstract class AddVMHardDiskDriveBody : HardDiskSettingsCmdlet
{
    public SwitchParameter SupportPersistentReservations { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (!ShouldChange(vm)) return;
        Send(vm, Place, currentPath: null, body => WithController(vm, () => vm.Api.Post($"/vms/{vm.CurrentName}/disks", body)));
        if (Given("Passthru") is true) WriteObject(DriveBase.All(vm).OfType<HardDiskDrive>().LastOrDefault());
    }

    /// <summary>Add the SCSI controller if the VM lacks it, and remove it again if the disk is refused.</summary>
    void WithController(VirtualMachine vm, Action attach)
    {
        var count = vm.Refresh().Long("scsi_controllers");
        if (Place is not (PowerShell.ControllerType.SCSI, < 4 and int number, _) || number < count)
        {
            attach();
            return;
        }
        void SetControllers(long wanted) => vm.Change(more: new Dictionary<string, object> { ["scsi_controllers"] = wanted });
        var mark = Changes.Mark;
        SetControllers(number + 1);
        try { attach(); }
        catch (HvlabException error) when (error.ExitCode != HvlabException.ExitInconclusive)
        {
            Changes.Undo(mark, () => SetControllers(count));
            throw;
        }
        WarnOfGap($"VM {vm.Name} had no SCSI controller {number}, so hvlab added it. Windows needs Add-VMScsiController first.", GapKind.NotOnWindows);
    }
}

public abstract class SetVMHardDiskDriveBody : HardDiskSettingsCmdlet
{
    public HardDiskDrive[] VMHardDiskDrive { get; set; }
    public ControllerType? ToControllerType { get; set; }
    public int? ToControllerNumber { get; set; }
    public int? ToControllerLocation { get; set; }
    public bool? SupportPersistentReservations { get; set; }

    protected override HardDiskDrive[] Drives => VMHardDiskDrive;

    protected override void Process(HardDiskDrive drive)
    {
        if (!ShouldChange(drive)) return;
        Send(drive.Owner, (ToControllerType, ToControllerNumber, ToControllerLocation), drive.Path, body => drive.Change(body));
        PassThrough(drive);
    }
}

public abstract class RemoveVMHardDiskDriveBody : HardDiskDriveCmdlet
{
    public HardDiskDrive[] VMHardDiskDrive { get; set; }

    protected override HardDiskDrive[] Drives => VMHardDiskDrive;

    protected override void Process()
    {
        RequirePlace("-ControllerType, -ControllerNumber, -ControllerLocation");
        base.Process();
    }

    protected override void Process(HardDiskDrive drive) => Remove(drive);
}

public abstract class DvdDriveCmdlet : DriveCmdlet<DvdDrive>
{
    public int? ControllerNumber { get; set; }
    public int? ControllerLocation { get; set; }
}

public abstract class GetVMDvdDriveBody : DvdDriveCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(Selected(vm), enumerateCollection: true);
}

/// <summary>The parameters that Add- and Set-VMDvdDrive share.</summary>
public abstract class DvdSettingsCmdlet : DvdDriveCmdlet
{
    public string Path { get; set; }
    public SwitchParameter AllowUnverifiedPaths { get; set; }

    protected object Body(VirtualMachine vm, int? number, int? location)
    {
        var path = MyInvocation.BoundParameters.ContainsKey("Path") ? Paths.OnDriveC(vm.ComputerName, IsoPath(Path ?? "")) : null;
        return new { path, controller_type = Place.Type?.ToString(), controller_number = number, controller_location = location, unverified = AllowUnverifiedPaths.IsPresent };
    }

    /// <summary>A file on the session's drive C: is named as on Windows, so that each node looks on its own drive.</summary>
    string IsoPath(string path)
    {
        if (path == "" || System.Text.RegularExpressions.Regex.IsMatch(path, @"^([A-Za-z]:|\\\\)")) return path;
        return Hvlab.Windows.SystemDrive.ToWindows(SessionState.Path.GetUnresolvedProviderPathFromPSPath(path));
    }

    protected void PassLast(VirtualMachine vm, JsonNode row) => PassThrough(new DvdDrive(vm, row.Rows("drives").Last()));
}

public abstract class AddVMDvdDriveBody : DvdSettingsCmdlet
{
    protected override void Process(VirtualMachine vm)
    {
        if (ShouldChange(vm)) PassLast(vm, vm.Api.Post($"/vms/{vm.CurrentName}/dvd-drives", Body(vm, Place.Number, Place.Location)));
    }
}

public abstract class SetVMDvdDriveBody : DvdSettingsCmdlet
{
    public DvdDrive[] VMDvdDrive { get; set; }
    public int? ToControllerNumber { get; set; }
    public int? ToControllerLocation { get; set; }

    protected override DvdDrive[] Drives => VMDvdDrive;

    protected override void Process(VirtualMachine vm)
    {
        if (vm.DVDDrives.Length > 0) base.Process(vm);
        else if (!string.IsNullOrEmpty(Path) && ShouldChange(vm))
            PassLast(vm, vm.Api.Patch($"/vms/{vm.CurrentName}/drives/dvd", Body(vm, ToControllerNumber ?? Place.Number, ToControllerLocation ?? Place.Location)));
    }

    protected override void Process(DvdDrive drive)
    {
        if (!ShouldChange(drive)) return;
        drive.Change(Body(drive.Owner, ToControllerNumber ?? drive.ControllerNumber, ToControllerLocation));
        PassThrough(drive);
    }
}

public abstract class RemoveVMDvdDriveBody : DvdDriveCmdlet
{
    public DvdDrive[] VMDvdDrive { get; set; }

    protected override DvdDrive[] Drives => VMDvdDrive;

    protected override void Process()
    {
        RequirePlace("-ControllerNumber, -ControllerLocation");
        base.Process();
    }

    protected override void Process(DvdDrive drive) => Remove(drive);
}
