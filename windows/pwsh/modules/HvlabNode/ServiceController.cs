using System.Diagnostics;
using System.Threading;
using Hvlab.Windows;

namespace Hvlab.Services;

public enum ServiceControllerStatus { Stopped = 1, StartPending, StopPending, Running }
public enum ServiceStartMode { Automatic = 2, Manual, Disabled }

/// <summary>A service of a node, as it was when it was last read. Only the cluster service can be stopped.</summary>
public sealed class ServiceController
{
    const int PollIntervalMs = 100;

    Service service;
    Machine machine;

    internal ServiceController(Machine machine, Service service) => (this.machine, this.service) = (machine, service);

    public string Name => service.Name;
    public string ServiceName => service.Name;
    public string DisplayName => service.DisplayName;
    public string MachineName => machine.Installation.Str("node");
    public ServiceStartMode StartType => service.IsEnabled ? ServiceStartMode.Automatic : ServiceStartMode.Disabled;
    public bool CanStop => IsClusterService && service.IsRunning;
    public bool CanPauseAndContinue => false;
    [Hidden, Newtonsoft.Json.JsonIgnore] public object DependentServices => Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object RequiredServices => Unmodelled.Read(this);
    [Hidden, Newtonsoft.Json.JsonIgnore] public object ServicesDependedOn => Unmodelled.Read(this);

    public ServiceControllerStatus Status => service.IsRunning ? ServiceControllerStatus.Running
        : IsClusterService && !machine.IsStoppedWithoutQuorum && machine.Member is { } member && member.Str("state") != "Down" ? ServiceControllerStatus.StopPending
        : ServiceControllerStatus.Stopped;

    internal bool IsClusterService => Name == Machine.ClusterService;

    public override string ToString() => Name;

    public void Refresh()
    {
        machine = new Machine(MachineName);
        service = machine.Services().FirstOrDefault(one => one.Name == Name) ?? service with { IsRunning = false };
    }

    public void Start()
    {
        Refresh();
        if (service.IsRunning) return;
        if (!IsClusterService) throw Unsupported($"turn it on with hvlab sconfig {MachineName}, entry 4");
        if (machine.Cluster == null) throw new HvlabException("not-a-member", $"{Name} is disabled: {MachineName} is in no cluster", target: this);
        if (machine.IsStoppedWithoutQuorum)
            throw new HvlabException("no-quorum", $"{Name} on {MachineName} has no quorum, and starts by itself once it has: "
                + "bring back the other nodes or their networks, or run Start-ClusterNode -ForceQuorum", target: this);
        machine.Cluster.Post($"/nodes/{MachineName}/start");
    }

    public void Stop()
    {
        Refresh();
        if (!service.IsRunning) return;
        if (!IsClusterService) throw Unsupported("it runs as long as its node");
        machine.Cluster.Post($"/nodes/{MachineName}/stop");
    }

    public void WaitForStatus(ServiceControllerStatus status) => WaitForStatus(status, TimeSpan.MaxValue);

    public void WaitForStatus(ServiceControllerStatus status, TimeSpan timeout)
    {
        for (var clock = Stopwatch.StartNew(); !Has(status); Thread.Sleep(PollIntervalMs))
        {
            if (clock.Elapsed > timeout) throw new TimeoutException($"{Name} on {MachineName} is {Status}, not {status}");
        }
    }

    internal bool Has(ServiceControllerStatus status)
    {
        Refresh();
        return Status == status;
    }

    HvlabException Unsupported(string why) =>
        new("not-supported", $"hvlab cannot start or stop {Name}: {why}", ErrorCategory.NotImplemented, this);
}
