using System.Security.Cryptography;
using System.Text;

namespace Hvlab;

/// <summary>Compares and selects the names of objects: without case, after Unicode normalisation.</summary>
public static class Names
{
    /// <summary>The pattern for "no name was given". Unlike a "*" that a script passes, it never means the object named *.</summary>
    /// <remarks>It is a string of its own, which is recognised by reference.</remarks>
    public static readonly string All = new('*', 1);

    public static bool IsAll(string pattern) => ReferenceEquals(pattern, All);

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
    public static List<T> Select<T>(IEnumerable<T> all, Func<T, string> nameOf, string pattern, string code, string kind,
        Func<string, string, bool> isSame = null)
    {
        var items = all.ToList();
        if (IsAll(pattern)) return items;
        var named = Named(items, nameOf, pattern, isSame);
        var matching = Wildcard(pattern) is { } wildcard ? items.FindAll(one => wildcard.IsMatch(nameOf(one))) : null;
        if (named.Count == 0) return matching ?? throw HvlabException.Unknown(code, kind, pattern, items.Select(nameOf));
        if (pattern.AsSpan().ContainsAny('*', '?') && matching?.Except(named).Any() == true)
            Unmodelled.Warn($"'{pattern}' is a name, so it selects only what has that name, and not all that it matches as a pattern.");
        return named;
    }

    /// <summary>The items with this name, which is never a pattern. The exact spelling has precedence.</summary>
    public static List<T> Named<T>(List<T> items, Func<T, string> nameOf, string name, Func<string, string, bool> isSame = null) =>
        items.FindAll(one => nameOf(one) == name) is { Count: > 0 } exact ? exact : items.FindAll(one => (isSame ?? Same)(nameOf(one), name));

    /// <summary>The text as a pattern, or null if it has no wildcards or is malformed, as with an unclosed bracket.</summary>
    public static WildcardPattern Wildcard(string text)
    {
        if (text == null || !WildcardPattern.ContainsWildcardCharacters(text)) return null;
        var wildcard = new WildcardPattern(text, WildcardOptions.IgnoreCase | WildcardOptions.CultureInvariant);
        try
        {
            wildcard.IsMatch("");
            return wildcard;
        }
        catch (WildcardPatternException)
        {
            return null;
        }
    }

    /// <summary>Whether a name is the pattern, or matches it.</summary>
    public static bool Matches(string name, string pattern) => Same(name, pattern) || Wildcard(pattern)?.IsMatch(name) == true;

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
