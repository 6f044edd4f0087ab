using System.Collections;
using System.Globalization;

namespace Hvlab.Shell;

/// <summary>Converts a script's output for --json. Enums are words, and a reference to another cluster object is its name.</summary>
static class JsonOutput
{
    const int DepthMax = 5;

    public static JsonNode Convert(object value, int depth = DepthMax, bool isProperty = false)
    {
        var wrapped = value as PSObject;
        if (wrapped != null && wrapped.TypeNames.Contains("Deserialized.System.Enum")) return wrapped.ToString();
        var plain = wrapped?.BaseObject ?? value;
        switch (plain)
        {
            case null or DBNull: return null;
            case PSCustomObject when wrapped != null && wrapped.Equals(System.Management.Automation.Internal.AutomationNull.Value): return null;
            case string text: return text;
            case bool flag: return flag;
            case SwitchParameter flag: return flag.IsPresent;
            case sbyte or byte or short or ushort or int or uint or long or ulong or decimal or System.Numerics.BigInteger:
                return JsonNode.Parse(((IFormattable)plain).ToString(null, CultureInfo.InvariantCulture));
            case float or double:
                var number = System.Convert.ToDouble(plain);
                return double.IsFinite(number) ? number : number.ToString(CultureInfo.InvariantCulture);
            case DateTime or DateTimeOffset: return ((IFormattable)plain).ToString("o", CultureInfo.InvariantCulture);
            case Enum or char or Guid or TimeSpan or Version or Uri or Type or ScriptBlock or System.Net.IPAddress: return plain.ToString();
            case JsonNode node: return node.DeepClone();
        }
        if (depth == 0 || (isProperty && IsReference(plain))) return PSObject.AsPSObject(value).ToString();
        switch (plain)
        {
            case IJsonView view: return Fields(view.ToJson().Select(pair => (pair.Key, pair.Value)), depth);
            case IDictionary table: return Fields(table.Keys.Cast<object>().Select(key => (key.ToString(), table[key])), depth);
            case IEnumerable items: return new JsonArray(items.Cast<object>().Select(item => Convert(item, depth - 1, isProperty)).ToArray());
            default: return Fields(PSObject.AsPSObject(value).Properties.Select(property => (property.Name, Read(property))), depth);
        }
    }

    /// <summary>Whether a Format- cmdlet wrote the object.</summary>
    public static bool IsLayout(object value) => value?.GetType().Namespace == "Microsoft.PowerShell.Commands.Internal.Format";

    /// <summary>Whether the object has a text of its own, such as its name. Following these would never end.</summary>
    static bool IsReference(object value) =>
        value is not (PSCustomObject or IEnumerable or Exception) && value.GetType().GetMethod("ToString", Type.EmptyTypes).DeclaringType != typeof(object);

    static JsonObject Fields(IEnumerable<(string Name, object Value)> fields, int depth)
    {
        var result = new JsonObject();
        foreach (var (name, value) in fields) result[name] = Convert(value, depth - 1, isProperty: true);
        return result;
    }

    static object Read(PSPropertyInfo property)
    {
        try { return property.Value; }
        catch (GetValueException error)
        {
            if (HvlabException.Find(error) is { } cause) Unmodelled.Warn($"{property.Name} could not be read: {cause.Message}");
            return null;
        }
    }
}

/// <summary>The end of the pipeline with --json. What a Format- cmdlet has laid out becomes one string.</summary>
[Cmdlet(VerbsData.Out, "Json")]
public sealed class OutJsonCommand : PSCmdlet
{
    readonly List<PSObject> layout = [];

    [Parameter(ValueFromPipeline = true)]
    public PSObject InputObject { get; set; }

    [Parameter]
    public object Output { get; set; }

    protected override void ProcessRecord()
    {
        var type = InputObject?.BaseObject.GetType();
        if (!JsonOutput.IsLayout(InputObject?.BaseObject))
        {
            Add(JsonOutput.Convert(InputObject));
            return;
        }
        layout.Add(InputObject);
        if (type.Name != "FormatEndData" && (layout.Count > 1 || type.Name == "FormatStartData")) return;
        var text = InvokeCommand.InvokeScript("$args[0] | Microsoft.PowerShell.Utility\\Out-String", [layout.ToArray()]);
        Add(text[0].ToString().Trim('\n') + "\n");
        layout.Clear();
    }

    void Add(JsonNode value)
    {
        ((JsonArray)Output).Add(value);
        if (Report.Echoes) Console.Error.WriteLine(value is JsonValue ? value.ToString() : value?.ToJsonString());
    }
}
