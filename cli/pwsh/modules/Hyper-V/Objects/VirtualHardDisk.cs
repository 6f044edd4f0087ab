using Microsoft.HyperV.PowerShell;

namespace Microsoft.Vhd.PowerShell;

public enum VhdFormat { Unknown = 0, VHD = 2, VHDX = 3, VHDSet = 4 }
public enum VhdType { Unknown = 0, Fixed = 2, Dynamic = 3, Differencing = 4 }

/// <summary>A virtual disk when it was read. Whatever its extension, it is a fixed VHD.</summary>
public sealed class VirtualHardDisk
{
    const ulong FooterBytes = 512;

    internal VirtualHardDisk(string node, JsonNode row, bool isAttached) =>
        (ComputerName, Path, Size, Attached) = (node, row.Str("full_path"), (ulong)row.Long("size_bytes"), isAttached);

    public string ComputerName { get; }
    public string Path { get; }
    [Constant] public VhdFormat VhdFormat => VhdFormat.VHD;
    [Constant] public VhdType VhdType => VhdType.Fixed;
    public ulong FileSize => Size + FooterBytes;
    public ulong Size { get; }
    [Constant] public ulong? MinimumSize => null;
    [Constant] public uint LogicalSectorSize => 512;
    [Constant] public uint PhysicalSectorSize => 512;
    [Constant] public uint BlockSize => 0;
    [Constant] public string ParentPath => "";
    [Constant] public uint? FragmentationPercentage => 0;
    [Constant] public uint Alignment => 1;
    public bool Attached { get; }
    [Constant] public uint? DiskNumber => null;
    [Constant] public uint? Number => null;
    [Hidden, Newtonsoft.Json.JsonIgnore] public object DiskIdentifier => Unmodelled.Read(this);
}
