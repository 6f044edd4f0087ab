namespace Hvlab;

/// <summary>Reads fields of API responses. A missing or null field gives null, 0, false or nothing.</summary>
public static class Json
{
    public static string Str(this JsonNode row, string key) => row?[key]?.ToString();

    public static long Long(this JsonNode row, string key) =>
        row?[key] is not JsonValue value ? 0 : value.TryGetValue(out long whole) ? whole : (long)(double)value;

    public static double Double(this JsonNode row, string key) => (double?)row?[key] ?? 0;

    public static bool Bool(this JsonNode row, string key) => (bool?)row?[key] ?? false;

    public static IEnumerable<JsonNode> Rows(this JsonNode row, string key) => row?[key] as JsonArray ?? [];

    /// <summary>Combines a list of flag names.</summary>
    public static T Flags<T>(this JsonNode row, string key) where T : struct, Enum =>
        row.Strings(key) is { Length: > 0 } names ? Enum.Parse<T>(string.Join(',', names)) : default;

    public static string[] Strings(this JsonNode row, string key) => row.Rows(key).Select(one => one?.ToString()).ToArray();
}

/// <summary>An object that chooses the fields that `hvlab shell --json` prints for it.</summary>
public interface IJsonView
{
    IDictionary<string, object> ToJson();
}
