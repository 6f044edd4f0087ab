namespace Microsoft.HyperV.PowerShell;

/// <summary>A node's own adapter on one of its switches. It is read again after this process has changed anything.</summary>
public sealed partial class VMInternalNetworkAdapter : VMNetworkAdapter
{
    readonly Computer computer;
    readonly string switchName;
    JsonNode row;
    long readAtWrite = Api.WriteCount;

    internal VMInternalNetworkAdapter(Computer computer, JsonNode row) : base(vm: null, row)
    {
        this.computer = computer;
        this.row = row;
        switchName = row.Str("switch");
    }

    private protected override JsonNode Current
    {
        get
        {
            if (readAtWrite == Api.WriteCount) return row;
            row = computer.Cluster.List($"/nodes/{ComputerName}/switches").SelectMany(virtualSwitch => virtualSwitch.Rows("host_adapters"))
                .FirstOrDefault(adapter => adapter.Str("switch") == switchName && adapter.Long("number") == number);
            readAtWrite = Api.WriteCount;
            return row;
        }
    }

    internal override void Change(Dictionary<string, object> settings) =>
        computer.Cluster.Patch($"/nodes/{ComputerName}/switches/{switchName}/adapters/{number}", settings);

    internal override void Remove() => computer.Cluster.Delete($"/nodes/{ComputerName}/switches/{switchName}/adapters/{number}");

    public override string ComputerName => computer.Name;
    public override string Id => $"Microsoft:{DeviceId.Trim('{', '}')}";
    public override bool IsDeleted => Current == null;
    public string DeviceId => Hvlab.Windows.NetworkInterfaces.DeviceIdOf(ComputerName, Own);

    public override string ToString() => $"{nameof(VMInternalNetworkAdapter)}, Name = '{Name}'";
}
