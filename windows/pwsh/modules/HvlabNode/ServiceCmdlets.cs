using Hvlab.Windows;

namespace Hvlab.Services;

public abstract class ServiceCommand : HvlabCmdlet
{
    [Parameter(Position = 0, ValueFromPipeline = true, ParameterSetName = "Name", HelpMessage = "ClusSvc, vmcompute, vmms or WinRM.")]
    [Alias("ServiceName")]
    [SupportsWildcards]
    public string[] Name { get; set; }

    [Parameter(Mandatory = true, ParameterSetName = "DisplayName", HelpMessage = "Display names of services.")]
    [SupportsWildcards]
    public string[] DisplayName { get; set; }

    [Parameter(Mandatory = true, Position = 0, ValueFromPipeline = true, ParameterSetName = "InputObject", HelpMessage = "Services from Get-Service.")]
    public ServiceController[] InputObject { get; set; }

    [Parameter(HelpMessage = "Nodes. Default: the session's.")]
    [Alias("Cn")]
    public string[] ComputerName { get; set; } = ["localhost"];

    protected void ForEachService(Action<ServiceController> action)
    {
        if (InputObject != null) ForEach(InputObject, action);
        else ForEach(ComputerName, computer =>
        {
            var machine = new Machine(Node.Resolve(computer));
            var services = machine.Services().Select(service => new ServiceController(machine, service)).ToList();
            ForEach(DisplayName ?? Name ?? [Names.All], pattern => ForEach(Select(services, pattern), action));
        });
    }

    /// <summary>As on Windows, -Name also accepts a display name.</summary>
    List<ServiceController> Select(List<ServiceController> services, string pattern)
    {
        var byDisplayName = DisplayName != null || services.Exists(service => Names.Same(service.DisplayName, pattern));
        string NameOf(ServiceController service) => byDisplayName ? service.DisplayName : service.Name;
        // Without the feature, Windows has no cluster service either, nor has it those of a later release.
        return pattern.Contains("clus", StringComparison.OrdinalIgnoreCase) || Catalogue.Find("host", "service", pattern) is { State: not "refused" }
            ? Names.Select(services, NameOf, pattern, "NoServiceFoundForGivenName", "service in hvlab named")
            : Unmodelled.Select(services, NameOf, pattern, "NoServiceFoundForGivenName", "service");
    }
}

[Cmdlet(VerbsCommon.Get, "Service", DefaultParameterSetName = "Name")]
[OutputType(typeof(ServiceController))]
[Help("Gets the services of nodes.", Examples = ["Get-Service ClusSvc, vmms -ComputerName node1"])]
public sealed class GetServiceCommand : ServiceCommand
{
    protected override void Process() => ForEachService(service =>
    {
        if (InputObject != null) service.Refresh();
        WriteObject(service);
    });
}

public abstract class ChangeServiceCommand : ServiceCommand
{
    [Parameter(HelpMessage = "Return the service.")]
    public SwitchParameter PassThru { get; set; }

    [Parameter(HelpMessage = "Ignored: no service depends on another.")]
    public SwitchParameter Force { get; set; }

    protected abstract void Change(ServiceController service);

    protected override void Process()
    {
        if (InputObject == null && (DisplayName ?? Name) == null)
            throw new HvlabException("missing-parameter", "name the service, such as ClusSvc", ErrorCategory.InvalidArgument);
        if (MyInvocation.BoundParameters.ContainsKey(nameof(ComputerName)) && MyInvocation.MyCommand.Name is not "Set-Service" and var command)
        {
            var problem = $"Windows has no {command} -ComputerName: pipe Get-Service -ComputerName to it.";
            Gaps.Record(GapKind.NotOnWindows, $"{command} -ComputerName", problem);
            if (Personality.IsStrict)
                ThrowTerminatingError(new(new ParameterBindingException(problem), "NamedParameterNotFound", ErrorCategory.InvalidArgument, null));
        }
        ForEachService(service =>
        {
            if (!ShouldProcess($"{service.DisplayName} ({service.Name}) on {service.MachineName}")) return;
            Change(service);
            service.Refresh();
            if (PassThru) WriteObject(service);
        });
    }

    /// <summary>A service whose vote restores quorum shows as stopped until the nodes have their leases again.</summary>
    protected void StartAndWait(ServiceController service)
    {
        const double quorumTimeoutS = 15;
        service.Start();
        if (WaitUntil(() => service.Has(ServiceControllerStatus.Running), quorumTimeoutS)) return;
        // Not an error, because quorum may need the node that the script starts next.
        WriteWarning($"{service.Name} was started on {service.MachineName}, but stays stopped until that node has quorum: "
            + "start the other nodes, or repair their networks.");
    }

    protected void StopAndWait(ServiceController service)
    {
        void Stop()
        {
            service.Stop();
            Progress($"Stopping {service.Name} on {service.MachineName}", "Moving its groups");
            WaitUntil(() => service.Has(ServiceControllerStatus.Stopped) || (service.Status == ServiceControllerStatus.Running
                ? throw new HvlabException("superseded", $"{service.Name} was started again: see hvlab events", target: service)
                : false));
        }
        if (Api.OfNode(service.MachineName) is { } cluster) MemoryWatch.Run(cluster, MemoryWatch.OnNode(service.MachineName), WriteWarning, Stop);
        else Stop();
    }
}

[Cmdlet(VerbsLifecycle.Start, "Service", DefaultParameterSetName = "Name", SupportsShouldProcess = true)]
[Help("Starts the cluster service of a node, which then rejoins its cluster.", Examples = ["Start-Service ClusSvc"])]
public sealed class StartServiceCommand : ChangeServiceCommand
{
    protected override void Change(ServiceController service) => StartAndWait(service);
}

[Cmdlet(VerbsLifecycle.Stop, "Service", DefaultParameterSetName = "Name", SupportsShouldProcess = true)]
[Help("Stops the cluster service of a node, after its groups have moved.", Examples = ["Get-Service ClusSvc -ComputerName node2 | Stop-Service"])]
public sealed class StopServiceCommand : ChangeServiceCommand
{
    [Parameter(HelpMessage = "Do not wait for the service to stop.")]
    public SwitchParameter NoWait { get; set; }

    protected override void Change(ServiceController service)
    {
        if (NoWait) service.Stop();
        else StopAndWait(service);
    }
}

[Cmdlet(VerbsLifecycle.Restart, "Service", DefaultParameterSetName = "Name", SupportsShouldProcess = true)]
[Help("Stops and starts the cluster service of a node.", Examples = ["Restart-Service ClusSvc"])]
public sealed class RestartServiceCommand : ChangeServiceCommand
{
    protected override void Change(ServiceController service)
    {
        if (service.IsClusterService) StopAndWait(service);
        else WarnOfGap($"Restarting {service.Name} has no effect in hvlab: it is not a process of its own.");
        StartAndWait(service);
    }
}

[Cmdlet(VerbsCommon.Set, "Service", DefaultParameterSetName = "Name", SupportsShouldProcess = true)]
[Help("Starts or stops the cluster service of a node.", Examples = ["Set-Service ClusSvc -Status Running -ComputerName node2"])]
public sealed class SetServiceCommand : ChangeServiceCommand
{
    [Parameter(HelpMessage = "The state to bring the service into.")]
    [ValidateSet("Running", "Stopped")]
    public string Status { get; set; }

    [Parameter(HelpMessage = "Has no effect: services start with their node.")]
    [Alias("StartMode", "StartType")]
    public ServiceStartMode? StartupType { get; set; }

    protected override void Change(ServiceController service)
    {
        if (StartupType != service.StartType) Unmodelled.Parameters(this, nameof(StartupType));
        if (Names.Same(Status, "Running")) StartAndWait(service);
        else if (Status != null) StopAndWait(service);
    }
}
