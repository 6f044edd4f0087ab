namespace Microsoft.HyperV.PowerShell;

public sealed partial class VMMemory : VMComponentObject
{
    internal VMMemory(VirtualMachine vm) : base(vm) { }

    public long Startup => Owner.MemoryStartup;
    public override string Name => "Memory";
    public bool DynamicMemoryEnabled => Owner.DynamicMemoryEnabled;
    public long Minimum => Owner.MemoryMinimum;
    public long Maximum => Owner.MemoryMaximum;
    public int Buffer => (int)Row.Long("memory_buffer");
    public int Priority => (int)Row.Long("memory_priority");

    /// <summary>Warn of changed settings that do less than on Windows, or that its version lacks.</summary>
    internal static void WarnOfLimits(PSCmdlet cmdlet, VirtualMachine vm, Dictionary<string, object> changed)
    {
        if (changed?.GetValueOrDefault("dynamic_memory") is true && vm.Row.Str("guest") == "linux")
            Unmodelled.Ignore(cmdlet, $"The Linux guest of VM {vm.Name} has no balloon driver, so it keeps its startup memory.");
        if (changed?.ContainsKey("memory_minimum") == true && !vm.Api.Supports("minimum_memory"))
        {
            const string message = "Windows Server 2008 R2 has no minimum memory below the startup memory. hvlab applies it all the same.";
            Gaps.Record(GapKind.NotOnWindows, cmdlet.MyInvocation.MyCommand.Name, message);
            cmdlet.WriteWarning(message);
        }
    }
}

public sealed partial class VMProcessor : VMComponentObject
{
    internal VMProcessor(VirtualMachine vm) : base(vm) { }

    public long Count => Owner.ProcessorCount;
    public bool CompatibilityForMigrationEnabled => Row.Bool("compatible");
    public override string Name => "Processor";
}

public sealed class VMComPort : VMComponentObject
{
    internal VMComPort(VirtualMachine vm, int number) : base(vm) => Number = number;

    internal int Number { get; }

    public override string Name => $"COM {Number}";
    public override string Id => $@"{base.Id}\{Number - 1}";
    public string Path => Row.Str($"com{Number}_path");
    public OnOffState DebuggerMode => Row.Bool($"com{Number}_debugger") ? OnOffState.On : OnOffState.Off;
}

public sealed partial class VMFloppyDiskDrive : VMComponentObject
{
    internal VMFloppyDiskDrive(VirtualMachine vm) : base(vm) { }

    public override string Name => "Diskette Drive";
    public string Path => null;
}

public sealed partial class VMVideo : VMComponentObject
{
    internal VMVideo(VirtualMachine vm) : base(vm) { }

    public override string Name => "Video";
}
