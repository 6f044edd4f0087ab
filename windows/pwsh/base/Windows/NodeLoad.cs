namespace Hvlab.Windows;

/// <summary>A node's processor and network load: the sum of what its VMs report. coordinator/vms/load.py has the model.</summary>
public sealed class NodeLoad(string node)
{
    /// <summary>The nominal speed of every node's processors.</summary>
    public const uint ProcessorMhz = 2000;

    readonly List<JsonNode> vms = [.. Api.OfNode(node)?.List($"/vms").Where(vm => vm.Str("node") == node) ?? []];

    public double ProcessorPercent => PercentOfNode(node, vms.Sum(BusyProcessors));

    /// <summary>The load of each processor, which is spread evenly, and of "_Total".</summary>
    public IEnumerable<(string Name, double Percent)> Processors(string prefix)
    {
        var percent = ProcessorPercent;
        return Enumerable.Range(0, Personality.LogicalProcessors(node)).Select(number => ($"{prefix}{number}", percent)).Prepend(("_Total", percent));
    }

    public double SentBytesPerS(string switchName) =>
        vms.Where(vm => Names.Same(vm.Str("switch"), switchName)).Sum(vm => KnownOrNaN(vm, "sent_bytes_per_s", setting: "network_demand"));

    public static double PercentOfNode(string node, double busyProcessors) =>
        Math.Min(100, 100 * busyProcessors / Personality.LogicalProcessors(node));

    public static double BusyProcessors(JsonNode vm) => KnownOrNaN(vm, "busy_processors", setting: "processor_demand");

    /// <summary>An unknown load is NaN, so that every sum and share of it is unknown too.</summary>
    static double KnownOrNaN(JsonNode vm, string field, string setting)
    {
        if (vm[field] != null) return vm.Double(field);
        Gaps.Record(GapKind.Default, $"{setting} of {vm.Str("name")}", $"hvlab does not know the load of VM {vm.Str("name")}: give it a {setting}.");
        return double.NaN;
    }
}
