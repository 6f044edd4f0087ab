namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class CompareVMBody : MoveToNodeCmdlet
{
    public string Path { get; set; }
    public SwitchParameter Register { get; set; }
    public SwitchParameter Copy { get; set; }
    public string VhdDestinationPath { get; set; }
    public SwitchParameter GenerateNewId { get; set; }

    protected override void Process()
    {
        if (CompatibilityReport is { } report)
            Report(report.VM.Name, () => report.Planned?.Compare() ?? CompareMove(report.VM, report.Destination, report.VhdDestinationPath));
        else if (ParameterSetName is "Register" or "Copy") ForEachComputer(CompareImport);
        else base.Process();
    }

    protected override void Process(VirtualMachine vm)
    {
        var (target, folder) = Target(vm);
        Report(vm.Name, () => CompareMove(vm, target.Name, folder));
    }

    void CompareImport(Computer computer)
    {
        var importer = new Importer { Path = Path, Copy = Copy, VhdDestinationPath = VhdDestinationPath, VirtualMachinePath = VirtualMachinePath, GenerateNewId = GenerateNewId };
        var request = importer.Read(SessionState, computer);
        Report(request.Str("name"), new PlannedVM(importer, computer, request).Compare);
    }

    static VMCompatibilityReport CompareMove(VirtualMachine vm, string node, string folder)
    {
        var name = vm.CurrentName;
        var storage = folder == null ? null : Paths.OfFolder(vm.Api, node, folder);
        var comparison = storage == null || storage == vm.Row.Str("home")
            ? vm.Api.Get($"/vms/{name}/compatibility?to={node}")
            : vm.Api.Get($"/vms/{name}/compatibility?to={node}&storage={storage}");
        return new(vm, comparison)
        {
            OperationType = folder == null ? OperationType.MoveVirtualMachine : OperationType.MoveVirtualMachineAndStorage,
            Destination = node,
            Path = folder,
            VhdDestinationPath = folder,
        };
    }

    void Report(string name, Func<VMCompatibilityReport> compare)
    {
        if (ShouldProcess(name, "Compare-VM")) Run(name, _ => compare(), isOutput: true);
    }
}
