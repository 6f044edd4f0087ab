namespace Hvlab.Windows;

/// <summary>The .avhd and .avhdx files of checkpoints, which the API lists in a strict lab. Their rows are like those of disks.</summary>
public static class CheckpointFiles
{
    public static IEnumerable<JsonNode> Of(JsonNode vm) => vm.Rows("checkpoint_files");

    public static bool Includes(JsonNode disk) => disk?["base_full_path"] != null;

    /// <summary>The file to which the guest writes in place of a disk, or null.</summary>
    public static JsonNode TopOf(JsonNode vm, string diskPath) => Of(vm).FirstOrDefault(file => file.Bool("active") && file.Str("base_full_path") == diskPath);

    /// <summary>The file at a path of a node, or null.</summary>
    public static JsonNode At(Api api, string path) => !path.Contains(".avhd", StringComparison.OrdinalIgnoreCase) ? null
        : api.List($"/vms").SelectMany(Of).FirstOrDefault(file => FileNameComparer.Same(file.Str("full_path"), path.Replace('/', '\\')));

    /// <summary>Windows lets a script change or copy such a file, even if that breaks the checkpoints.</summary>
    public static HvlabException Refusal(JsonNode file) => new("not-supported",
        $"{file.Str("full_path")} belongs to the checkpoints of VM {file.Str("vm")}, and hvlab only reads it: use Remove-VMSnapshot, Export-VM or Convert-VHD",
        ErrorCategory.NotImplemented, file.Str("full_path"));
}
