namespace Microsoft.HyperV.PowerShell.Commands;

public abstract class SetVMBody : VMCmdlet
{
    public long? MemoryStartupBytes { get; set; }
    public long? ProcessorCount { get; set; }
    public string Notes { get; set; }
    public System.Collections.IDictionary Setting { get; set; }
    public string NewVMName { get; set; }
    public SwitchParameter StaticMemory { get; set; }
    public SwitchParameter DynamicMemory { get; set; }
    public CriticalErrorAction AutomaticCriticalErrorAction { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        if (StaticMemory && DynamicMemory)
            throw new HvlabException("bad-request", "-StaticMemory cannot be combined with -DynamicMemory", ErrorCategory.InvalidArgument);
        if (!ShouldChange(vm)) return;
        var settings = BoundSettings(Setting);
        if (AutomaticCriticalErrorAction == CriticalErrorAction.Pause && !vm.Api.Supports("storage_resiliency"))
        {
            WarnOfGap("-AutomaticCriticalErrorAction Pause is ignored: it requires personality 2016 or later.");
            settings.Remove("critical_error_action");
            if (settings.Count == 0) settings = null;
        }
        if (StaticMemory) (settings ??= [])["dynamic_memory"] = false;
        var rename = NewVMName != null && NewVMName != vm.CurrentName ? new { name = NewVMName } : null;
        if (rename != null) vm.Api.Check("POST", $"/vms/{vm.CurrentName}/rename", rename);
        vm.Change(MemoryStartupBytes, ProcessorCount, notes: MyInvocation.BoundParameters.ContainsKey(nameof(Notes)) ? Notes ?? "" : null, more: settings);
        VMMemory.WarnOfLimits(this, vm, settings);
        if (rename != null) vm.Api.Post($"/vms/{vm.CurrentName}/rename", rename);
        WarnOfProcessors(vm, ProcessorCount);
        PassThrough(vm);
    }
}

public abstract class GetVMMemoryBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(new VMMemory(vm));
}

public abstract class SetVMMemoryBody : ComponentCmdlet
{
    public VMMemory[] VMMemory { get; set; }
    public long? StartupBytes { get; set; }

    protected override VMComponentObject[] Components => VMMemory;

    protected override void Process(VirtualMachine vm)
    {
        if (!ShouldChange(vm)) return;
        vm.Change(memory: StartupBytes, more: BoundSettings());
        PowerShell.VMMemory.WarnOfLimits(this, vm, BoundSettings());
        PassThrough(new VMMemory(vm));
    }
}

public abstract class GetVMProcessorBody : ComponentCmdlet
{
    protected override void Process(VirtualMachine vm) => WriteObject(new VMProcessor(vm));
}

public abstract class SetVMProcessorBody : ComponentCmdlet
{
    public VMProcessor[] VMProcessor { get; set; }
    public long? Count { get; set; }
    public bool? CompatibilityForMigrationEnabled { get; set; }

    protected override VMComponentObject[] Components => VMProcessor;

    protected override void Process(VirtualMachine vm)
    {
        if (!ShouldChange(vm)) return;
        vm.Change(processors: Count, compatible: CompatibilityForMigrationEnabled, more: BoundSettings());
        WarnOfProcessors(vm, Count);
        PassThrough(new VMProcessor(vm));
    }
}
