namespace Hvlab.Windows;

// Many scripts begin by checking that they run as an administrator, with classes that throw on
// Linux. In a session their names mean these, whose user administers the emulated node.

public sealed class WindowsIdentity : IDisposable
{
    public static WindowsIdentity GetCurrent() => new();

    public string Name => @"HVLAB\Administrator";
    public bool IsAuthenticated => true;
    public bool IsSystem => false;
    public SecurityIdentifier User => new(IdentityReference.AdministratorSid);
    public SecurityIdentifier Owner => new(IdentityReference.AdministratorsSid);
    public SecurityIdentifier[] Groups => [new("S-1-1-0"), Owner, new("S-1-5-32-545"), new("S-1-5-11")];

    public void Dispose() { }
}

public sealed class WindowsPrincipal(WindowsIdentity identity)
{
    public WindowsIdentity Identity => identity;

    /// <summary>The role is a WindowsBuiltInRole, its number or name, a group's name, or a SID.</summary>
    public bool IsInRole(object role) => identity.Groups.Select(group => (Sid: group.Value, Name: group.Translate(typeof(NTAccount)).Value))
        .SelectMany(group => new[] { group.Sid, group.Sid.Replace("S-1-5-32-", ""), group.Name, group.Name.Split('\\')[^1] })
        .Any(name => Names.Same(name, $"{role}") || Names.Same(name, $"{role}s"));
}

public abstract class IdentityReference(string value)
{
    internal const string AdministratorSid = "S-1-5-21-1-1-1-500", AdministratorsSid = "S-1-5-32-544";

    static readonly (string Sid, string Account)[] Accounts =
    [
        (AdministratorSid, @"HVLAB\Administrator"), (AdministratorsSid, @"BUILTIN\Administrators"), ("S-1-5-32-545", @"BUILTIN\Users"),
        ("S-1-5-32-578", @"BUILTIN\Hyper-V Administrators"), ("S-1-1-0", "Everyone"), ("S-1-5-11", @"NT AUTHORITY\Authenticated Users"),
        ("S-1-5-18", @"NT AUTHORITY\SYSTEM"), ("S-1-5-19", @"NT AUTHORITY\LOCAL SERVICE"), ("S-1-5-20", @"NT AUTHORITY\NETWORK SERVICE"),
    ];

    public string Value => value;

    public IdentityReference Translate(Type type)
    {
        if (type == GetType()) return this;
        var (sid, account) = Array.Find(Accounts, one => new[] { one.Sid, one.Account, one.Account.Split('\\')[^1] }.Any(name => Names.Same(name, value)));
        if (sid == null)
            throw new HvlabException("unknown-account", $"there is no account '{value}': hvlab has only Administrator and the built-in ones")
            {
                IsLabLimit = true,
            };
        return type == typeof(NTAccount) ? new NTAccount(account) : new SecurityIdentifier(sid);
    }

    public override string ToString() => value;
    public override bool Equals(object other) => other?.GetType() == GetType() && Names.Same(other.ToString(), value);
    public override int GetHashCode() => value.ToUpperInvariant().GetHashCode();
}

public sealed class SecurityIdentifier(string sid)
    : IdentityReference(sid.StartsWith("S-1-", StringComparison.OrdinalIgnoreCase) ? sid : throw new ArgumentException($"invalid SID '{sid}'"))
{
    public SecurityIdentifier AccountDomainSid => Value.StartsWith("S-1-5-21-") ? new(string.Join('-', Value.Split('-').Take(7))) : null;
}

public sealed class NTAccount(string name) : IdentityReference(name)
{
    public NTAccount(string domain, string name) : this($@"{domain}\{name}") { }
}
