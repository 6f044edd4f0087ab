using System.Collections;
using System.Globalization;
using System.Security;

namespace Hvlab;

/// <summary>An object that can give its name for the call log without a request.</summary>
public interface ILoggedByName
{
    string LoggedName();
}

/// <summary>Converts the arguments of one call for the log: short, without secrets, and without running a getter.</summary>
sealed class CallArguments
{
    const int TextMax = 1000, ItemsMax = 64, DepthMax = 4;

    public Secrets Secrets { get; } = new();

    public JsonNode Convert(object value, bool isSecret = false, int depth = 0)
    {
        if (value is PSObject wrapper) value = wrapper.BaseObject;
        if (isSecret) Secrets.Add(value);
        return value switch
        {
            null => null,
            bool flag => flag,
            SwitchParameter flag => flag.IsPresent,
            _ when isSecret || value is SecureString or PSCredential => Secrets.Mask,
            int or long or uint or short or ushort or byte => System.Convert.ToInt64(value, CultureInfo.InvariantCulture),
            ulong number => number,
            JsonValue scalar => scalar.DeepClone(),
            string or IFormattable => Shorten(System.Convert.ToString(value, CultureInfo.InvariantCulture)),
            ILoggedByName named => named.LoggedName(),
            JsonObject fields => ConvertTable(fields.ToDictionary(), depth),
            IDictionary table when depth < DepthMax => ConvertTable(table, depth),
            IList or JsonArray when depth < DepthMax => ConvertList((IEnumerable)value, depth),
            _ => $"[{value.GetType().Name}]",
        };
    }

    JsonObject ConvertTable(IDictionary table, int depth)
    {
        // As in Set-ClusterParameter -Name PrimaryToken -Value ...
        var nameKey = table.Keys.OfType<string>().FirstOrDefault(key => Names.Same(key, "Name"));
        var valueIsSecret = nameKey != null && Secrets.IsSecretName($"{Convert(table[nameKey], depth: depth + 1)}");
        var converted = new JsonObject();
        foreach (DictionaryEntry entry in table)
        {
            var name = entry.Key.ToString();
            converted[name] = Convert(entry.Value, Secrets.IsSecretName(name) || (valueIsSecret && Names.Same(name, "Value")), depth + 1);
            if (converted.Count == ItemsMax) break;
        }
        return converted;
    }

    /// <summary>A cmdlet that hvlab refuses may take all its arguments as one list, with each name before its value.</summary>
    JsonArray ConvertList(IEnumerable items, int depth)
    {
        var converted = new JsonArray();
        var isSecret = false;
        foreach (var item in items.Cast<object>().Take(ItemsMax))
        {
            converted.Add(Convert(item, isSecret, depth + 1));
            isSecret = Secrets.IsSecretOption(item);
        }
        return converted;
    }

    /// <summary>The round trip replaces half a surrogate pair, which JSON cannot hold.</summary>
    public static string Shorten(string text) =>
        System.Text.Encoding.UTF8.GetString(System.Text.Encoding.UTF8.GetBytes(text.Length <= TextMax ? text : text[..TextMax] + "..."));
}
