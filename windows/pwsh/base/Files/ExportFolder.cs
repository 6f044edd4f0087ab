using System.IO;
using System.Text.Json;

namespace Hvlab.Windows;

/// <summary>Recognises the folder of an export, which may have been renamed. protocol/io/export_folder.py has the same rule.</summary>
public static class ExportFolder
{
    public const int ManifestBytesMax = 4 << 20;

    /// <summary>The file FOLDER.json, or else each NAME.json that describes a VM of that name.</summary>
    public static string[] Manifests(string folder)
    {
        var usual = Path.Join(folder, $"{Path.GetFileName(folder)}.json");
        return File.Exists(usual) ? new[] { usual } : Directory.GetFiles(folder, "*.json").Where(IsManifest).Order().ToArray();
    }

    internal static bool IsExport(string folder) => Manifests(folder).Length > 0;

    /// <summary>Whether a file is in an export's Virtual Hard Disks, where its disks have their second names.</summary>
    internal static bool IsSecondName(string real) =>
        Path.GetDirectoryName(real) is var folder && Path.GetFileName(folder) == VMLayout.HardDisks && IsExport(Path.GetDirectoryName(folder));

    /// <summary>Whether a configuration file is an export's. Beside a VM's own, FOLDER.json may be any file of a script.</summary>
    internal static bool HasConfiguration(string real) => Manifests(Path.GetDirectoryName(Path.GetDirectoryName(real))).Any(IsManifest);

    internal static string VMOf(string manifest) => $"{JsonNode.Parse(File.ReadAllText(manifest))["name"]}";

    internal static bool IsManifest(string file)
    {
        try
        {
            return VolumeMirror.LengthOf(file) is > 0 and <= ManifestBytesMax && JsonNode.Parse(File.ReadAllText(file)) is JsonObject manifest
                && manifest.ContainsKey("memory_bytes") && VMLayout.FileName($"{manifest["name"]}") == Path.GetFileNameWithoutExtension(file);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or JsonException or ArgumentException)
        {
            return false;
        }
    }
}
