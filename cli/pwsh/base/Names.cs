using System.Security.Cryptography;
using System.Text;

namespace Hvlab;

/// <summary>Compares and selects names as the API does: without case, after Unicode normalisation.</summary>
public static class Names
{
    public static bool Same(string one, string other) =>
        one == null || other == null ? one == other : Fold(one) == Fold(other);

    /// <summary>The known name that is most likely meant, or null if none is close.</summary>
    public static string Nearest(string name, IEnumerable<string> known)
    {
        var wanted = Fold(name ?? "");
        return known.Where(one => one != null)
            .Select(one => (Name: one, Distance: Distance(wanted, Fold(one))))
            .Where(one => one.Distance <= Math.Max(one.Name.Length, wanted.Length) / 2)
            .OrderBy(one => one.Distance).Select(one => one.Name).FirstOrDefault();
    }

    /// <summary>The items with this name, or else those that match it as a wildcard pattern.</summary>
    /// <exception cref="HvlabException">A name without wildcards matches nothing.</exception>
    public static List<T> Select<T>(IEnumerable<T> all, Func<T, string> nameOf, string pattern, string code, string kind)
    {
        var items = all.ToList();
        var found = items.FindAll(one => nameOf(one) == pattern);
        if (found.Count == 0) found = items.FindAll(one => Same(nameOf(one), pattern));
        if (found.Count > 0) return found;
        if (pattern != null && WildcardPattern.ContainsWildcardCharacters(pattern))
        {
            try
            {
                var wildcard = new WildcardPattern(pattern, WildcardOptions.IgnoreCase | WildcardOptions.CultureInvariant);
                return items.FindAll(one => wildcard.IsMatch(nameOf(one)));
            }
            catch (WildcardPatternException)
            {
                // An unclosed bracket: it is a name, and there is no such name.
            }
        }
        throw HvlabException.Unknown(code, kind, pattern, items.Select(nameOf));
    }

    /// <summary>A GUID that depends only on these parts.</summary>
    public static Guid StableId(params string[] parts) =>
        new(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\0', parts))).AsSpan(0, 16));

    static string Fold(string name)
    {
        try { return name.Normalize().ToUpperInvariant(); }
        catch (ArgumentException) { return name; } // not valid Unicode
    }

    /// <summary>The Levenshtein distance.</summary>
    static int Distance(string one, string other)
    {
        var row = Enumerable.Range(0, other.Length + 1).ToArray();
        foreach (var letter in one)
        {
            var diagonal = row[0]++;
            for (var at = 1; at <= other.Length; at++)
            {
                var replace = diagonal + (letter == other[at - 1] ? 0 : 1);
                diagonal = row[at];
                row[at] = Math.Min(replace, Math.Min(row[at], row[at - 1]) + 1);
            }
        }
        return row[^1];
    }
}
