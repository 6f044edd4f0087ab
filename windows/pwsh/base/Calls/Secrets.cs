#nullable enable
using System.Collections;
using System.Text.RegularExpressions;

namespace Hvlab;

/// <summary>The secrets among the arguments of one call. A secret is known by the name that it is given with.</summary>
sealed class Secrets
{
    public const string Mask = "***";

    const int DepthMax = 4;

    /// <summary>A shorter secret is likely to occur by chance within other words.</summary>
    const int DistinctiveLength = 4;

    static readonly string[] Words = ["password", "passphrase", "secret", "token", "key", "credential"];

    readonly HashSet<string> texts = [];

    public static bool IsSecretName(string name) =>
        Words.Any(word => name.Contains(word, StringComparison.OrdinalIgnoreCase));

    /// <summary>Whether an argument that no parameter took, such as -Password or -Pass:, announces a secret.</summary>
    public static bool IsSecretOption(object? argument)
    {
        var option = Regex.Match(TextOf(argument) ?? "", @"^[-–—―/]{1,2}(\w[\w-]*):?$");
        var name = option.Groups[1].Value;
        var isAbbreviation = Words.Any(word => word.StartsWith(name, StringComparison.OrdinalIgnoreCase));
        return option.Success && (isAbbreviation || IsSecretName(name));
    }

    /// <summary>Remember a secret, or all that a list or a table holds.</summary>
    public void Add(object? value, int depth = 0)
    {
        if (value is PSObject wrapper) value = wrapper.BaseObject;
        if (TextOf(value) is { Length: > 0 } text) texts.Add(text);
        if (depth == DepthMax || value is byte[]) return;
        var items = (value as IDictionary)?.Values ?? value as IList ?? (IEnumerable?)(value as JsonArray);
        foreach (var item in items ?? Array.Empty<object>()) Add(item, depth + 1);
    }

    /// <summary>Mask the secrets in a message. The longest go first, because they may contain others.</summary>
    public string Redact(string message)
    {
        foreach (var text in texts.OrderByDescending(text => text.Length))
        {
            message = text.Length >= DistinctiveLength
                ? message.Replace(text, Mask)
                : Regex.Replace(message, $@"(?<!\w){Regex.Escape(text)}(?!\w)", Mask);
        }
        return message;
    }

    static string? TextOf(object? value) => value switch
    {
        PSObject wrapper => TextOf(wrapper.BaseObject),
        string or JsonValue or int or long => value.ToString(),
        _ => null,
    };
}
