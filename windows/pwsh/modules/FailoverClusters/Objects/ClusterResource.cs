namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A part of a group: a VM, its configuration, a disk, or a core resource.</summary>
public sealed partial class ClusterResource : SettingsObject
{
    internal ClusterResource(Connection connection, string name) : base(connection, name) { }

    public override string Name
    {
        get => Key;
        set => Rename($"/resources/{Key}/rename", value);
    }

    public override string Id => Row.Str("guid");
    public Cluster Cluster => new(Connection);
    public ClusterResourceState State => ReadState<ClusterResourceState>(Hvlab.Windows.ClusterStates.OfResource);
    public ClusterGroup OwnerGroup => Row.Str("group") is { Length: > 0 } name ? new(Connection, name) : null;

    public ClusterNode OwnerNode
    {
        get
        {
            var row = Row;
            Differences.CheckResourceOwner(Connection, row);
            return ClusterNode.Named(Connection, row.Str("owner"));
        }
    }

    public ClusterResourceType ResourceType => new(Connection, Row.Str("type"));
    public bool IsCoreResource => Row.Bool("core");
    public bool IsNetworkClassResource => Row.Str("type") == ClusterResourceType.IPAddress;
    public bool IsStorageClassResource => Row.Str("type") == ClusterResourceType.PhysicalDisk;
    public bool MaintenanceMode => Row.Bool("maintenance");
    public string ResourceSpecificStatus => Row.Str("reason") is { Length: > 0 } reason ? reason : IsVirtualMachine ? DerivedProperty.Default(this, "") : "";
    public string Description { get => Text(); set => Set(value ?? ""); }
    public uint DeadlockTimeout { get => Number(); set => Set(value); }
    public uint IsAlivePollInterval { get => Number(); set => Set(value); }
    public uint LooksAlivePollInterval { get => Number(); set => Set(value); }
    public uint PendingTimeout { get => Number(); set => Set(value); }
    public uint RestartAction { get => Number(); set => Set(value); }
    public uint RestartPeriod { get => Number(); set => Set(value); }
    public uint RestartThreshold { get => Number(); set => Set(value); }
    public uint RetryPeriodOnFailure { get => Number(); set => Set(value); }

    public uint PersistentState
    {
        get => IsVirtualMachine ? OwnerGroup.PersistentState
            : State is ClusterResourceState.Offline or ClusterResourceState.OfflinePending ? 0u : 1u;
        set
        {
            if (IsVirtualMachine)
                OwnerGroup.PersistentState = value;
            else
                Ignore(value);
        }
    }

    internal ClusterGroup OwnGroup => OwnerGroup;
    internal uint OwnOfflineAction { get => Number(nameof(OfflineAction)); set => Set(value, nameof(OfflineAction)); }

    /// <summary>The size of a disk in bytes. Other resources have none.</summary>
    internal ulong? OwnSize => Row.Str("disk_id") is { Length: > 0 } disk
        ? (ulong)Unmodelled.Guard(() => Connection.Disks.Read(disk)).Long("size_bytes")
        : null;

    internal object OwnPossibleOwners { get => Texts(nameof(PossibleOwners)); set => Set(ClusterNode.PlainNames(value), nameof(PossibleOwners)); }

    internal override JsonNode CurrentRow => Connection.Resources.Read(Key);

    private protected override RowCache RenamedIn => Connection.Resources;

    bool IsVirtualMachine => Row.Str("type") == ClusterResourceType.VirtualMachine;

    internal override void Change(Dictionary<string, object> settings) =>
        Connection.Api.Patch($"/resources/{Key}", new { settings });
}
