namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterGroupBody : ScopedCmdlet
{
    public string[] Name { get; set; }
    public Guid VMId { get; set; }

    private protected override void Run()
    {
        var groups = Connection.Groups;
        if (GroupOfVm(VMId) is { } row)
            WriteObject(Create(Connection, row.Str("name")));
        else if (Input is ClusterResource { OwnerGroup: { } owner })
            WriteObject(owner);
        else if (Input is ClusterNode node)
            WriteContained(groups, groups.FetchAll().FindAll(node.Owns), Name, Create);
        else
            WriteMatching(groups, Targets<ClusterGroup>(Name ?? [Names.All], "group"), Create);
    }

    static ClusterGroup Create(Connection connection, string name) => new(connection, name);
}

/// <summary>A cmdlet that changes the state or the owner of groups.</summary>
public abstract class GroupCmdlet : WaitingCmdlet
{
    public string[] Name { get; set; }
    public SwitchParameter IgnoreLocked { get; set; }

    /// <summary>Runs an action for the row of each group that -WhatIf and -Confirm let through.</summary>
    private protected void EachGroup(string what, Action<string, JsonNode> action, Guid vmId = default) =>
        Each(TargetGroups(Name, vmId), name =>
        {
            var row = Connection.Groups.Fetch(name);
            if (ShouldProcess(row.Str("name"), what))
                action(row.Str("name"), row);
        });
}

public abstract class StartClusterGroupBody : GroupCmdlet
{
    private protected override void Run() => EachGroup("Bring the group online", (name, _) =>
    {
        WatchingMemory(MemoryWatch.OfVm(name), () =>
        {
            WhenVolumesAreOnline(() => PostUnless("vm-on", Api, $"/groups/{name}/start"));
            // An empty group, as Available Storage often is, stays Offline.
            Await(Connection.Groups, name, $"Starting {name}",
                row => IsIn(row, "Online") || !row.Rows("resources").Any());
        });
        WriteObject(new ClusterGroup(Connection, name));
    });
}

public abstract class StopClusterGroupBody : GroupCmdlet
{
    private protected override void Run() => EachGroup("Take the group offline", (name, _) =>
    {
        WatchingMemory(MemoryWatch.OfVm(name), () =>
        {
            PostUnless("vm-off", Api, $"/groups/{name}/stop");
            // The witness stays online, and with it a part of Cluster Group.
            Await(Connection.Groups, name, $"Stopping {name}",
                row => IsIn(row, "Offline") || (row.Bool("core") && row.Str("state") == "PartialOnline"));
        });
        WriteObject(new ClusterGroup(Connection, name));
    });
}
