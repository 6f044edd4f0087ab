namespace Microsoft.HyperV.PowerShell;

/// <summary>What a VM has used in its metering period. As on Windows, processor use is in MHz and sizes are in MB.</summary>
public sealed partial class VMMeteringReportForVirtualMachine
{
    readonly JsonNode vm, report;

    internal VMMeteringReportForVirtualMachine(VirtualMachine vm, JsonNode report) => (this.vm, this.report) = (vm.Row, report);

    static ulong Megabytes(long bytes) => (ulong)Math.Round((double)bytes / (1 << 20));

    public Guid VMId => Guid.Parse(vm.Str("guid"));
    public string VMName => vm.Str("name");
    public string ComputerName => vm.Str("node");
    public TimeSpan MeteringDuration => TimeSpan.FromSeconds(report.Double("duration_s"));
    public ulong AverageMemoryUsage => Megabytes(report.Long("memory_mean_bytes"));
    public ulong MaximumMemoryUsage => Megabytes(report.Long("memory_max_bytes"));
    public ulong MinimumMemoryUsage => Megabytes(report.Long("memory_min_bytes"));
    public ulong TotalDiskAllocation => Megabytes(vm.Rows("disks").Sum(disk => disk.Long("size_bytes")));

    public ulong? AverageProcessorUsage => report["processor_s"] == null
        ? (ulong?)Unmodelled.Read(this, "give a Linux guest a processor_demand")
        : (ulong)Math.Round(Hvlab.Windows.NodeLoad.ProcessorMhz * report.Double("processor_s") / Math.Max(report.Double("duration_s"), double.Epsilon));

    public VMPortAclMeteringReport[] NetworkMeteredTrafficReport => report["sent_bytes"] == null
        ? (VMPortAclMeteringReport[])Unmodelled.Read(this, "give a guest with real traffic a network_demand")
        : [new(VMNetworkAdapterAclDirection.Inbound, 0), new(VMNetworkAdapterAclDirection.Outbound, Megabytes(report.Long("sent_bytes")))];

    // Windows adds these short names as alias properties.
    public ulong? AvgCPU => AverageProcessorUsage;
    public ulong AvgRAM => AverageMemoryUsage;
    public ulong MaxRAM => MaximumMemoryUsage;
    public ulong MinRAM => MinimumMemoryUsage;
    public ulong TotalDisk => TotalDiskAllocation;
}

public sealed partial class VMPortAclMeteringReport
{
    internal VMPortAclMeteringReport(VMNetworkAdapterAclDirection direction, ulong megabytes) => (Direction, TotalTraffic) = (direction, megabytes);

    public VMNetworkAdapterAclDirection Direction { get; }
    public ulong TotalTraffic { get; }
}
