namespace Microsoft.HyperV.PowerShell;

/// <summary>A checkpoint, as it was when it was listed.</summary>
public sealed partial class VMSnapshot : VirtualizationObject, ILoggedByName
{
    readonly JsonNode row, parent;

    string OwnNotes => DerivedProperty.Default(this, "", nameof(Notes)); // Windows has those that the VM had

    VMSnapshot(VirtualMachine vm, JsonNode row, JsonNode parent) => (Owner, this.row, this.parent) = (vm, row, parent);

    /// <summary>The checkpoints of a VM, oldest first.</summary>
    internal static List<VMSnapshot> Of(VirtualMachine vm) => Of(vm, vm.Api.RequiringQuorum.Get($"/vms/{vm.CurrentName}/checkpoints"));

    internal static List<VMSnapshot> Of(VirtualMachine vm, JsonNode tree)
    {
        var rows = tree.Rows("checkpoints").ToList();
        return rows.ConvertAll(row => new VMSnapshot(vm, row, rows.Find(other => other.Str("id") == row.Str("parent"))));
    }

    internal VirtualMachine Owner { get; }

    public string Name => row.Str("name");
    public Guid Id => Guid.Parse(row.Str("id"));
    public Guid VMId => Owner.Id;
    public string VMName => Owner.Name;
    public override string ComputerName => Owner.ComputerName;
    public override bool IsDeleted => Owner.IsDeleted || !Unmodelled.Guard(() => Of(Owner)).Contains(this);
    public DateTime CreationTime => EarlierNights.LocalTime(row.Double("created_at"));
    public VMState State => row.Bool("has_memory") ? VMState.Saved : VMState.Off;
    public long MemoryStartup => row.Long("memory_bytes");
    public long ProcessorCount => row.Long("processor_count");
    internal int OwnGeneration => Owner.OwnGeneration;
    public bool IsClustered => Owner.IsClustered;
    public string Path => Owner.Path;
    public Guid? ParentSnapshotId => parent == null ? null : Guid.Parse(parent.Str("id"));
    public string ParentSnapshotName => parent.Str("name");
    public Guid? ParentCheckpointId => ParentSnapshotId;
    public string ParentCheckpointName => ParentSnapshotName;

    public SnapshotType CheckpointType => SnapshotType;

    string ILoggedByName.LoggedName() => Name;

    public override string ToString() => $"VMSnapshot (Name = '{Name}') [Id = '{Id}']";
    public override bool Equals(object other) => other is VMSnapshot snapshot && snapshot.Id == Id;
    public override int GetHashCode() => Id.GetHashCode();
}
