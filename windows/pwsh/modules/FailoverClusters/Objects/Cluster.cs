using System.Runtime.CompilerServices;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A failover cluster and its common properties.</summary>
public sealed partial class Cluster : ClusterObject
{
    const string SystemDrive = @"C:\";

    internal Cluster(Connection connection) : base(connection, "") { }

    public override string Name
    {
        get => Unmodelled.Guard(() => Connection.Identity).Str("name");
        set
        {
            Set(value);
            Connection.FollowRename(value);
        }
    }

    public override string Id => Unmodelled.Guard(() => Connection.Identity).Str("guid");

    public string Description { get => Row.Str(nameof(Description)); set => Set(value ?? ""); }

    /// <summary>A ClusterSharedVolumesSetting. Also takes "Enabled/NoticeRead", as 2008 R2 does.</summary>
    public object EnableSharedVolumes
    {
        get => Enum.Parse<ClusterSharedVolumesSetting>(Row.Str(nameof(EnableSharedVolumes)));
        set
        {
            var word = $"{value}".Replace("/NoticeRead", "", StringComparison.OrdinalIgnoreCase);
            Set(Enum.TryParse(word, true, out ClusterSharedVolumesSetting known) ? $"{known}" : word);
        }
    }

    public string SharedVolumesRoot
    {
        get => SystemDrive + Row.Str(nameof(SharedVolumesRoot));
        set => Set(value.StartsWith(SystemDrive, true, null) ? value[SystemDrive.Length..] : value);
    }

    public uint AddEvictDelay { get => Number(); set => Set(value); }
    public uint ClusterGroupWaitDelay { get => Number(); set => Set(value); }
    public uint ClusterLogLevel { get => Number(); set => Set(value); }
    public uint ClusterLogSize { get => Number(); set => Set(value); }
    public uint CrossSubnetDelay { get => Number(); set => Set(value); }
    public uint CrossSubnetThreshold { get => Number(); set => Set(value); }
    public uint QuorumArbitrationTimeMax { get => Number(); set => Set(value); }

    internal ClusterResiliencyLevel OwnResiliencyLevel
    {
        get => (ClusterResiliencyLevel)Number(nameof(ResiliencyLevel));
        set => Set((uint)value, nameof(ResiliencyLevel));
    }

    public uint SameSubnetDelay { get => Number(); set => Set(value); }
    public uint SameSubnetThreshold { get => Number(); set => Set(value); }
    public uint ShutdownTimeoutInMinutes { get => Number(); set => Set(value); }
    public uint BackupInProgress => Number();
    public uint FixQuorum => Number();
    public uint PreventQuorum => Number();
    internal uint OwnClusterFunctionalLevel => Unmodelled.Guard(() => Hvlab.Windows.Release.Of(Connection.Api.Get($"/cluster"))).FunctionalLevel;

    internal uint OwnMaximumParallelMigrations
    {
        get => OwnMigrationsPerNode;
        set => OwnMigrationsPerNode = value;
    }

    internal uint OwnWitnessDynamicWeight =>
        (uint)(Unmodelled.Guard(() => Connection.Quorum.Read(""))["witness"]?.Long("votes") ?? 0);

    internal string OwnMigrationCompression
    {
        get => Row.Str(nameof(MigrationCompression));
        set => Set(value, nameof(MigrationCompression));
    }

    internal int OwnMigrationCompressionLevel
    {
        get => (int)Row.Long(nameof(MigrationCompressionLevel));
        set => Set(value, nameof(MigrationCompressionLevel));
    }

    internal uint OwnMigrationsPerNode { get => Number(nameof(MigrationsPerNode)); set => Set(value, nameof(MigrationsPerNode)); }

    public string Domain => Node.Domain;

    internal override JsonNode CurrentRow => Connection.Properties.Read("");

    /// <summary>Sets properties atomically, and warns about those that have no effect.</summary>
    internal void Change(Dictionary<string, object> values, Action<string> warn)
    {
        foreach (var row in Connection.Api.Patch($"/cluster/properties?all=true", values).AsArray())
        {
            var name = row.Str("name");
            if (name == nameof(Description) || !values.Keys.Any(key => Names.Same(key, name)))
                continue;
            if (!row.Bool("in_effect"))
                warn($"Cluster.{name} is stored, but has no effect under this cluster's personality ({row.Str("meaning")}).");
        }
    }

    private protected override void KeepReleasedJson(Dictionary<string, object> fields)
    {
        fields[nameof(SharedVolumesRoot)] = Row.Str(nameof(SharedVolumesRoot));
        if (fields.Remove(nameof(LowerQuorumPriorityNodeId), out var node)) fields["LowerQuorumPriorityNodeID"] = node;
    }

    uint Number([CallerMemberName] string name = null) => (uint)Row.Long(name);

    void Set(object value, [CallerMemberName] string name = null) =>
        Change(new() { [name] = value }, Unmodelled.Warn);
}
