using System.Runtime.InteropServices;
using Hvlab.Windows;

// What the setup module asks of Windows, answered from the node.
namespace Ansible.Windows.Setup;

public static class NativeMethods
{
    public static long GetTickCount64() => new Machine(Node.Current).BootTime is { } booted ? (long)(DateTime.Now - booted).TotalMilliseconds
        : throw new HvlabException("not-modelled", "only the lab's machine knows when its nodes started");
}

public sealed class DomainInfo
{
    public string Domain => Node.Domain;
    public int DomainRole => 3; // member server
    public bool PartOfDomain => true;
}

public sealed class OSVersionInfo
{
    public byte ProductType => 3; // server
}

public sealed class MemoryInfo
{
    readonly Machine machine = new(Node.Current);

    public long TotalPhysical => machine.Installation.Long("memory_bytes");

    /// <summary>A node that is in no cluster has no VMs.</summary>
    public long AvailablePhysical => (long?)machine.FreeMemoryBytes ?? TotalPhysical;
}

/// <summary>A node has no BIOS, so its date, version and serial number are left null.</summary>
public sealed class SMBIOSInfo
{
    public string Manufacturer => "hvlab";
    public string Model => "Emulated node";
    public string UUID => Names.StableId("machine", Node.Current).ToString().ToUpperInvariant();
    public bool ProcessorCountFound => true;
    public List<Tuple<int, int>> ProcessorInfo => [new(Processors, Processors)];

    static int Processors => Personality.LogicalProcessors(Node.Current);
}

public sealed class SystemInfo
{
    const int Amd64 = 9, Arm64 = 12;

    public string NetBIOSName => Node.Current.ToUpperInvariant();
    public int NumberOfProcessors => Personality.LogicalProcessors(Node.Current);
    public int ProcessorArchitecture => RuntimeInformation.OSArchitecture == Architecture.Arm64 ? Arm64 : Amd64;
}
