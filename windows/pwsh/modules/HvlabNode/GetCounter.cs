using System.Diagnostics;
using System.Text.RegularExpressions;
using Hvlab.Windows;

namespace Hvlab.Counters;

public sealed record CounterSample(string Path, string InstanceName, double CookedValue, DateTime Timestamp)
{
    public uint Status => 0;
    [Hidden, Newtonsoft.Json.JsonIgnore] public object RawValue => Unmodelled.Read(this, "use CookedValue");
}

public sealed record CounterSampleSet(DateTime Timestamp, CounterSample[] CounterSamples)
{
    public string Readings => string.Concat(CounterSamples.Select(sample => $"{sample.Path} :\n{sample.CookedValue}\n\n"));
}

public sealed record CounterSet(string CounterSetName, string MachineName, string[] Paths, string[] PathsWithInstances)
{
    public string[] Counter => Paths;
}

/// <summary>One reading of a node. A set without instances has one whose name is null.</summary>
sealed class Counters(string node)
{
    const double MiB = 1 << 20, PageBytes = 4096;

    public delegate IEnumerable<(string Instance, double Value)> Reader(Counters node);

    public static readonly (string Set, string Name, Reader Read)[] All =
    [
        ("Memory", "Available Bytes", node => [(null, node.FreeBytes)]),
        ("Memory", "Available KBytes", node => [(null, Math.Floor(node.FreeBytes / 1024))]),
        ("Memory", "Available MBytes", node => [(null, Math.Floor(node.FreeBytes / MiB))]),
        ("Memory", "Committed Bytes", node => [(null, node.TotalBytes - node.FreeBytes)]),
        ("Memory", "Commit Limit", node => [(null, node.TotalBytes)]),
        ("Memory", "% Committed Bytes In Use", node => [(null, 100 - 100 * node.FreeBytes / node.TotalBytes)]),
        ("Processor", "% Processor Time", node => node.Load.Processors(prefix: "")),
        ("Processor", "% Idle Time", node => node.Load.Processors(prefix: "").Select(processor => (processor.Name, 100 - processor.Percent))),
        ("Processor Information", "% Processor Time", node => node.Load.Processors(prefix: "0,")),
        ("Hyper-V Hypervisor Logical Processor", "% Total Run Time", node => node.Load.Processors(prefix: "Hv LP ")),
        ("Hyper-V Hypervisor Logical Processor", "% Guest Run Time", node => node.Load.Processors(prefix: "Hv LP ")),
        ("Hyper-V Hypervisor Virtual Processor", "% Total Run Time", node => node.VirtualProcessors()),
        ("Hyper-V Hypervisor Virtual Processor", "% Guest Run Time", node => node.VirtualProcessors()),
        ("Hyper-V Virtual Switch", "Bytes/sec", node => node.Switches.Select(row => (row.Str("name"), node.Load.SentBytesPerS(row.Str("name"))))),
        ("Network Interface", "Bytes Total/sec", node => node.Interfaces()),
        ("Network Interface", "Bytes Sent/sec", node => node.Interfaces()),
        ("Network Interface", "Bytes Received/sec", node => node.Interfaces().Select(adapter => (adapter.Name, 0.0))),
        ("Hyper-V Hypervisor", "Logical Processors", node => [(null, node.Processors)]),
        // These two count the root partition.
        ("Hyper-V Hypervisor", "Partitions", node => [(null, 1 + node.Started.Count())]),
        ("Hyper-V Hypervisor", "Virtual Processors", node => [(null, node.Processors + node.Started.Sum(vm => vm.Long("processor_count")))]),
        ("Hyper-V Virtual Machine Health Summary", "Health Ok", node => [(null, node.VMs.Count(vm => !IsCritical(vm)))]),
        ("Hyper-V Virtual Machine Health Summary", "Health Critical", node => [(null, node.VMs.Count(IsCritical))]),
        ("Hyper-V Dynamic Memory Balancer", "Available Memory", node => [("System Balancer", Math.Floor(node.FreeBytes / MiB))]),
        ("Hyper-V Dynamic Memory VM", "Physical Memory", node => node.Assigned(MiB)),
        ("Hyper-V Dynamic Memory VM", "Current Pressure", node => node.Started.Where(vm => vm.Bool("dynamic_memory"))
            .Select(vm => (vm.Str("name"), Math.Round(100 * ((double?)vm["memory_demand_bytes"] ?? double.NaN) / vm.Double("memory_assigned_bytes"))))),
        ("Hyper-V VM Vid Partition", "Physical Pages Allocated", node => WithTotal(node.Assigned(PageBytes))),
        ("Cluster Resources", "Resources Controlled", node => node.Resources(_ => true)),
        ("Cluster Resources", "Resources Online", node => node.Resources(row => row.Str("state") == "Online")),
    ];

    NodeLoad load;

    int Processors => Personality.LogicalProcessors(node);
    NodeLoad Load => load ??= new(node);
    IEnumerable<JsonNode> Switches => Cluster.List($"/nodes/{node}/switches");
    HvlabException NoCluster => new("not-a-member", $"{node} is in no cluster, so hvlab has no counters for it", ErrorCategory.ResourceUnavailable, node);
    Api Cluster => Api.OfNode(node)?.RequiringQuorum ?? throw NoCluster;
    double TotalBytes => Cluster.Get($"/nodes/{node}").Double("memory_bytes");
    double FreeBytes => new Windows.Machine(node).FreeMemoryBytes ?? throw NoCluster;
    IEnumerable<JsonNode> VMs => Cluster.List($"/vms").Where(vm => vm.Str("node") == node);
    IEnumerable<JsonNode> Started => VMs.Where(vm => vm.Long("memory_assigned_bytes") > 0);

    static bool IsCritical(JsonNode vm) => vm.Str("power_state").EndsWith("Critical");

    IEnumerable<(string, double)> Assigned(double unit) => Started.Select(vm => (vm.Str("name"), vm.Double("memory_assigned_bytes") / unit));

    IEnumerable<(string, double)> Resources(Func<JsonNode, bool> counts) => WithTotal(Cluster.List($"/resources?all=true").GroupBy(row => row.Str("type"))
        .Select(type => (type.Key, (double)type.Count(row => row.Str("owner") == node && counts(row)))));

    static IEnumerable<(string, double)> WithTotal(IEnumerable<(string, double Value)> values)
    {
        var all = values.ToList();
        return [.. all, ("_Total", all.Sum(one => one.Value))];
    }

    IEnumerable<(string, double)> VirtualProcessors()
    {
        List<(string Name, double Percent)> processors = [..
            from vm in Started
            let count = (int)vm.Long("processor_count")
            from number in Enumerable.Range(0, count)
            select ($"{vm.Str("name")}:Hv VP {number}", 100 * NodeLoad.BusyProcessors(vm) / count)];
        return [.. processors, ("_Total", processors.Count == 0 ? 0 : processors.Average(processor => processor.Percent))];
    }

    /// <summary>What leaves through each physical adapter. As on Windows, its instance has brackets in place of parentheses.</summary>
    IEnumerable<(string Name, double Sent)> Interfaces()
    {
        var byNetwork = Switches.ToLookup(row => row.Str("network"), row => row.Str("name"));
        return Net.NetAdapter.Of(node).Where(adapter => !adapter.Virtual)
            .Select(adapter => (adapter.InterfaceDescription.Replace('(', '[').Replace(')', ']'), byNetwork[adapter.Name].Sum(Load.SentBytesPerS)));
    }
}

[Cmdlet(VerbsCommon.Get, "Counter"), OutputType(typeof(CounterSampleSet), typeof(CounterSet))]
[Help("Gets the performance counters for which the lab has numbers.", Examples = [@"Get-Counter '\Memory\Available MBytes'", "Get-Counter -ListSet *"])]
public sealed class GetCounterCommand : HvlabCmdlet
{
    static readonly Regex CounterPath = new(@"^(\\\\(?<node>[^\\]+))?\\?(?<set>[^\\(]+)(\((?<instance>.*)\))?\\(?<name>[^\\]+)$");

    [Parameter(Position = 0, ValueFromPipeline = true, ValueFromPipelineByPropertyName = true, HelpMessage = @"Paths: [\\NODE]\SET[(INSTANCE)]\COUNTER.")]
    public string[] Counter { get; set; } = [@"\Processor(_Total)\% Processor Time", @"\Memory\% Committed Bytes In Use"];

    [Parameter(HelpMessage = "List these sets of counters."), SupportsWildcards]
    public string[] ListSet { get; set; }

    [Parameter(HelpMessage = "Nodes. Default: the session's."), Alias("Cn")]
    public string[] ComputerName { get; set; } = ["localhost"];

    [Parameter(HelpMessage = "Seconds between samples."), ValidateRange(1, int.MaxValue)]
    public int SampleInterval { get; set; } = 1;

    [Parameter(HelpMessage = "The number of samples."), ValidateRange(1, long.MaxValue)]
    public long MaxSamples { get; set; } = 1;

    [Parameter(HelpMessage = "Sample until stopped.")]
    public SwitchParameter Continuous { get; set; }

    readonly List<string> paths = [];

    protected override void Process() => paths.AddRange(Counter);

    protected override void EndProcessing()
    {
        if (ListSet != null) ForEach(ComputerName, computer => ForEach(ListSet, pattern => WriteSets(Reach(computer), pattern)));
        else for (var (taken, clock) = (0L, Stopwatch.StartNew()); Continuous || taken < MaxSamples; taken++)
        {
            WaitUntil(() => clock.Elapsed.TotalSeconds >= taken * SampleInterval);
            var samples = new List<CounterSample>();
            ForEach(paths, path => ForEach(path.StartsWith(@"\\") ? [null] : ComputerName, computer => samples.AddRange(Sample(path, computer))));
            if (samples.Count == 0) return;
            WriteObject(new CounterSampleSet(DateTime.Now, [.. samples]));
        }
    }

    static string Reach(string computer) => Node.Installation(Node.Resolve(computer)).Str("node");

    static string PathOf(string set, string instance, string name) => instance == null ? $@"\{set}\{name}" : $@"\{set}({instance})\{name}";

    void WriteSets(string node, string pattern)
    {
        foreach (var set in Sets(pattern).GroupBy(counter => counter.Set))
        {
            var instances = set.Select(counter => (counter.Name, Names: counter.Read(new(node)).Select(one => one.Instance).ToList())).ToList();
            WriteObject(new CounterSet(set.Key, node,
                [.. instances.Select(counter => PathOf(set.Key, counter.Names is [null] ? null : "*", counter.Name))],
                [.. instances.SelectMany(counter => counter.Names.OfType<string>().Select(instance => PathOf(set.Key, instance, counter.Name)))]));
        }
    }

    static List<(string Set, string Name, Counters.Reader Read)> Sets(string pattern) =>
        Unmodelled.Select(Counters.All, counter => counter.Set, pattern, "CounterApiError", "counter set");

    /// <summary>A * is a wildcard also if an instance has that name. Brackets are common in names.</summary>
    static List<(string Instance, double Value)> Instances(List<(string Instance, double Value)> all, string pattern) =>
        !pattern.Contains('*') && Names.Named(all, one => one.Instance ?? "", pattern) is { Count: > 0 } named ? named
            : all.FindAll(one => Names.Matches(one.Instance ?? "", pattern));

    static List<CounterSample> Sample(string path, string computer)
    {
        if (CounterPath.Match(path) is not { Success: true, Groups: var part })
            throw new HvlabException("CounterApiError", $@"invalid counter path '{path}': expected \SET(INSTANCE)\COUNTER", ErrorCategory.InvalidArgument, path);
        var node = Reach(computer ?? part["node"].Value);
        var (reading, instance) = (new Counters(node), part["instance"].Value);
        List<CounterSample> samples = [..
            from counter in Unmodelled.Select(Sets(part["set"].Value), one => one.Name, part["name"].Value, "CounterApiError", $"{part["set"]} counter")
            from one in Instances([.. counter.Read(reading)], instance)
            select new CounterSample($@"\\{node}{PathOf(counter.Set, one.Instance, counter.Name)}".ToLowerInvariant(), one.Instance?.ToLowerInvariant(), one.Value, DateTime.Now)];
        if (samples.Find(sample => double.IsNaN(sample.CookedValue)) is { } unknown)
            throw new HvlabException("CounterApiError", $"hvlab does not know {unknown.Path}, because a VM on {node} does not report its load: "
                + "for processors and networks, give it a processor_demand or a network_demand", ErrorCategory.InvalidResult, path);
        return samples.Count > 0 ? samples : throw new HvlabException("CounterApiError", $"{node} has no data for '{path}'", ErrorCategory.InvalidResult, path);
    }
}
