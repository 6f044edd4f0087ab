namespace Microsoft.HyperV.PowerShell;

/// <summary>What would have refused a move or an import when Compare-VM ran.</summary>
public sealed partial class VMCompatibilityReport
{
    internal VMCompatibilityReport(VirtualMachine vm, JsonNode comparison)
    {
        VM = vm;
        Incompatibilities = [.. comparison.Rows("incompatibilities").Select(row => new VMCompatibilityError(vm, row))];
    }

    /// <summary>Null for a move.</summary>
    internal Commands.PlannedVM Planned { get; init; }

    public VirtualMachine VM { get; }
    public OperationType OperationType { get; internal init; }
    public string Destination { get; internal init; }
    public string Path { get; internal init; }
    public string VhdDestinationPath { get; internal init; }
    public string VhdSourcePath { get; internal init; }
    public VMCompatibilityError[] Incompatibilities { get; }
}

/// <summary>One refusal. Its source is the network adapter that lacks a switch, or else the VM.</summary>
public sealed partial class VMCompatibilityError
{
    const int SwitchNotFound = 33012, NotCompatible = 21026;

    internal VMCompatibilityError(VirtualMachine vm, JsonNode row)
    {
        var adapter = row["adapter"] == null ? null : vm.Row.Rows("adapters").FirstOrDefault(candidate => candidate.Long("number") == row.Long("adapter"));
        Source = adapter == null ? vm : new VMNetworkAdapter(vm, adapter);
        MessageId = adapter == null ? NotCompatible : SwitchNotFound;
        Message = adapter == null ? row.Str("message") : $"Could not find Ethernet switch '{adapter.Str("switch")}'.";
    }

    public string Message { get; }
    public int MessageId { get; }
    public object Source { get; }

    public override string ToString() => $"{MessageId}";
}
