namespace Microsoft.Windows.ServerManager.Commands;

public abstract class FeatureCommand : HvlabCmdlet
{
    [Parameter(HelpMessage = "The node. Default: the session's.")]
    [Alias("Cn")]
    public string ComputerName { get; set; }

    [Parameter(HelpMessage = "Ignored: nodes have no accounts.")]
    [Credential]
    public PSCredential Credential { get; set; }
}

[Cmdlet(VerbsCommon.Get, "WindowsFeature")]
[OutputType(typeof(Feature))]
[Help("Gets the roles and features of a node.", Examples = ["Get-WindowsFeature Failover-Clustering -ComputerName node1"])]
public sealed class GetWindowsFeatureCommand : FeatureCommand
{
    [Parameter(Position = 0, ValueFromPipeline = true, HelpMessage = "Names of features.")]
    [SupportsWildcards]
    public string[] Name { get; set; } = [Names.All];

    protected override void Process()
    {
        var features = Feature.Of(Node.Installation(Node.Resolve(ComputerName)));
        ForEach(Name, pattern => WriteObject(Feature.Select(features, pattern), enumerateCollection: true));
    }
}

public abstract class ChangeFeatureCommand(bool installs) : FeatureCommand
{
    [Parameter(Mandatory = true, Position = 0, ValueFromPipeline = true, HelpMessage = "Names of features, or features.")]
    public PSObject[] Name { get; set; }

    [Parameter(HelpMessage = "The tools always come and go with their feature.")]
    public SwitchParameter IncludeManagementTools { get; set; }

    [Parameter(HelpMessage = "No change needs a restart, so none takes place.")]
    public SwitchParameter Restart { get; set; }

    protected override void Process()
    {
        var node = Node.Resolve(ComputerName);
        var features = Feature.Of(Node.Installation(node));
        var changing = Name.SelectMany(one => Feature.Select(features, (one.BaseObject as Feature)?.Name ?? one.ToString()))
            .Where(feature => feature.Installed != installs).ToList();
        if (changing.Find(feature => !feature.FollowsClustering) is { } fixture)
            throw new HvlabException("feature-required", $"{fixture.Name} cannot be removed: every hvlab node has it", target: fixture)
            {
                IsLabLimit = true,
            };
        if (!ShouldProcess(node, $"{(installs ? "Install" : "Uninstall")} {string.Join(", ", Name.AsEnumerable())}")) return;
        if (changing.Count > 0)
        {
            var api = Api.OfNode(node) ?? Api.Lab;
            features = Feature.Of(api.Patch($"/nodes/{node}/installation", new { failover_clustering = installs }));
        }
        WriteObject(new FeatureOperationResult([.. features.Where(feature => changing.Count > 0 && feature.FollowsClustering)]));
    }
}

[Cmdlet(VerbsLifecycle.Install, "WindowsFeature", SupportsShouldProcess = true)]
[Alias("Add-WindowsFeature")]
[OutputType(typeof(FeatureOperationResult))]
[Help("Installs the Failover Clustering feature on a node.", Examples = ["Add-WindowsFeature Failover-Clustering -IncludeManagementTools"])]
public sealed class InstallWindowsFeatureCommand() : ChangeFeatureCommand(installs: true)
{
    [Parameter(HelpMessage = "Sub-features always come with their feature.")]
    public SwitchParameter IncludeAllSubFeature { get; set; }
}

[Cmdlet(VerbsLifecycle.Uninstall, "WindowsFeature", SupportsShouldProcess = true)]
[Alias("Remove-WindowsFeature")]
[OutputType(typeof(FeatureOperationResult))]
[Help("Removes the Failover Clustering feature from a node that is in no cluster.", Examples = ["Remove-WindowsFeature Failover-Clustering -ComputerName node3"])]
public sealed class UninstallWindowsFeatureCommand() : ChangeFeatureCommand(installs: false);
