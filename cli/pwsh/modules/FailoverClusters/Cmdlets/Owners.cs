namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet about the preferred owners of a group or the possible owners of a resource.</summary>
public abstract class OwnerCmdlet : ScopedCmdlet
{
    [Parameter(HelpMessage = "The group, for its preferred owners."), ValidateNotNullOrEmpty]
    public string Group { get; set; }

    [Parameter(HelpMessage = "The resource, for its possible owners."), Alias("Res"), ValidateNotNullOrEmpty]
    public string Resource { get; set; }

    private protected List<ClusterObject> Subjects()
    {
        if (Input is ClusterGroup or ClusterResource or ClusterSharedVolume or ClusterResourceType)
            return [(ClusterObject)Input];
        if (Input is not (null or PowerShell.Cluster))
            throw WrongInput("a group or a resource");
        var subjects = new List<ClusterObject>();
        if (Group is not null)
            subjects.Add(new ClusterGroup(Connection, Connection.Groups.Fetch(Group).Str("name")));
        if (Resource is not null)
            subjects.Add(new ClusterResource(Connection, Connection.Resources.Fetch(Resource).Str("name")));
        return subjects;
    }
}

[Cmdlet("Get", "ClusterOwnerNode"), OutputType(typeof(ClusterOwnerNodeList))]
[Help(
    "Gets the preferred owners of a group, or the possible owners of a resource.",
    Examples = ["(Get-ClusterOwnerNode -Group sql01).OwnerNodes.Name"])]
public sealed class GetClusterOwnerNodeCommand : OwnerCmdlet
{
    [Parameter(HelpMessage = "The resource type."), Alias("ResType"), ValidateNotNullOrEmpty]
    public string ResourceType { get; set; }

    private protected override void Run()
    {
        var subjects = Subjects();
        if (ResourceType is not null)
            subjects.Add(ClusterResourceType.Find(Connection, ResourceType));
        if (subjects.Count == 0)
            throw ClusterCmdletException.Usage("Specify -Group, -Resource or -ResourceType.");
        Each(subjects, subject => WriteObject(new ClusterOwnerNodeList(subject, subject switch
        {
            ClusterGroup => subject.CurrentRow.Strings("preferred_owners"),
            ClusterResourceType => Connection.Nodes.FetchAll().Select(Connection.Nodes.KeyOf),
            _ => Connection.Resources.Read(subject.Key).Strings("possible_owners"),
        })));
    }
}

[Cmdlet("Set", "ClusterOwnerNode", SupportsShouldProcess = true)]
[Help(
    "Sets the preferred owners of a group, or the possible owners of a resource.",
    Examples = ["Set-ClusterOwnerNode -Group sql01 -Owners node1,node2"])]
public sealed class SetClusterOwnerNodeCommand : OwnerCmdlet
{
    [Parameter(
        Position = 0,
        Mandatory = true,
        ValueFromRemainingArguments = true,
        HelpMessage = "The nodes, the most preferred first. An empty list removes the restriction.")]
    [AllowEmptyCollection, AllowEmptyString]
    public string[] Owners { get; set; }

    private protected override void Run()
    {
        var subjects = Subjects();
        if (subjects.Count == 0)
            throw ClusterCmdletException.Usage("Specify -Group or -Resource.");
        Each(subjects, subject =>
        {
            if (subject is ClusterResourceType)
                throw WrongInput("a group or a resource");
            if (!ShouldProcess(subject.Name, $"Set the owners to {{{string.Join(", ", Owners)}}}"))
                return;
            if (subject is ClusterGroup group)
                group.PreferredOwners = Owners;
            else
                new ClusterResource(Connection, subject.Key).PossibleOwners = Owners;
        });
    }
}
