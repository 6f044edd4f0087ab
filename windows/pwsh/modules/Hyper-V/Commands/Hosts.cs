namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>A cmdlet whose first argument is the node.</summary>
public abstract class HostCmdlet : HyperVCmdlet
{
    public string[] ComputerName { get; set; }
}

public abstract class GetVMHostBody : HostCmdlet
{
    protected override void Process() => ForEachComputer(computer => WriteObject(new VMHost(computer)));
}

public abstract class GetVMHostNumaNodeBody : HostCmdlet
{
    public int Id { get; set; }

    protected override void Process() => ForEachComputer(computer => WriteObject(Id == 0 ? new VMHostNumaNode(computer)
        : throw new HvlabException("out-of-range", $"{computer.Name} has only the NUMA node 0, not {Id}", ErrorCategory.InvalidArgument, Id)));
}

public abstract class SetVMHostBody : HostCmdlet
{
    const string MigrationLimit = "migrations_max";

    public string VirtualMachinePath { get; set; }
    public string VirtualHardDiskPath { get; set; }
    public uint? MaximumVirtualMachineMigrations { get; set; }
    public string MacAddressMinimum { get; set; }
    public string MacAddressMaximum { get; set; }

    protected override void Process() => ForEachComputer(computer =>
    {
        if (!ShouldProcess(computer.Name, "Set-VMHost")) return;
        var (vmPath, vhdPath) = (Checked(computer, VirtualMachinePath), Checked(computer, VirtualHardDiskPath));
        var settings = BoundSettings() ?? [];
        if (MaximumVirtualMachineMigrations is { } limit && !CheckLimit(computer.Cluster, limit)) settings.Remove(MigrationLimit);
        var macRange = (MacAddressMinimum ?? MacAddressMaximum) == null ? null
            : new { mac_minimum = MacAddressMinimum, mac_maximum = MacAddressMaximum };
        var paths = (vmPath ?? vhdPath) == null ? null : new { vm_path = vmPath, vhd_path = vhdPath };
        if (macRange != null) computer.Cluster.Check("PATCH", $"/nodes/{computer.Name}/mac-range", macRange);
        if (paths != null) computer.Cluster.Check("PATCH", $"/nodes/{computer.Name}/default-paths", paths);
        if (settings.Count > 0) computer.Cluster.Patch($"/nodes/{computer.Name}/settings", settings);
        if (macRange != null) computer.Cluster.Patch($"/nodes/{computer.Name}/mac-range", macRange);
        if (paths != null) computer.Cluster.Patch($"/nodes/{computer.Name}/default-paths", paths);
        PassThrough(new VMHost(computer));
    });

    /// <summary>The path with backslashes. Throws if it names a shared volume that does not exist.</summary>
    static string Checked(Computer computer, string path)
    {
        if (path != null) VolumePath.Parse(computer.Cluster, path);
        return path?.Replace('/', '\\');
    }

    /// <summary>Whether a host can store this limit. Warns if it would have no effect, and throws if it is out of range.</summary>
    bool CheckLimit(Api api, uint limit)
    {
        if (api.List($"/cluster/properties").FirstOrDefault(row => row.Str("name") == "MigrationsPerNode") is not { } range)
        {
            if (limit != 1) Unmodelled.Ignore(this, "-MaximumVirtualMachineMigrations has no effect: under the personality 2008r2 a node runs one migration at a time.");
            return false;
        }
        if (limit < range.Long("least") || limit > range.Long("most"))
        {
            var message = $"MaximumVirtualMachineMigrations must be {range["least"]} to {range["most"]}, not {limit}";
            throw new HvlabException("out-of-range", message, ErrorCategory.InvalidArgument) { IsLabLimit = limit > range.Long("most") };
        }
        if (api.Supports("cluster_migration_limit") && limit != range.Long("value"))
            WriteWarning($"The cluster's MaximumParallelMigrations, {range["value"]}, overrides -MaximumVirtualMachineMigrations.");
        return true;
    }
}

public abstract class MigrationSwitchCmdlet(bool isEnabled) : HostCmdlet
{
    protected override void Process() => ForEachComputer(computer =>
    {
        if (!ShouldProcess(computer.Name, MyInvocation.MyCommand.Name)) return;
        computer.Cluster.Patch($"/nodes/{computer.Name}/settings", new { migration_enabled = isEnabled });
        PassThrough(new VMHost(computer));
    });
}

public abstract class EnableVMMigrationBody() : MigrationSwitchCmdlet(true);

public abstract class DisableVMMigrationBody() : MigrationSwitchCmdlet(false);
