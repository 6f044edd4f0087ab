namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterResourceBody : ScopedCmdlet
{
    public string[] Name { get; set; }
    public Guid VMId { get; set; }

    private protected override void Run()
    {
        if (Input is ClusterNode owner)
            Differences.CheckResourcesOf(owner);
        var resources = Connection.Resources;
        var contained = GroupOfVm(VMId) is { } vm
            ? vm.Rows("resources").Where(row => row.Str("type") == ClusterResourceType.VirtualMachine)
            : Input switch
            {
                ClusterGroup group => group.CurrentRow.Rows("resources"),
                ClusterNode node => resources.FetchAll().Where(node.Owns),
                ClusterResourceType type => resources.FetchAll().Where(row => row.Str("type") == type.Key),
                _ => null,
            };
        if (contained is null)
            WriteMatching(resources, Targets<ClusterResource>(Name ?? [Names.All], "resource"), Create);
        else
            WriteContained(resources, [.. contained.Select(resources.Store)], Name, Create);
    }

    static ClusterResource Create(Connection connection, string name) => new(connection, name);
}

public abstract class GetClusterResourceTypeBody : ScopedCmdlet
{
    public string[] Name { get; set; }

    private protected override void Run()
    {
        Connection.Identity = Connection.Quorate.Get($"/cluster");
        Each(Targets<ClusterResourceType>(Name ?? [Names.All], "resource type"), pattern =>
        {
            var names = HasWildcard(pattern) ? Like([.. ClusterResourceType.All(Connection)], name => name, pattern) : [pattern];
            names.ForEach(name => WriteObject(ClusterResourceType.Find(Connection, name)));
        });
    }
}

/// <summary>A cmdlet that changes the state of resources, or of the disks of shared volumes.</summary>
public abstract class ResourceCmdlet : WaitingCmdlet
{
    public string[] Name { get; set; }

    /// <summary>Posts a verb for each resource, waits for a state if one is given, and outputs it.</summary>
    private protected void Change(string what, string verb, string state) => Each(
        Input is ClusterSharedVolume volume ? [volume.Key] : Targets<ClusterResource>(Name, "resource"),
        given =>
        {
            var before = Connection.Resources.Fetch(given);
            var name = before.Str("name");
            if (!ShouldProcess(name, what))
                return;
            void Request() => WhenVolumesAreOnline(() => Api.Post($"/resources/{name}/{verb}"));
            if (state is null)
                Request();
            else
            {
                WatchingMemory(DependentVms(before), () =>
                {
                    Request();
                    Await(Connection.Resources, name, $"{what}: {name}", row => IsIn(row, state));
                });
            }
            WriteObject(string.IsNullOrEmpty(before.Str("group"))
                ? new ClusterSharedVolume(Connection, name)
                : new ClusterResource(Connection, name));
        });

    /// <summary>Selects the VM of the resource's group. A resource without a group is a shared volume.</summary>
    Func<JsonNode, bool> DependentVms(JsonNode resource)
    {
        if (resource.Str("group") is { Length: > 0 } group)
            return MemoryWatch.OfVm(group);
        return MemoryWatch.OfVms(Connection.Volumes.Fetch(resource.Str("name")).Strings("vms"));
    }
}

public abstract class StartClusterResourceBody : ResourceCmdlet
{
    public SwitchParameter IgnoreLocked { get; set; }

    private protected override void Run() => Change("Bring the resource online", "start", "Online");
}

public abstract class StopClusterResourceBody : ResourceCmdlet
{
    public SwitchParameter IgnoreLocked { get; set; }

    private protected override void Run() => Change("Take the resource offline", "stop", "Offline");
}

public abstract class TestClusterResourceFailureBody : ResourceCmdlet
{
    private protected override void Run() => Change("Simulate a failure", "fail", null);
}
