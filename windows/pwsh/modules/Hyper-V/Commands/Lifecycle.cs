namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMBody : ComputerCmdlet
{
    readonly Dictionary<string, Dictionary<string, VirtualMachine>> vmsByCluster = [];

    public string[] Name { get; set; } = [Names.All];
    public Guid? Id { get; set; }
    public PSObject ClusterObject { get; set; }

    protected override void Process()
    {
        if (ParameterSetName == "ClusterObject")
            ForEach(LanguagePrimitives.ConvertTo<PSObject[]>(ClusterObject), one => WriteObject(Computer.RequireRegistered(Of(one))));
        else if (Id == null) ForEachVM(null, Name, WriteObject);
        else ForEachComputer(computer => WriteObject(computer.VMs().Find(vm => vm.Id == Id)
            ?? throw new HvlabException("unknown-vm", $"there is no VM with the Id {Id} on {computer.Name}", ErrorCategory.ObjectNotFound, Id)));
    }

    VirtualMachine Of(PSObject clusterObject)
    {
        var group = clusterObject.Properties["OwnerGroup"]?.Value is { } owner ? PSObject.AsPSObject(owner) : clusterObject;
        if (group.Properties["GroupType"]?.Value.ToString() != "VirtualMachine")
            throw new HvlabException("not-a-vm", $"'{clusterObject}' is not the group or a resource of a VM", ErrorCategory.InvalidArgument, clusterObject);
        var cluster = group.Properties["Cluster"].Value.ToString();
        if (!vmsByCluster.TryGetValue(cluster, out var vms) || !vms.ContainsKey(group.ToString()))
            vms = vmsByCluster[cluster] = Inventory.Of(Api.For(cluster)).List().ToDictionary(vm => vm.Name);
        var vm = vms.GetValueOrDefault(group.ToString()) ?? throw HvlabException.Unknown("unknown-vm", "VM", group.ToString(), vms.Keys);
        Hvlab.Windows.SecondHop.Check(vm.ComputerName);
        return vm;
    }
}

public abstract class NewVMBody : ComputerCmdlet
{
    public string Name { get; set; } = "New Virtual Machine";
    public long MemoryStartupBytes { get; set; } = 512L << 20;
    public short Generation { get; set; } = 1;
    public string Path { get; set; }
    public string SwitchName { get; set; }
    public SwitchParameter NoVHD { get; set; }
    public string NewVHDPath { get; set; }
    public ulong NewVHDSizeBytes { get; set; }
    public string VHDPath { get; set; }
    public string Guest { get; set; }
    public string KernelPath { get; set; }
    public string InitrdPath { get; set; }
    public string KernelArguments { get; set; }
    public string DiskImagePath { get; set; }
    public SwitchParameter BootFromDisk { get; set; }
    public SwitchParameter Force { get; set; }
    public BootDevice? BootDevice { get; set; }
    public Version Version { get; set; }

    protected override void Process() => ForEachComputer(computer =>
    {
        var files = Array.ConvertAll(new[] { KernelPath, InitrdPath, DiskImagePath }, path => path == null ? null : Paths.OnMachine(SessionState, computer.Name, path));
        if (!ShouldProcess(Name, "New-VM")) return;
        Run(Name, operation =>
        {
            Generations.CheckNew(operation, computer.Cluster, Generation, BootDevice, NewVHDPath ?? VHDPath);
            return Paths.WithVhd(computer, VHDPath, _ => Create(operation, computer, files));
        }, isOutput: true);
    });

    /// <summary>-Version, which is ignored under the personalities that have only one.</summary>
    string VersionIn(Operation operation, Api api)
    {
        if (Version == null || api.Supports("vm_versions")) return Version?.ToString(2);
        var only = Hvlab.Windows.Release.Of(api.Get($"/cluster")).VmVersions[^1];
        if (Version.ToString(2) != only) operation.WarnOfGap("New-VM -Version", $"-Version has no effect before the personality 2016: the VM gets version {only}.");
        return null;
    }

    VirtualMachine Create(Operation operation, Computer computer, string[] files)
    {
        var api = computer.Cluster;
        var folder = Path ?? new VMHost(computer).VirtualMachinePath;
        var vhd = NewVHDPath != null ? Paths.OfNewVhd(computer, NewVHDPath) : VHDPath != null ? Paths.Location(computer, VHDPath) : null;
        var volume = VolumePath.Parse(api, folder)?.Volume ?? (vhd == null ? null : VolumePath.Parse(api, vhd)?.Volume)
            ?? Paths.LocalHome(computer, folder, hasDisks: (vhd ?? DiskImagePath) != null);
        var features = api.Get($"/cluster").Strings("features");
        var takesLargerDefault = features.Contains("default_memory_1_gib") && !MyInvocation.BoundParameters.ContainsKey(nameof(MemoryStartupBytes));
        var memory = takesLargerDefault ? 1L << 30 : MemoryStartupBytes;
        var hasDvdDrive = BootDevice == PowerShell.BootDevice.CD || Generation == 1 && features.Contains("default_dvd_drive");
        var isLinux = string.Equals(Guest, "Linux", StringComparison.OrdinalIgnoreCase);
        var newVM = new
        {
            name = Name, memory, node = computer.Name, start = false, ha = false, volume, local = volume == null,
            @switch = SwitchName is "" ? null : SwitchName, attach = VHDPath == null ? null : new[] { vhd },
            guest = Guest?.ToLowerInvariant(), kernel = files[0], initrd = files[1], disk_image = files[2], append = KernelArguments,
            boot = BootFromDisk ? "disk" : null, memory_in_use = isLinux ? 0 : 2L << 20,
            version = VersionIn(operation, api), generation = Generation, secure_boot = Generation == 2 && !isLinux, any_personality = true, iso = hasDvdDrive ? "" : null,
            checkpoint_type = features.Contains("default_production_checkpoints") ? "Production" : null,
        };
        var newVhd = NewVHDPath == null ? null : new { path = vhd, size = NewVHDSizeBytes, kind = "dynamic" };
        if (newVhd != null)
        {
            WindowsRefusals.CheckNewDisk(vhd, NewVHDSizeBytes);
            api.Check("POST", $"/vms", newVM);
            api.Check("POST", $"/vhds", newVhd);
        }
        var mark = Changes.Mark;
        var vm = Inventory.Of(api).Update(api.Post($"/vms", newVM));
        var hasCreatedVhd = false;
        try
        {
            if (newVhd != null)
            {
                api.Post($"/vhds", newVhd);
                hasCreatedVhd = true;
                api.Post($"/vms/{Name}/disks", new { path = vhd });
            }
            if (BootDevice is { } device) Generations.BootFrom(vm, device);
            VMFolders.Place(operation, vm, folder, hasSubfolder: Path != null);
            return vm;
        }
        catch (HvlabException error) when (error.ExitCode != HvlabException.ExitInconclusive)
        {
            // These steps cannot be checked before the VM exists. It has never run, and a disk that it was given stays.
            Changes.Undo(mark, () =>
            {
                api.Delete($"/vms/{Name}?keep_disks={vhd != null}");
                if (hasCreatedVhd) api.Delete($"/vhds?path={vhd}");
            });
            throw;
        }
    }
}

public abstract class RemoveVMBody : VMCmdlet
{
    public SwitchParameter Force { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (!Confirm(vm.Name, "Remove-VM", Force)) return;
        Run(vm.Name, operation =>
        {
            var row = vm.Refresh();
            var name = row.Str("name");
            if (VirtualMachine.StateOf(row) == VMState.Saved && row.Str("home") == "") vm.Api.Post($"/vms/{name}/discard-state");
            void Delete() => vm.Api.Delete($"/vms/{name}?keep_disks=true");
            try
            {
                Delete();
            }
            catch (HvlabException error) when (error.Code == "partly-done")
            {
                // On a slow link, the merge of the checkpoints outlasts the request.
                if (vm.Api.Get($"/vms/{name}/checkpoints")["job"] is not { } job) throw;
                Checkpoints.Follow(operation, vm, new JsonObject { ["vm"] = name, ["job"] = job.Long("job") });
                Delete();
            }
            if (row.Bool("clustered"))
                Personality.RecordDifference("Remove-VM", "hvlab also removes the VM's group, which Windows keeps.");
            return vm;
        });
    }
}

public abstract class RenameVMBody : VMCmdlet
{
    public string NewName { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (!ShouldChange(vm)) return;
        var row = vm.Api.Post($"/vms/{vm.CurrentName}/rename", new { name = NewName });
        if (row?.Bool("clustered") == true)
            Personality.RecordDifference("Rename-VM", "hvlab also renames the VM's group, which Windows does not.");
        PassThrough(vm);
    }
}
