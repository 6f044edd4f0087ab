using System.IO;

namespace Hvlab;

/// <summary>What Windows has, and its state in hvlab: the files of windows/pwsh/catalogue. A part is read on first use.</summary>
public static class Catalogue
{
    /// <summary>The parts from which a module of that name is declared.</summary>
    public static readonly string[] ModuleNames = ["Hyper-V", "FailoverClusters"];

    static readonly Dictionary<string, List<CatalogueRow>> parts = [];

    /// <summary>The variable is set with PSModulePath, which a script may replace.</summary>
    static string Folder => Environment.GetEnvironmentVariable("HVLAB_CATALOGUE");

    internal static string[] Files(string part)
    {
        var folder = $"{Folder}/{part}";
        var files = Directory.Exists(folder) ? Directory.GetFiles(folder, "*.txt") : [];
        Array.Sort(files, StringComparer.Ordinal);
        return files;
    }

    /// <summary>The rows of a module's part, or of the part "host".</summary>
    public static List<CatalogueRow> Rows(string part)
    {
        lock (parts)
        {
            if (parts.TryGetValue(part, out var rows)) return rows;
            rows = [];
            foreach (var file in Files(part)) rows.AddRange(CatalogueText.Parse(File.ReadAllText(file), file));
            foreach (var row in rows) ExpandGroups(row, rows);
            return parts[part] = rows;
        }
    }

    /// <summary>The row with this name or alias, or else the first whose name is a wildcard that matches, or null.</summary>
    public static CatalogueRow Find(string part, string kind, string name)
    {
        var rows = Rows(part).FindAll(row => row.Kind == kind);
        return rows.Find(row => row.IsSpelled(name))
            ?? rows.Find(row => row.Name.Contains('*') && WildcardPattern.Get(row.Name, WildcardOptions.IgnoreCase).IsMatch(name));
    }

    public static CatalogueRow Cmdlet(string name) => ModuleNames.Select(module => Find(module, "cmdlet", name)).FirstOrDefault(row => row != null);

    /// <summary>Replace each row `use NAME` with the parameters of `group NAME`, which take on that row's options.</summary>
    static void ExpandGroups(CatalogueRow owner, List<CatalogueRow> rows)
    {
        foreach (var use in owner.Children.FindAll(child => child.Kind == "use"))
        {
            var group = rows.Find(row => row.Kind == "group" && row.Name == use.Name)
                ?? throw new FormatException($"{owner.Name} uses the group {use.Name}, which the catalogue lacks");
            owner.Children.Remove(use);
            foreach (var member in group.Children)
            {
                var parameter = member.With(use.Options);
                parameter.Children.AddRange(use.Children);
                owner.Children.Add(parameter);
            }
        }
    }
}
