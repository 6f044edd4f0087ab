using System.Net;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>A cmdlet for a node's migration networks. As on Windows, they apply only to VMs that are not clustered.</summary>
public abstract class MigrationNetworkCmdlet : ComputerCmdlet
{
    static IEnumerable<VMMigrationNetwork> NetworksOf(Computer computer) =>
        from word in computer.Cluster.RequiringQuorum.Get($"/nodes/{computer.Name}").Str("migration_networks").Split(' ', StringSplitOptions.RemoveEmptyEntries)
        let parts = word.Split('=')
        select new VMMigrationNetwork(parts[0], uint.Parse(parts[1]), computer.Name);

    private protected void ForEachNetwork(VMMigrationNetwork[] given, string[] subnets, Action<VMMigrationNetwork> action)
    {
        if (given != null) ForEach(given, action);
        else ForEachComputer(computer => ForEach(subnets, subnet => ForEach(Names.Select(
            NetworksOf(computer), one => one.Subnet, subnet, "unknown-network", "migration network"), action)));
    }

    /// <summary>Changes a node's list in one request. Either network may be null.</summary>
    private protected static void Replace(VMMigrationNetwork removed, VMMigrationNetwork added)
    {
        var computer = Computer.Resolve((added ?? removed).ComputerName);
        var networks = NetworksOf(computer).Where(one => removed == null || !Names.Same(one.Subnet, removed.Subnet)).ToList();
        if (added != null)
        {
            if (!IPAddress.TryParse(added.Subnet.Split('/')[0], out _) || added.Subnet.Any(char.IsWhiteSpace))
                throw new HvlabException("bad-request", $"invalid subnet '{added.Subnet}': expected one such as 10.0.2.0/24", ErrorCategory.InvalidArgument);
            if (networks.Exists(one => Names.Same(one.Subnet, added.Subnet)))
                throw new HvlabException("network-exists", $"{computer.Name} already has the migration network {added.Subnet}", ErrorCategory.ResourceExists, added.Subnet);
            networks.Add(added);
        }
        var words = networks.Select(one => $"{one.Subnet}={one.Priority}");
        computer.Cluster.Patch($"/nodes/{computer.Name}/settings", new { migration_networks = string.Join(' ', words) });
    }
}

public abstract class GetVMMigrationNetworkBody : MigrationNetworkCmdlet
{
    public string[] Subnet { get; set; } = [Names.All];
    public uint[] Priority { get; set; }

    protected override void Process() => ForEachNetwork(null, Subnet, network =>
    {
        if (Priority?.Contains(network.Priority) != false) WriteObject(network);
    });
}

public abstract class AddVMMigrationNetworkBody : MigrationNetworkCmdlet
{
    public string Subnet { get; set; }
    public uint Priority { get; set; }

    protected override void Process() => ForEachComputer(computer =>
    {
        if (!ShouldProcess(Subnet, "Add-VMMigrationNetwork")) return;
        var network = new VMMigrationNetwork(Subnet, Priority, computer.Name);
        Replace(null, network);
        PassThrough(network);
    });
}

public abstract class RemoveVMMigrationNetworkBody : MigrationNetworkCmdlet
{
    public string Subnet { get; set; }
    public VMMigrationNetwork[] InputObject { get; set; }

    protected override void Process() => ForEachNetwork(InputObject, [Subnet], network =>
    {
        if (ShouldProcess(network.Subnet, MyInvocation.MyCommand.Name)) PassThrough(Change(network));
    });

    protected virtual VMMigrationNetwork Change(VMMigrationNetwork network)
    {
        Replace(network, null);
        return network;
    }
}

public abstract class SetVMMigrationNetworkBody : RemoveVMMigrationNetworkBody
{
    public string NewSubnet { get; set; }
    public uint? NewPriority { get; set; }

    protected override VMMigrationNetwork Change(VMMigrationNetwork network)
    {
        var changed = network with { Subnet = NewSubnet ?? network.Subnet, Priority = NewPriority ?? network.Priority };
        Replace(network, changed);
        return changed;
    }
}
