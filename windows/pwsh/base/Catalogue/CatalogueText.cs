using System.Text;

namespace Hvlab;

/// <summary>Converts between the catalogue's text and its rows.</summary>
public static class CatalogueText
{
    const int Indent = 4;

    /// <param name="source">What to call the text in an error.</param>
    public static List<CatalogueRow> Parse(string text, string source)
    {
        List<CatalogueRow> ancestors = [new()];
        var lines = text.Split('\n');
        for (var index = 0; index < lines.Length; index++)
        {
            var line = lines[index].TrimStart(' ');
            if (string.IsNullOrWhiteSpace(line) || line[0] == '#') continue;
            var depth = Math.DivRem(lines[index].Length - line.Length, Indent, out var excess);
            try
            {
                if (excess != 0 || depth >= ancestors.Count) throw new FormatException($"indent by {Indent} spaces below the parent row");
                var row = ParseLine(line.TrimEnd());
                ancestors[depth].Children.Add(row);
                ancestors.RemoveRange(depth + 1, ancestors.Count - depth - 1);
                ancestors.Add(row);
            }
            catch (FormatException error)
            {
                throw new FormatException($"{source}, line {index + 1}: {error.Message}");
            }
        }
        return ancestors[0].Children;
    }

    static CatalogueRow ParseLine(string line)
    {
        var halves = line.Split(" -- ", 2);
        var words = Words(halves[0]);
        var row = new CatalogueRow { Kind = words.Dequeue(), Text = halves.Length == 2 ? halves[1] : null };
        if (row.Kind[0] is '-' or '.')
        {
            row.Name = row.Kind[1..];
            row.Kind = row.Kind[0] == '-' ? "parameter" : "property";
            if (words.Count > 0 && !IsState(words.Peek())) row.Type = words.Dequeue();
        }
        else if (row.Kind is not ("lenient" or "values") && words.Count > 0)
        {
            row.Name = words.Dequeue();
        }
        if (words.Count > 0 && IsState(words.Peek())) row.State = words.Dequeue();
        else if (row.Kind is "cmdlet" or "property") throw new FormatException($"{row.Name} needs a state, such as real");
        foreach (var word in words)
        {
            var pair = word.Split('=', 2);
            row.Options[pair[0]] = pair.Length == 2 ? pair[1] : null;
        }
        return row;
    }

    static bool IsState(string word) => word is "real" or "stored" or "ignored" or "constant" or "default" or "refused";

    /// <summary>Split at the spaces outside double quotes.</summary>
    static Queue<string> Words(string text)
    {
        var words = new Queue<string>();
        var isQuoted = false;
        for (int start = 0, end = 0; end <= text.Length; end++)
        {
            if (end < text.Length && text[end] == '"') isQuoted = !isQuoted;
            if (end < text.Length && (isQuoted || text[end] != ' ')) continue;
            if (end > start) words.Enqueue(text[start..end].Replace("\"", ""));
            start = end + 1;
        }
        return isQuoted ? throw new FormatException("a double quote is not closed") : words;
    }

    /// <summary>The text of a row, without the help that only Get-Help needs.</summary>
    internal static string Format(CatalogueRow row, int depth = 0)
    {
        if (row.Kind is "example" or "description") return "";
        var text = new StringBuilder().Append(' ', depth * Indent);
        text.Append(row.Kind == "parameter" ? "-" : $"{row.Kind} ").Append($"{row.Name} {row.Type} {row.State}");
        foreach (var (option, value) in row.Options) text.Append(value == null ? $" {option}" : $" {option}=\"{value}\"");
        if (row.State == "refused" && row.Text != null) text.Append($" -- {row.Text}");
        text.Append('\n');
        foreach (var child in row.Children) text.Append(Format(child, depth + 1));
        return text.ToString();
    }
}
