namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet about the preferred owners of a group or the possible owners of a resource.</summary>
public abstract class OwnerCmdlet : ScopedCmdlet
{
    public string Group { get; set; }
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

public abstract class GetClusterOwnerNodeBody : OwnerCmdlet
{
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

public abstract class SetClusterOwnerNodeBody : OwnerCmdlet
{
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
                group.OwnPreferredOwners = Owners;
            else
                new ClusterResource(Connection, subject.Key).OwnPossibleOwners = Owners;
        });
    }
}
