#nullable enable
namespace Hvlab.Windows;

/// <summary>On a volume every disk is a VHD. A strict lab shows one that is named .vhdx as Windows makes it.</summary>
public static class DiskFormat
{
    public const uint VhdxBlockBytes = 32 << 20;
    public const uint VhdxPhysicalSectorBytes = 4096;

    const long EmptyVhdxBytes = 4 << 20;

    /// <summary>A checkpoint's .avhdx is one too.</summary>
    public static bool IsVhdx(string path) => path.EndsWith("vhdx", StringComparison.OrdinalIgnoreCase);

    /// <summary>The length to show for a disk's file. The volume gives it only the space of the VHD.</summary>
    public static long ShownLength(string path, long fileBytes) =>
        IsVhdx(path) && Personality.IsStrict ? Math.Max(fileBytes, EmptyVhdxBytes) : fileBytes;
}
