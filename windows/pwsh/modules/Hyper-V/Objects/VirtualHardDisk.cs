using Microsoft.HyperV.PowerShell;
using Microsoft.HyperV.PowerShell.Commands;

namespace Microsoft.Vhd.PowerShell;

/// <summary>A virtual disk when it was read. A node reads its file when one of those properties is first needed.</summary>
public sealed partial class VirtualHardDisk
{
    /// <summary>The smallest file of a dynamic disk that has a block of data.</summary>
    const ulong DataBytesMin = 2 << 20;

    readonly JsonNode row;
    readonly Lazy<JsonNode> file;
    readonly bool isRealFile;

    internal VirtualHardDisk(Computer computer, JsonNode row, bool isAttached)
    {
        (ComputerName, this.row, Attached) = (computer.Name, row, isAttached || row["mounted_on"] != null);
        file = new(() => Details(computer, $"{row.Str("volume")}/{row.Str("path")}"));
    }

    internal VirtualHardDisk(Computer computer, Hvlab.Windows.RealDisk real) : this(computer, real.Row, isAttached: false)
    {
        file = new(real.Row);
        isRealFile = true;
    }

    internal static JsonNode Details(Computer computer, string path, string check = "false") =>
        computer.Cluster.RequiringQuorum.Get($"/vhds/details?path={path}&check={check}");

    public string ComputerName { get; }
    public string Path => Hvlab.Windows.DataDrives.Show(row.Str("full_path"));
    public VhdFormat VhdFormat => Enum.Parse<VhdFormat>(row.Str("format"), true);
    public VhdType VhdType => Enum.Parse<VhdType>(row.Str("kind"), true);
    public ulong FileSize => (ulong)Hvlab.Windows.DiskFormat.ShownLength(Path, (long)FileBytes);
    ulong FileBytes => (ulong?)file.Value["file_bytes"] ?? (VhdType == VhdType.Fixed && file.Value["problem"] == null ? Size + 512 : 0);
    public ulong Size => (ulong)row.Long("size_bytes");
    public uint BlockSize => VhdType switch
    {
        VhdType.Fixed => 0,
        VhdType.Dynamic when !isRealFile => ByFormat(BlockBytes, Hvlab.Windows.DiskFormat.VhdxBlockBytes),
        _ => BlockBytes,
    };
    uint BlockBytes => (uint?)file.Value["block_bytes"] ?? 0;
    public uint PhysicalSectorSize => ByFormat(512, Hvlab.Windows.DiskFormat.VhdxPhysicalSectorBytes);
    public string ParentPath => Hvlab.Windows.DataDrives.Show(row.Str("parent_full_path")) ?? "";
    public bool Attached { get; }

    /// <summary>Windows has none for a disk without partitions, which only a dynamic disk without data is known to be.</summary>
    internal ulong? OwnMinimumSize
    {
        get
        {
            if (!IsBlank) Unmodelled.ReadIfNamed(this, nameof(MinimumSize), "it does not read partition tables");
            return null;
        }
    }

    bool IsBlank => VhdType == VhdType.Dynamic && !file.Value.Bool("in_use") && !Attached && (ulong?)file.Value["file_bytes"] is null or < DataBytesMin;

    internal uint? OwnFragmentationPercentage => Personality.IsStrict && IsBlank ? 0
        : DerivedProperty.Default<uint?>(this, null, nameof(FragmentationPercentage));

    internal uint? OwnDiskNumber(string property)
    {
        if (row["mounted_on"] != null) Unmodelled.ReadIfNamed(this, property, "a mounted disk is no disk of the node");
        return null;
    }

    public string DiskIdentifier => file.Value.Str("identifier")?.ToUpperInvariant();

    uint ByFormat(uint ofVhd, uint ofVhdx, [System.Runtime.CompilerServices.CallerMemberName] string property = null) =>
        VhdFormat != VhdFormat.VHDX ? ofVhd
        : Personality.IsStrict ? ofVhdx
        : DerivedProperty.DiffersFrom("2008r2", this, ofVhd, property);
}
