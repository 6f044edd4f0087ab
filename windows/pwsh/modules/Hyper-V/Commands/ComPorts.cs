namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class GetVMComPortBody : ComponentCmdlet
{
    public int? Number { get; set; }

    protected override void Process(VirtualMachine vm) => ForEach<int>(Number is { } one ? [one] : [1, 2], number => WriteObject(new VMComPort(vm, number)));
}

public abstract class SetVMComPortBody : ComponentCmdlet
{
    public VMComPort[] VMComPort { get; set; }
    public int Number { get; set; }
    public string Path { get; set; }
    public OnOffState? DebuggerMode { get; set; }

    protected override void Process()
    {
        if (VMComPort != null) ForEach(VMComPort, Change);
        else base.Process();
    }

    protected override void Process(VirtualMachine vm) => Change(new(vm, Number));

    void Change(VMComPort port)
    {
        if (!ShouldChange(port.Owner)) return;
        var settings = new Dictionary<string, object>();
        if (MyInvocation.BoundParameters.ContainsKey(nameof(Path))) settings[$"com{port.Number}_path"] = Path ?? "";
        if (DebuggerMode is { } mode) settings[$"com{port.Number}_debugger"] = mode == OnOffState.On;
        port.Owner.Change(more: BoundSettings(settings));
        PassThrough(port);
    }
}
