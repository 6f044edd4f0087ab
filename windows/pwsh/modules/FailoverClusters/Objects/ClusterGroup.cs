using System.Collections.Specialized;
namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A clustered role: a VM with its resources, or one of the two core groups.</summary>
public sealed partial class ClusterGroup : SettingsObject
{
    static readonly TimeSpan MoveResultLifetime = TimeSpan.FromSeconds(0.2);

    string movedTo;
    long? movedToReadAt;

    internal ClusterGroup(Connection connection, string name) : base(connection, name) { }

    public override string Name
    {
        get => Key;
        set => RefuseRename(value, "a group has the name of its VM, so use Rename-VM");
    }

    public override string Id => Row.Str("guid");
    public Cluster Cluster => new(Connection);
    public ClusterGroupState State => ReadState<ClusterGroupState>(Hvlab.Windows.ClusterStates.OfGroup);

    public ClusterNode OwnerNode
    {
        get
        {
            if (MoveResult() is { } target)
                return ClusterNode.Named(Connection, target);
            var row = Row;
            Differences.CheckGroupOwner(Connection, row);
            return ClusterNode.Named(Connection, row.Str("owner"));
        }
    }

    public GroupType GroupType => Enum.Parse<GroupType>(Row.Str("type"));
    public bool IsCoreGroup => Row.Bool("core");
    public string Description { get => Text(); set => Set(value ?? ""); }
    public uint AutoFailbackType { get => Number(); set => Set(value); }
    public uint FailbackWindowEnd { get => Number(); set => Set(value); }
    public uint FailbackWindowStart { get => Number(); set => Set(value); }
    public uint FailoverPeriod { get => Number(); set => Set(value); }
    public uint FailoverThreshold { get => Number(); set => Set(value); }
    public uint PersistentState { get => Number(); set => Set(value); }
    public uint Priority { get => Number(); set => Set(value); }

    internal uint OwnResiliencyPeriod
    {
        get => Number(nameof(ResiliencyPeriod));
        set
        {
            if (Connection.Api.Supports("compute_resiliency"))
                Set(value, nameof(ResiliencyPeriod));
            else
                Ignore(value, nameof(ResiliencyPeriod));
        }
    }

    /// <summary>A copy that scripts can Add to and assign back. Takes one name or any collection.</summary>
    public object AntiAffinityClassNames
    {
        get
        {
            var names = new StringCollection();
            names.AddRange(Texts());
            return names;
        }
        set => Set(ToStrings(value));
    }

    internal ClusterApplicationStatusInformation OwnStatusInformation =>
        Row.Flags<ClusterApplicationStatusInformation>("status_information");

    internal string OwnStatusReason => Row.Str("reason") ?? "";

    internal object OwnPreferredOwners { get => Texts(nameof(PreferredOwners)); set => Set(ClusterNode.PlainNames(value), nameof(PreferredOwners)); }

    internal override JsonNode CurrentRow => Connection.Groups.Read(Key);

    /// <summary>Returns the output of a completed move, given the group's row after it.</summary>
    internal static ClusterGroup AfterMove(Connection connection, JsonNode row) =>
        new(connection, row.Str("name")) { movedTo = row.Str("owner") };

    internal override void Change(Dictionary<string, object> settings) =>
        Connection.Api.Patch($"/groups/{Key}", new { settings });

    private protected override void KeepReleasedJson(Dictionary<string, object> fields) =>
        fields[nameof(StatusInformation)] = OwnStatusReason;

    /// <summary>
    /// The output of a move says where that move took the group, however late a script looks at it.
    /// A script that looks again is polling, and gets the current owner.
    /// </summary>
    string MoveResult()
    {
        movedToReadAt ??= ScriptStopwatch.GetTimestamp();
        return ScriptStopwatch.GetElapsedTime(movedToReadAt.Value) < MoveResultLifetime ? movedTo : null;
    }
}
