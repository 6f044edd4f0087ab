using System.Security.AccessControl;
using Hvlab.Windows;

namespace Hvlab.Storage;

public sealed record AccessRule(FileSystemRights FileSystemRights, NTAccount IdentityReference)
{
    public AccessControlType AccessControlType => AccessControlType.Allow;
    public bool IsInherited => true;
}

/// <summary>The rights that a file inherits from the root of a new system drive.</summary>
public sealed class DefaultSecurity(string path)
{
    public string Path => $@"Microsoft.PowerShell.Core\FileSystem::{path}";
    public string Owner => @"BUILTIN\Administrators";
    public string Group => @"NT AUTHORITY\SYSTEM";
    public bool AreAccessRulesProtected => false;
    public string AccessToString => string.Join('\n', Access.Select(rule => $"{rule.IdentityReference} {rule.AccessControlType}  {rule.FileSystemRights}"));

    public AccessRule[] Access =>
    [
        new(FileSystemRights.FullControl, new(Group)),
        new(FileSystemRights.FullControl, new(Owner)),
        new(FileSystemRights.ReadAndExecute | FileSystemRights.Synchronize, new(@"BUILTIN\Users")),
    ];
}

[Cmdlet(VerbsCommon.Get, "Acl", DefaultParameterSetName = "ByPath"), OutputType(typeof(DefaultSecurity))]
[Help("Gets Windows' default rights for any file or folder. Nodes keep no access control lists.", Examples = [@"(Get-Acl C:\Temp).Access"])]
public sealed class GetAclCommand : ItemCommand
{
    protected override void Process(string path)
    {
        Gaps.Record(GapKind.Default, "Get-Acl", "Get-Acl gives the same default rights for every file in hvlab.");
        WriteObject(new DefaultSecurity(path));
    }
}
