using System.IO;
using System.Text.Json;

namespace Hvlab.Windows;

/// <summary>Named objects of one kind that a node only stores. Each is a file on its drive. Names ignore case.</summary>
public sealed class NodeRecords<T>(string node, string kind)
{
    readonly string folder = Path.Join(SystemDrive.Root(node), "Windows/System32/config", kind);

    string FileOf(string name) => Path.Join(folder, $"{Names.StableId(name.ToUpperInvariant())}.json");

    public IEnumerable<T> All => !Directory.Exists(folder) ? []
        : Directory.GetFiles(folder, "*.json").Select(file => JsonSerializer.Deserialize<T>(File.ReadAllText(file)));

    public T Find(string name) => File.Exists(FileOf(name)) ? JsonSerializer.Deserialize<T>(File.ReadAllText(FileOf(name))) : default;

    /// <summary>Store a new object. `code` and `noun` are for the error if the name is taken.</summary>
    public void Add(string name, T value, string code, string noun)
    {
        if (File.Exists(FileOf(name))) throw new HvlabException(code, $"{node} already has a {noun} named {name}", ErrorCategory.ResourceExists, name);
        Put(name, value);
    }

    public void Put(string name, T value)
    {
        Directory.CreateDirectory(folder);
        File.WriteAllText($"{FileOf(name)}.new", JsonSerializer.Serialize(value));
        File.Move($"{FileOf(name)}.new", FileOf(name), overwrite: true);
    }

    public void Remove(string name) => File.Delete(FileOf(name));
}
