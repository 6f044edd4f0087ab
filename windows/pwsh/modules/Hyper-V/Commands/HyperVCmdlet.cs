namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>Resolves -ComputerName, collects settings, and runs long operations.</summary>
public abstract class HyperVCmdlet : CatalogueCmdlet
{
    readonly Dictionary<string, Computer> computers = [];

    protected override HvlabException Translate(HvlabException error)
    {
        if (error.Code == "no-quorum")
            Personality.RecordDifference(Declaration.Name, "Only in hvlab do Hyper-V's cmdlets need quorum.");
        if (error.Code == "cluster-stopped")
            Personality.RecordDifference(Declaration.Name, "Only in hvlab do Hyper-V's cmdlets need a running cluster.");
        return error as VirtualizationException ?? new(error);
    }

    /// <summary>The value of a parameter, or null if it was not given.</summary>
    protected object Given(string name) => MyInvocation.BoundParameters.GetValueOrDefault(name) switch
    {
        SwitchParameter flag => flag.IsPresent,
        var value => value,
    };

    /// <summary>The given parameters that are settings, by their names in the API, and <paramref name="more"/>. Null if there are none.</summary>
    protected Dictionary<string, object> BoundSettings(System.Collections.IDictionary more = null)
    {
        var settings = new Dictionary<string, object>();
        foreach (var parameter in Declaration.Parameters)
            if (parameter.Option("setting") is { } setting && Given(parameter.Name) is { } value)
                settings[setting] = value switch
                {
                    OnOffState state => state == OnOffState.On,
                    TimeSpan span => (long)Math.Ceiling(span.TotalHours),
                    Enum => value.ToString(),
                    _ => value,
                };
        foreach (var name in more?.Keys ?? Array.Empty<object>()) settings[name.ToString()] = more[name];
        return settings.Count == 0 ? null : settings;
    }

    /// <summary>Run an action for each node that -ComputerName or -CimSession names, or else for the session's.</summary>
    private protected void ForEachComputer(Action<Computer> action)
    {
        var sessions = (Given("CimSession") as PSObject[])?.Select(session => (session.Properties["ComputerName"]?.Value ?? session).ToString());
        var names = Given("ComputerName") as string[] ?? sessions?.ToArray() ?? ["."];
        ForEach(names, name => action(computers.TryGetValue(name ?? "", out var known) ? known : computers[name ?? ""] = Computer.Resolve(name)));
    }

    /// <summary>Run an action for each of these VMs, or else for those that match the names.</summary>
    private protected void ForEachVM(VirtualMachine[] vms, string[] names, Action<VirtualMachine> action)
    {
        if (vms != null) ForEach(vms, action);
        else ForEachComputer(computer => ForEach(names, name => ForEach(computer.VMs(name), action)));
    }

    protected bool ShouldChange(VirtualMachine vm) => ShouldProcess(vm.Name, MyInvocation.MyCommand.Name);

    protected void PassThrough(object value)
    {
        if (Given("Passthru") is true) WriteObject(value);
    }

    /// <summary>Run an operation, as a job if -AsJob was given. What it returns is output with -Passthru, or if `isOutput`.</summary>
    private protected void Run(string target, Func<Operation, object> work, bool isOutput = false)
    {
        var command = MyInvocation.MyCommand.Name;
        var activity = $"{command} {target}";
        isOutput |= Given("Passthru") is true;
        if (Given("AsJob") is true)
        {
            var job = new VmJob(command, activity, work, isOutput, ToErrorRecord);
            JobRepository.Add(job);
            WriteObject(job);
            return;
        }
        var result = work(new(done => WaitUntil(done), (status, percent) => Progress(activity, status, percent), WriteWarning));
        if (isOutput) WriteObject(result);
    }

    private protected static HvlabException Unsupported(string message, object target = null) =>
        new("not-supported", message, ErrorCategory.NotImplemented, target);

    private protected void WarnOfProcessors(VirtualMachine vm, long? count)
    {
        if (count > 1 && vm.Row.Str("guest") != "linux") WriteWarning("The processor count is only recorded: a synthetic guest has one thread.");
    }
}

/// <summary>A cmdlet that addresses nodes.</summary>
public abstract class ComputerCmdlet : HyperVCmdlet;

/// <summary>The body of the cmdlets that the catalogue refuses. They fail before they reach it.</summary>
public abstract class RefusedBody : HyperVCmdlet
{
    protected override void Process() { }
}

/// <summary>A cmdlet that takes VMs as objects, or by name on a node.</summary>
public abstract class VMCmdlet : HyperVCmdlet
{
    public string[] Name { get; set; }
    public VirtualMachine[] VM { get; set; }

    protected override void Process() => ForEachVM(VM, Name, Process);

    protected abstract void Process(VirtualMachine vm);
}

/// <summary>A cmdlet that changes VMs and waits for the result.</summary>
public abstract class VMOperationCmdlet : VMCmdlet
{
    private protected void Run(VirtualMachine vm, Action<Operation> work)
    {
        if (ShouldChange(vm)) Run(vm.Name, operation => { work(operation); return vm; });
    }
}

/// <summary>A cmdlet for a part of a VM. The VM's name is -VMName, because -Name is that of the part.</summary>
public abstract class ComponentCmdlet : HyperVCmdlet
{
    public string[] VMName { get; set; }
    public VirtualMachine[] VM { get; set; }

    /// <summary>The parts that were given as objects, if the cmdlet takes them.</summary>
    protected virtual VMComponentObject[] Components => null;

    protected override void Process() => ForEachVM(Components?.Select(part => part.Owner).ToArray() ?? VM, VMName, Process);

    protected abstract void Process(VirtualMachine vm);
}
