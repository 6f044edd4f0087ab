using Hvlab.Windows;

namespace Hvlab.Storage;

[Cmdlet(VerbsCommon.Get, "SmbShare"), OutputType(typeof(SmbShare))]
[Help("Gets the shares that New-SmbShare has made. The administrative shares are not listed.", Examples = ["(Get-SmbShare vms).Path"])]
public class GetSmbShareCommand : StorageCommand
{
    [Parameter(Position = 0, ValueFromPipelineByPropertyName = true, HelpMessage = "Names of shares."), SupportsWildcards]
    public virtual string[] Name { get; set; }

    protected override IEnumerable<object> Objects(string node) => Having(SmbShare.All(node), share => share.Name, Name, "share");
}

[Cmdlet(VerbsCommon.Remove, "SmbShare", SupportsShouldProcess = true)]
[Help("Removes shares. Their folders stay.", Examples = ["Remove-SmbShare vms -Force"])]
public sealed class RemoveSmbShareCommand : GetSmbShareCommand
{
    [Parameter(Position = 0, Mandatory = true, ValueFromPipelineByPropertyName = true, HelpMessage = "Names of shares."), SupportsWildcards]
    public override string[] Name { get; set; }

    [Parameter(ValueFromPipelineByPropertyName = true, DontShow = true, HelpMessage = "The node of a share from the pipeline.")]
    public string PSComputerName { get; set; }

    [Parameter(HelpMessage = "Do not ask.")] public SwitchParameter Force { get; set; }

    protected override string InputNode => PSComputerName;

    protected override IEnumerable<object> Objects(string node)
    {
        foreach (SmbShare share in base.Objects(node))
            if (Confirm(share.Name, "Remove-SmbShare", Force)) SmbShare.Remove(share);
        return [];
    }
}

[Cmdlet(VerbsCommon.New, "SmbShare", SupportsShouldProcess = true), OutputType(typeof(SmbShare))]
[Help("Shares a folder of the session's node with the lab's other sessions.", Examples = [@"New-SmbShare vms C:\ClusterStorage\Volume1"])]
public sealed class NewSmbShareCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, HelpMessage = "The share's name."), ValidatePattern("""^[^\\/:*?"<>|\[\]+=;,]{1,80}$""")]
    public string Name { get; set; }

    [Parameter(Position = 1, Mandatory = true, HelpMessage = "A folder on one of the node's drives.")] public string Path { get; set; }
    [Parameter(HelpMessage = "Any text.")] public string Description { get; set; } = "";
    [Parameter(HelpMessage = "Ignored: nodes have no accounts.")] public string[] FullAccess { get; set; }
    [Parameter(HelpMessage = "Ignored: nodes have no accounts.")] public string[] ChangeAccess { get; set; }
    [Parameter(HelpMessage = "Ignored: nodes have no accounts.")] public string[] ReadAccess { get; set; }

    protected override void Process()
    {
        if (!DataDrives.ToMountPath(Node.Current, Path).StartsWith(@"C:\", StringComparison.OrdinalIgnoreCase)
            || !InvokeProvider.Item.IsContainer(WildcardPattern.Escape(Path)))
            throw new HvlabException("bad-path", $"{Path} is not a folder on a drive of {Node.Current}: create it first", ErrorCategory.ObjectNotFound, Path);
        if (!ShouldProcess(Name)) return;
        var share = new SmbShare(Name, Path, Description, Node.Current);
        SmbShare.Add(share);
        Unmodelled.Parameters(this, nameof(FullAccess), nameof(ChangeAccess), nameof(ReadAccess));
        WriteObject(share);
    }
}
