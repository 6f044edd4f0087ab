namespace Hvlab.Windows;

// Stand for the classes of System.DirectoryServices.AccountManagement with which Ansible finds a node's SID.

public sealed class PrincipalContext
{
    public PrincipalContext(object type, params object[] others)
    {
        if (!Names.Same($"{type}", "Machine") || others.Length > 0) _ = new DirectoryService();
    }
}

/// <summary>The group Administrators, with the node's own Administrator. There are no other local groups.</summary>
public sealed class GroupPrincipal(PrincipalContext context, string name)
{
    public string Name { get; } = Names.Same(name.Split('\\')[^1], "Administrators") ? "Administrators"
        : throw new HvlabException("unknown-account", $"there is no local group '{name}': hvlab has only Administrators")
        {
            IsLabLimit = true,
        };

    public List<User> Members => [new("Administrator", new($"S-1-5-21-{string.Join('-', MachineId())}-500"))];

    static uint[] MachineId() =>
        [.. Names.StableId("machine", Node.Current).ToByteArray().Chunk(4).Take(3).Select(bytes => BitConverter.ToUInt32(bytes))];

    public sealed record User(string Name, SecurityIdentifier Sid);
}

public sealed class PrincipalSearcher(GroupPrincipal group)
{
    public GroupPrincipal FindOne() => group;
}
