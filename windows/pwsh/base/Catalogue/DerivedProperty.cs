using System.Runtime.CompilerServices;

namespace Hvlab;

/// <summary>The getters and setters of the properties that ModuleSource declares.</summary>
public static class DerivedProperty
{
    /// <summary>The value of a row's `value=`. Without one, it is zero, false, an empty text or list, or null.</summary>
    public static T Constant<T>(string text)
    {
        if (typeof(T) == typeof(string)) return (T)(object)(text ?? "");
        if (typeof(T).IsArray) return LanguagePrimitives.ConvertTo<T>(text?.Split(',') ?? []);
        if (text == null) return default;
        return LanguagePrimitives.ConvertTo<T>(bool.TryParse(text, out var flag) ? flag : text);
    }

    /// <summary>The value of a field of the object's row in the API.</summary>
    public static T Setting<T>(JsonNode field)
    {
        var text = field?.ToString();
        var type = Nullable.GetUnderlyingType(typeof(T)) ?? typeof(T);
        if (type.IsEnum && bool.TryParse(text, out var isOn)) text = isOn ? "On" : "Off";
        return Constant<T>(text);
    }

    public static T Default<T>(object owner, T value, [CallerMemberName] string property = null)
    {
        Gaps.RecordDefault(owner.GetType().Name, property);
        return value;
    }

    /// <summary>Warn that an assignment has no effect, unless the property has that value.</summary>
    public static void Ignore(object owner, object value, object current, [CallerMemberName] string property = null)
    {
        var isSame = current is Array { Length: 0 } ? value is Array { Length: 0 } : current != null && LanguagePrimitives.Equals(current, value);
        if (!isSame) Unmodelled.Write(owner, property: property);
    }

    /// <summary>Record the use of a property that Windows lacks, and pass its value on.</summary>
    public static T NotOnWindows<T>(object owner, T value, [CallerMemberName] string property = null)
    {
        if (!IsNamedByStatement(property)) return value;
        var name = $"{owner.GetType().Name}.{property}";
        Gaps.Record(GapKind.NotOnWindows, name, $"Windows has no {name}.");
        return value;
    }

    /// <summary>Record the use of a property on a node that is older than `release`, and pass its value on.</summary>
    public static T Since<T>(string release, object owner, T value, [CallerMemberName] string property = null)
    {
        if (Personality.IsAtLeast(release) || !IsNamedByStatement(property)) return value;
        var name = $"{owner.GetType().Name}.{property}";
        Gaps.Record(GapKind.NotOnWindows, name, $"{name} came with Windows Server {release}, so {Personality.Release} lacks it.");
        return value;
    }

    /// <summary>Record the use of a value that only a lenient lab has from `release` on, and pass it on.</summary>
    public static T DiffersFrom<T>(string release, object owner, T value, [CallerMemberName] string property = null)
    {
        var name = $"{owner.GetType().Name}.{property}";
        var gap = new Gap(GapKind.Default, name, $"{name} has Windows' value only in a strict lab.");
        if (Personality.IsAtLeast(release)) Gaps.RecordIfNamed(gap, property);
        return value;
    }

    /// <summary>Pass on a value that is assigned. One outside Windows' range is refused in a strict lab.</summary>
    public static T InRange<T>(object owner, T value, long least, long most, [CallerMemberName] string property = null)
    {
        if (!LanguagePrimitives.TryConvertTo(value, out long number) || (least <= number && number <= most)) return value;
        var message = $"{property} must be {least} to {most}, not {number}.";
        var error = new HvlabException("out-of-range", message, ErrorCategory.InvalidArgument);
        Personality.Refuse($"{owner.GetType().Name}.{property}", error);
        return value;
    }

    /// <summary>Lists and exports read every property, which is no use of one.</summary>
    static bool IsNamedByStatement(string property)
    {
        var statement = ScriptPlace.RunningStatement()?.Text ?? "";
        return statement.Contains(property, StringComparison.OrdinalIgnoreCase)
            && System.Text.RegularExpressions.Regex.IsMatch(statement, $@"(?i)(?<![\w$-]|\|\s*){property}(?![\w-])");
    }

    public static HvlabException RefusedAssignment(object owner, [CallerMemberName] string property = null) =>
        new("unknown-property", $"{owner.GetType().Name} has no property {property} on Windows Server {Modules.StrictRelease}, so a strict lab cannot set it.");
}
