#nullable enable
using System.Security.AccessControl;

namespace Microsoft.FailoverClusters.PowerShell;

public sealed class ClusterAccessRule
{
    internal ClusterAccessRule(string account) => IdentityReference = new(account);

    public Hvlab.Windows.NTAccount IdentityReference { get; }
    public AccessControlType AccessControlType => AccessControlType.Allow;
    public ClusterRights ClusterRights => ClusterRights.Full;
}

/// <summary>Lists the rules of a new cluster. They never change, because a lab has no other accounts.</summary>
public abstract class GetClusterAccessBody : ScopedCmdlet
{
    static readonly string[] Accounts =
        [@"NT AUTHORITY\SYSTEM", @"NT AUTHORITY\NETWORK SERVICE", @"BUILTIN\Administrators", @"NT SERVICE\MSDTC"];

    public string[]? User { get; set; }

    private protected override void Run()
    {
        RequireClusterInput();
        Connection.Quorum.Fetch(""); // fails as on Windows if the cluster does not run
        Each(User ?? Accounts, user =>
        {
            var account = Array.Find(Accounts, one => Names.Same(one, user) || Names.Same(one.Split('\\')[1], user));
            if (account != null) WriteObject(new ClusterAccessRule(account));
            else WarnOfGap($"hvlab has only the built-in access rules, and none for {user}.", GapKind.Missing);
        });
    }
}
