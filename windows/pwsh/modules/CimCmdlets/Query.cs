using System.Globalization;
using System.Text.RegularExpressions;

namespace Hvlab.Cim;

/// <summary>A WQL query: SELECT properties FROM class WHERE condition.</summary>
/// <param name="Properties">Null for all.</param>
public sealed record Query(string Class, string[] Properties, string Condition)
{
    public static Query Parse(string text)
    {
        var match = Regex.Match(text, @"^\s*select\s+(.+?)\s+from\s+(\w+)(?:\s+where\b(.+?))?\s*$", RegexOptions.IgnoreCase | RegexOptions.Singleline);
        if (!match.Success) throw Invalid("expected SELECT properties FROM class, with an optional WHERE condition");
        return new(match.Groups[2].Value, match.Groups[1].Value.Split(',', StringSplitOptions.TrimEntries), match.Groups[3].Success ? match.Groups[3].Value : null);
    }

    public static HvlabException Invalid(string why) =>
        new HvlabException("invalid-query", $"Invalid query: {why}", ErrorCategory.InvalidArgument).WithHResult(0x80041017);
}

/// <summary>A WQL query: ASSOCIATORS OF {path} or REFERENCES OF {path}, with conditions such as ResultClass = Name.</summary>
public sealed record AssociationQuery(bool WantsReferences, string Path, string Conditions)
{
    const string Known = @"\b(ResultClass|AssocClass|ResultRole|Role)\s*=\s*(\w+)";
    const RegexOptions Options = RegexOptions.IgnoreCase | RegexOptions.Singleline;

    /// <summary>Returns null for another kind of query.</summary>
    public static AssociationQuery Parse(string text)
    {
        var match = Regex.Match(text, @"^\s*(associators|references)\s+of\s*\{\s*(.+?)\s*\}\s*(?:where\b([^{}]+))?$", Options);
        if (!match.Success) return null;
        if (Regex.Replace(match.Groups[3].Value, Known, "", Options).Trim() is { Length: > 0 } rest)
            throw Query.Invalid($"expected ResultClass, AssocClass, ResultRole or Role, not {rest}");
        return new(Names.Same(match.Groups[1].Value, "references"), match.Groups[2].Value, match.Groups[3].Value);
    }

    public string this[string name] => Regex.Matches(Conditions, Known, Options).LastOrDefault(one => Names.Same(one.Groups[1].Value, name))?.Groups[2].Value;
}

/// <summary>Parses a WHERE condition: comparisons, LIKE and IS NULL, joined by NOT, AND, OR and parentheses.</summary>
public sealed class Condition
{
    /// <summary>Tests an instance, given the means to read its properties.</summary>
    public delegate bool Test(Func<string, object> property);

    public const string Quoted = """'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*["]""";

    readonly Queue<string> tokens;

    Condition(string text) =>
        tokens = new(Regex.Matches(text, Quoted + @"|-?\w+(?:\.\d+)?|<>|[<>!]=|\S").Select(match => match.Value));

    public static Test Parse(string text)
    {
        if (string.IsNullOrWhiteSpace(text)) return _ => true;
        var parser = new Condition(text);
        var test = parser.Or();
        return parser.tokens.TryPeek(out var rest) ? throw Query.Invalid($"unexpected {rest}") : test;
    }

    Test Or()
    {
        var left = And();
        if (!Accept("or")) return left;
        var right = Or();
        return property => left(property) | right(property);
    }

    Test And()
    {
        var left = Factor();
        if (!Accept("and")) return left;
        var right = And();
        return property => left(property) & right(property);
    }

    Test Factor()
    {
        if (Accept("not")) return Negate(Factor());
        if (!Accept("(")) return Comparison();
        var inner = Or();
        return Accept(")") ? inner : throw Query.Invalid("a parenthesis is not closed");
    }

    Test Comparison()
    {
        var name = Next();
        if (!Regex.IsMatch(name, @"^[^\W\d]\w*$")) throw Query.Invalid($"expected a property, not {name}");
        if (Accept("is")) return Accept("not") ? Negate(Compare(name, "=", Literal())) : Compare(name, "=", Literal());
        if (Accept("not")) return Accept("like") ? Negate(Like(name, Literal())) : throw Query.Invalid("expected LIKE after NOT");
        return Accept("like") ? Like(name, Literal()) : Compare(name, Next(), Literal());
    }

    static Test Negate(Test test) => property => !test(property);

    static Test Like(string name, string pattern)
    {
        var parts = Regex.Matches(pattern ?? "", @"\[\^?[^\]]+\]|.", RegexOptions.Singleline).Select(match => match.Value switch
        {
            "%" => ".*",
            "_" => ".",
            ['[', _, ..] set => set.Replace(@"\", @"\\"),
            var letter => Regex.Escape(letter),
        });
        Regex regex;
        try { regex = new Regex($"^{string.Concat(parts)}$", RegexOptions.IgnoreCase | RegexOptions.Singleline); }
        catch (ArgumentException) { throw Query.Invalid($"'{pattern}' is not a pattern"); }
        return property => property(name) is { } value && regex.IsMatch(value.ToString());
    }

    static Test Compare(string name, string comparison, string literal)
    {
        Func<int, bool> holds = comparison switch
        {
            "=" => order => order == 0,
            "<>" or "!=" => order => order != 0,
            "<" => order => order < 0,
            "<=" => order => order <= 0,
            ">" => order => order > 0,
            ">=" => order => order >= 0,
            _ => throw Query.Invalid($"expected a comparison such as = or LIKE, not {comparison}"),
        };
        return property =>
        {
            var value = property(name);
            if (literal == null) return holds(value == null ? 0 : 1);
            return value == null ? comparison is "<>" or "!=" : holds(Order(name, value, literal));
        };
    }

    static int Order(string name, object value, string literal)
    {
        try
        {
            return value switch
            {
                string text => string.Compare(text, literal, StringComparison.OrdinalIgnoreCase),
                Located reference => Names.Same(literal, reference.Path) ? 0 : string.Compare(reference.RelativePath, literal, StringComparison.OrdinalIgnoreCase),
                bool flag => flag.CompareTo(literal is "1" || (literal is not "0" && bool.Parse(literal))),
                DateTime time => time.CompareTo(DateTime.Parse(literal, CultureInfo.InvariantCulture)),
                _ => Convert.ToDecimal(value).CompareTo(decimal.Parse(literal, CultureInfo.InvariantCulture)),
            };
        }
        catch (Exception error) when (error is FormatException or OverflowException or InvalidCastException)
        {
            throw Query.Invalid($"{name} cannot be compared with '{literal}'");
        }
    }

    /// <summary>A literal's text, or null for NULL.</summary>
    string Literal() => Next() switch
    {
        ['\'' or '"', .. var text, _] => Regex.Replace(text, @"\\(.)", "$1"),
        var word when Names.Same(word, "null") => null,
        var word when bool.TryParse(word, out _) || decimal.TryParse(word, CultureInfo.InvariantCulture, out _) => word,
        var word => throw Query.Invalid($"expected a number or a quoted string, not {word}"),
    };

    string Next() => tokens.TryDequeue(out var token) ? token : throw Query.Invalid("the condition is incomplete");

    bool Accept(string word) => tokens.TryPeek(out var token) && Names.Same(token, word) && tokens.TryDequeue(out _);
}
