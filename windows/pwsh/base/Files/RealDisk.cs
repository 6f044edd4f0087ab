using System.IO;
using Microsoft.Win32.SafeHandles;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Hvlab.Windows;

/// <summary>A real VHD or VHDX file that a script has put on drive C:, such as one of an export.</summary>
public sealed class RealDisk
{
    const int FooterBytes = 512, RegionTableAt = 192 << 10, TableBytes = 64 << 10, EntryBytes = 32;
    const int FirstHeaderAt = 64 << 10, SecondHeaderAt = 128 << 10, LogSectorBytes = 4096;
    const int FixedVhd = 2, DynamicVhd = 3, DifferencingVhd = 4, VhdxIsAllocated = 1, VhdxHasParent = 2;

    static readonly Guid MetadataRegion = new("8B7CA206-4790-4B9A-B8FE-575F050F886E"), FileParameters = new("CAA16737-FA36-4D43-B3B6-33F0AA44E76B"),
        VirtualDiskSize = new("2FA54224-CD1B-4876-B211-5DBED83BF4B8"), VirtualDiskId = new("BECA12AB-B2E6-4523-93EF-C309E000C746");

    readonly string real, shown;

    RealDisk(string real, string shown)
    {
        (this.real, this.shown) = (real, shown);
        using var file = File.OpenHandle(real);
        var format = Read(file, 0, 8).AsSpan().SequenceEqual("vhdxfile"u8) ? "vhdx" : "vhd";
        var row = format == "vhdx" ? DescribeVhdx(file) : DescribeVhd(file);
        row["full_path"] = shown;
        row["format"] = format;
        row["file_bytes"] = RandomAccess.GetLength(file);
        Row = JsonNode.Parse(row.ToJsonString()); // only a parsed number converts to any integer type
        if (!FileNameComparer.Same(Path.GetExtension(real), $".{format}"))
            throw new HvlabException("bad-path", $"{shown} is a {format.ToUpperInvariant()} file: give it the extension .{format}", ErrorCategory.InvalidArgument, shown);
    }

    /// <summary>What its headers say, in the fields that the API has for a disk.</summary>
    public JsonNode Row { get; }

    /// <summary>Whether it is part of an export, which a cmdlet that only reads must leave as it is.</summary>
    public bool IsExported => ExportFolder.IsExport(Path.GetDirectoryName(real)) || ExportFolder.IsSecondName(real);

    /// <summary>The ordinary file of a path as a disk, or null. Throws, naming the file as `shown`, if hvlab cannot use it.</summary>
    public static RealDisk At(PathTarget target, string shown) =>
        FileCalls.Unfiltered(() => File.Exists(target.OrdinaryFile) ? new RealDisk(target.OrdinaryFile, shown) : null);

    /// <summary>Create a disk of the lab with its content. `location` is a path for the API.</summary>
    public JsonNode CopyTo(Api api, string location, string kind = null) =>
        api.Post($"/vhds/import", new { path = location, file = real, size = Row.Long("size_bytes"), kind = kind ?? Row.Str("kind") });

    /// <summary>Run a request on a copy in the lab, which replaces the file only if the request succeeds and `adopts` is set.</summary>
    public T WithCopy<T>(Api api, string location, Func<T> request, bool adopts)
    {
        if (FileCalls.Unfiltered(() => ExportFolder.IsExport(Path.GetDirectoryName(real))))
            throw new HvlabException("bad-path", $"{shown} belongs to an export: use a copy, or the file in {VMLayout.HardDisks}")
            {
                IsLabLimit = true,
            };
        Changes.Untracked(() => CopyTo(api, location));
        T result;
        try { result = request(); }
        catch (Exception error)
        {
            DeleteCopy(api, location, outcome: error.Message);
            throw;
        }
        if (adopts) FileCalls.Tell(DeleteFile);
        else DeleteCopy(api, location, outcome: $"{shown} was read.");
        return result;
    }

    void DeleteFile()
    {
        File.Delete(real);
        VolumeSpace.Touch(SystemDrive.ToWindows(real));
        VolumeMirror.Expire();
    }

    void DeleteCopy(Api api, string location, string outcome)
    {
        try
        {
            api.Check("DELETE", $"/vhds?path={location}"); // a request whose outcome is unknown may have given it to a VM
            Changes.Untracked(() => api.Post($"/vhds/delete", new { path = location })); // unlike DELETE, this frees the path at once
        }
        catch (HvlabException error)
        {
            var message = $"{outcome} The file {shown} is unchanged, but the lab still has a copy of it as the disk {location}: {error.Message}";
            throw new HvlabException("partly-done", message, error.Category, shown);
        }
    }

    JsonObject DescribeVhd(SafeFileHandle file)
    {
        var footer = Read(file, RandomAccess.GetLength(file) - FooterBytes, FooterBytes);
        if (!footer.AsSpan().StartsWith("conectix"u8)) throw Damaged("it has neither the signature of a VHDX nor the footer of a VHD");
        var sum = footer[..64].Concat(footer[68..]).Sum(value => (int)value);
        if (ReadInt32BigEndian(footer.AsSpan(64)) != ~sum) throw Damaged("its footer has a wrong checksum");
        var type = ReadInt32BigEndian(footer.AsSpan(60));
        if (type == DifferencingVhd) throw Differencing();
        if (type is not (FixedVhd or DynamicVhd)) throw Damaged($"it has the unknown disk type {type}");
        var headerAt = ReadInt64BigEndian(footer.AsSpan(16));
        return new()
        {
            ["kind"] = type == FixedVhd ? "fixed" : "dynamic",
            ["size_bytes"] = ReadInt64BigEndian(footer.AsSpan(48)),
            ["block_bytes"] = type == FixedVhd ? 0 : ReadUInt32BigEndian(Read(file, headerAt + 32, 4)),
            ["identifier"] = new Guid(footer.AsSpan(68, 16), bigEndian: true).ToString(),
        };
    }

    JsonObject DescribeVhdx(SafeFileHandle file)
    {
        if (HasLogToReplay(file)) throw Damaged("its log must be replayed", remedy: "Run qemu-img check -r all on it.");

        // Both tables of a VHDX have entries that begin with an id and an offset.
        byte[] Entry(long tableAt, int first, Guid id) =>
            Read(file, tableAt + first, TableBytes).Chunk(EntryBytes).FirstOrDefault(entry => new Guid(entry[..16]) == id)
            ?? throw Damaged("its metadata is missing");

        var region = BitConverter.ToInt64(Entry(RegionTableAt, 16, MetadataRegion), 16);
        byte[] Item(Guid id) => Read(file, region + BitConverter.ToUInt32(Entry(region, EntryBytes, id), 16), 16);

        var parameters = Item(FileParameters);
        var flags = BitConverter.ToUInt32(parameters, 4);
        if ((flags & VhdxHasParent) != 0) throw Differencing();
        return new()
        {
            ["kind"] = (flags & VhdxIsAllocated) != 0 ? "fixed" : "dynamic",
            ["size_bytes"] = BitConverter.ToInt64(Item(VirtualDiskSize)),
            ["block_bytes"] = BitConverter.ToUInt32(parameters),
            ["identifier"] = new Guid(Item(VirtualDiskId)).ToString(),
        };
    }

    /// <summary>Whether the log has an entry with the id that the newer header gives it, as after a power cut.</summary>
    static bool HasLogToReplay(SafeFileHandle file)
    {
        var header = new[] { Read(file, FirstHeaderAt, 80), Read(file, SecondHeaderAt, 80) }
            .Where(one => one.AsSpan().StartsWith("head"u8)).MaxBy(one => BitConverter.ToUInt64(one, 8));
        var id = header == null ? Guid.Empty : new Guid(header[48..64]);
        if (id == Guid.Empty) return false;
        var (length, start) = (BitConverter.ToUInt32(header, 68), BitConverter.ToInt64(header, 72));
        for (long at = 0; at < length; at += LogSectorBytes)
        {
            var entry = Read(file, start + at, 48);
            if (entry.AsSpan().StartsWith("loge"u8) && new Guid(entry[32..]) == id) return true;
        }
        return false;
    }

    /// <summary>What lies outside the file reads as zeros.</summary>
    static byte[] Read(SafeFileHandle file, long offset, int length)
    {
        var bytes = new byte[length];
        if (offset >= 0 && offset < RandomAccess.GetLength(file)) RandomAccess.Read(file, bytes, offset);
        return bytes;
    }

    HvlabException Damaged(string cause, string remedy = "Restore it from an export or a copy.") =>
        new("damaged-vhd", $"{shown} is not a usable virtual disk: {cause}. {remedy}", ErrorCategory.InvalidData, shown);

    HvlabException Differencing() => new("not-supported",
        $"{shown} is a differencing disk from outside the lab, which hvlab cannot open: make one disk of it and its parents, with Convert-VHD on Windows.",
        ErrorCategory.NotImplemented, shown);
}
