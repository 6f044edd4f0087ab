using Newtonsoft.Json;

namespace Microsoft.HyperV.PowerShell;

/// <summary>A VM. As on Windows, its properties follow the VM as it changes.</summary>
public sealed partial class VirtualMachine : VirtualizationObject, ILoggedByName
{
    Inventory inventory;
    string id;
    JsonNode lastRow;

    internal VirtualMachine(Inventory inventory, JsonNode row) => (this.inventory, id, lastRow) = (inventory, row.Str("guid"), row);

    /// <summary>Make a planned VM follow its changed plan, or the VM that was imported from it.</summary>
    internal void Become(VirtualMachine other) => (inventory, id, lastRow) = (other.inventory, other.id, other.lastRow);

    internal Api Api => inventory.Api;
    internal JsonNode Row => lastRow = Unmodelled.Guard(() => inventory.Find(id)) ?? lastRow;

    /// <summary>The row as it is now, for a change or while waiting for one.</summary>
    internal JsonNode Refresh()
    {
        try
        {
            var row = Api.RequiringQuorum.Get($"/vms/{lastRow.Str("name")}");
            if (row.Str("guid") == id) return lastRow = inventory.Update(row).lastRow;
        }
        catch (HvlabException error) when (error.Code == "unknown-vm") { } // it may have been renamed
        return lastRow = inventory.Find(id, mustBeFresh: true)
            ?? throw new HvlabException("unknown-vm", $"VM '{lastRow.Str("name")}' has been deleted", ErrorCategory.ObjectNotFound, this);
    }

    /// <summary>The name to use in a request. After a rename or deletion, the last known one may be another VM's.</summary>
    internal string CurrentName => Refresh().Str("name");

    /// <summary>Change the settings that are not null. <paramref name="more"/> has settings by their names in the API.</summary>
    internal void Change(long? memory = null, long? processors = null, bool? compatible = null, string switchName = null, string notes = null,
        System.Collections.IDictionary more = null)
    {
        if ((memory, processors, compatible, switchName, notes, more) is (null, null, null, null, null, null)) return;
        var row = Refresh();
        if (compatible == row.Bool("compatible")) compatible = null;
        // The name of the switch is repeated so that the request is never empty.
        var given = new Dictionary<string, object>
        {
            ["memory"] = memory, ["processor_count"] = processors, ["compatible"] = compatible,
            ["switch"] = switchName ?? row.Str("switch"), ["notes"] = notes,
        };
        var body = new JsonObject();
        foreach (var (name, value) in given) if (value != null) body[name] = ToJson(value);
        foreach (var name in more?.Keys ?? Array.Empty<object>()) body[name.ToString().ToLowerInvariant()] = ToJson(more[name]);
        // A minimum that was never set follows the startup memory. On Windows it stays.
        var isDynamic = (body["dynamic_memory"] ?? row["dynamic_memory"])?.ToJsonString() == "true";
        if (isDynamic && memory > row.Long("memory_bytes") && row.Long("memory_minimum") == 0) body["memory_minimum"] ??= MemoryMinimum;
        Commands.WindowsRefusals.CheckChange(this, body);
        if (Hvlab.Windows.FileNameComparer.Same(body.Str("checkpoint_path")?.TrimEnd('\\'), Path.TrimEnd('\\'))) body["checkpoint_path"] = "";
        Api.Patch($"/vms/{row.Str("name")}", body);
        Differences.CheckChange(row, body);
    }

    static JsonNode ToJson(object value) => value switch
    {
        PSObject { BaseObject: bool or int or long or uint or ulong } wrapped => ToJson(wrapped.BaseObject),
        bool flag => JsonValue.Create(flag),
        int or long or uint or ulong => JsonValue.Create(Convert.ToDecimal(value)),
        _ => JsonValue.Create(value?.ToString() ?? ""),
    };

    bool HoldsMemory => State is not (VMState.Off or VMState.Saved);

    public string Name => Row.Str("name");
    public string VMName => Name;
    public Guid Id => Guid.Parse(id);
    public Guid VMId => Id;
    public override string ComputerName => Row.Str("node");
    public override bool IsDeleted => Unmodelled.Guard(() => inventory.Find(id)) == null;

    public VMState State
    {
        get
        {
            var row = Row;
            Differences.CheckState(Api, row);
            return StateOf(row);
        }
    }

    public bool IsClustered => Row.Bool("clustered");
    public string Notes => Row.Str("notes");
    public long ProcessorCount => Row.Long("processor_count");
    public long MemoryStartup => Row.Long("memory_bytes");
    public long MemoryAssigned => Row.Long("memory_assigned_bytes");
    public long? MemoryDemand => DynamicMemoryEnabled && Row["memory_demand_bytes"] == null
        ? (long?)Missing("a Linux guest reports no demand") : Row.Long("memory_demand_bytes");
    public string MemoryStatus => Row.Str("memory_status");
    public bool DynamicMemoryEnabled => Row.Bool("dynamic_memory");
    public long MemoryMinimum => Row.Long("memory_minimum") is > 0 and var bytes ? bytes : Math.Min(MemoryStartup, 512L << 20);
    public long MemoryMaximum => Row.Long("memory_maximum");
    public string Path => Hvlab.Windows.DataDrives.Show(Hvlab.Windows.VMLayout.Folder(Row));
    public string ConfigurationLocation => Path;
    public string SnapshotFileLocation => Row.Str("checkpoint_path") is { Length: > 0 } path ? path : Path;
    public string CheckpointFileLocation => SnapshotFileLocation;
    public Guid? ParentSnapshotId => Guid.TryParse(Row.Str("parent_checkpoint_id"), out var parent) ? parent : null;
    public string ParentSnapshotName => Row.Str("parent_checkpoint_name");
    public Guid? ParentCheckpointId => ParentSnapshotId;
    public string ParentCheckpointName => ParentSnapshotName;
    public HardDiskDrive[] HardDrives => DriveBase.All(this).OfType<HardDiskDrive>().ToArray();
    internal VMFloppyDiskDrive Floppy => OwnGeneration == 1 ? new(this) : null;
    public DvdDrive[] DVDDrives => DriveBase.All(this).OfType<DvdDrive>().ToArray();
    internal int OwnGeneration => (int)Row.Long("generation");
    internal VirtualMachineSubType OwnVirtualMachineSubType => (VirtualMachineSubType)OwnGeneration;
    public VMComPort ComPort1 => new(this, 1);
    public VMComPort ComPort2 => new(this, 2);
    internal VMGroup[] OwnGroups => [.. VMGroup.All(ComputerName).Where(group => group.Has(this))];
    public List<VMNetworkAdapter> NetworkAdapters => Row.Rows("adapters").Select(row => new VMNetworkAdapter(this, row)).ToList();

    public StartAction AutomaticStartAction => Enum.TryParse(Row.Str("start_action"), out StartAction action) ? action
        : IsClustered ? StartAction.Nothing : StartAction.StartIfRunning;
    internal StopAction StopActionOnWindows => Enum.TryParse(Row.Str("stop_action"), out StopAction action) ? action : StopAction.Save;
    public StopAction AutomaticStopAction => Row.Str("stop_action") != "Default" || Row.Bool("shared_storage") || Personality.IsStrict
        ? StopActionOnWindows
        : StopAction.TurnOff;
    public int AutomaticStartDelay => (int)Row.Long("start_delay_s");
    public string SmartPagingFilePath => Row.Str("smart_paging_path") is { Length: > 0 } path ? path : Path;

    internal static VMState StateOf(JsonNode row) => Enum.TryParse(row.Str("power_state"), out VMState state) ? state : VMState.Other;

    public TimeSpan? Uptime => (TimeSpan?)(KnownUptime ?? Missing("an earlier version started this VM"));

    public DateTime? CreationTime => (DateTime?)(KnownCreationTime ?? Missing("an earlier version created this VM"));

    public int? CPUUsage => (int?)(KnownCPUUsage ?? Missing("give a Linux guest a processor_demand"));

    // The default table and WMI show these, which are empty where the properties above would warn.
    [Hidden, JsonIgnore]
    public object KnownCreationTime => Row["created_at"] == null ? null : EarlierNights.LocalTime(Row.Double("created_at"));

    [Hidden, JsonIgnore]
    public object KnownCPUUsage => (double?)Row["busy_processors"] is { } busy ? (int)Math.Round(Hvlab.Windows.NodeLoad.PercentOfNode(ComputerName, busy)) : null;

    [Hidden, JsonIgnore]
    public object KnownUptime => !HoldsMemory ? TimeSpan.Zero
        : Row["uptime_s"] == null ? null : TimeSpan.FromMilliseconds(Math.Round(Row.Double("uptime_s") * 1000));

    public VMHeartbeatStatus? Heartbeat => Row.Str("heartbeat") switch
    {
        null => null,
        "Ok" => VMHeartbeatStatus.OkApplicationsUnknown,
        var other => Enum.Parse<VMHeartbeatStatus>(other),
    };

    public VMIntegrationComponent[] VMIntegrationService => VMIntegrationComponent.Find(this, Names.All);
    public string IntegrationServicesState => Row.Str("guest_contact") is null or "NoContact" ? "" : "Up to date";

    (VMOperationalStatus Primary, VMOperationalStatus? Secondary, string Text) Condition => Row switch
    {
        var row when StateOf(row) == VMState.Other =>
            (VMOperationalStatus.Degraded, VMOperationalStatus.CommunicationFailed, $"Node {row.Str("node")} does not answer"),
        // Without a hold, the guest waits for the pages of a post-copy.
        var row when StateOf(row) == VMState.PausedCritical && row["pause_reasons"]?.AsArray().Count == 0 =>
            (VMOperationalStatus.Degraded, VMOperationalStatus.MigratingVirtualMachine, row.Str("reason")),
        var row when StateOf(row) == VMState.PausedCritical =>
            (VMOperationalStatus.Degraded, VMOperationalStatus.CriticalIoError, "Disk(s) encountered critical IO errors"),
        var row when row.Str("state") == "Failed" => (VMOperationalStatus.Degraded, null, row.Str("reason")),
        var row when row.Str("reason") != "" => (VMOperationalStatus.InService, VMOperationalStatus.WaitingToStart, row.Str("reason")),
        var row when row["attempt"] != null => (VMOperationalStatus.InService, VMOperationalStatus.MigratingVirtualMachine, "Migrating Virtual Machine"),
        var row when row["storage_move"] is { } move && move.Str("state") != "Closed" =>
            (VMOperationalStatus.InService, VMOperationalStatus.StorageMigrationPhaseOne, "Moving Storage"),
        var row when row["transfer"] is { } transfer && transfer["outcome"] == null => transfer.Str("kind") == "export"
            ? (VMOperationalStatus.InService, VMOperationalStatus.ExportingVirtualMachine, "Exporting")
            : (VMOperationalStatus.InService, null, "Importing"),
        var row when row.Str("checkpoint_job") is { } job => job switch
        {
            "create" => (VMOperationalStatus.InService, VMOperationalStatus.CreatingSnapshot, "Creating Checkpoint"),
            "apply" => (VMOperationalStatus.InService, VMOperationalStatus.ApplyingSnapshot, "Applying Checkpoint"),
            "delete" or "merge" => (VMOperationalStatus.InService, VMOperationalStatus.MergingDisks, "Merging Disks"),
            _ => (VMOperationalStatus.InService, null, job == "export" ? "Exporting" : "Modifying Checkpoint"),
        },
        _ => (VMOperationalStatus.Ok, null, "Operating normally"),
    };

    public string Status => Condition.Text;
    public VMOperationalStatus? PrimaryOperationalStatus => Condition.Primary;
    public VMOperationalStatus? SecondaryOperationalStatus => Condition.Secondary;
    public VMOperationalStatus[] OperationalStatus => Condition is (var first, { } second, _) ? [first, second] : [Condition.Primary];
    public string PrimaryStatusDescription => Condition.Primary == VMOperationalStatus.InService ? "In service" : Status;
    public string SecondaryStatusDescription => Condition.Secondary == null ? null : Status;
    public string[] StatusDescriptions => new[] { PrimaryStatusDescription, Status }.Distinct().ToArray();

    public string Version => Row.Str("version");

    string ILoggedByName.LoggedName() => lastRow.Str("name");

    public override string ToString() => $"VirtualMachine (Name = '{Name}') [Id = '{Id}']";
    public override bool Equals(object other) => other is VirtualMachine vm && vm.id == id;
    public override int GetHashCode() => id.GetHashCode();
}
