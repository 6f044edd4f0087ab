using System.Globalization;

namespace Hvlab.Cim;

/// <summary>A property that has the catalogue's default. A script that names it meets a gap.</summary>
sealed class DefaultProperty(string className, string name, object initial) : PSNoteProperty(name, initial)
{
    public static object ValueOf(CatalogueRow row) =>
        Convert.ChangeType(row.Option("value"), LanguagePrimitives.ConvertTo<Type>(row.Type), CultureInfo.InvariantCulture);

    public override object Value
    {
        get
        {
            Gaps.RecordDefault(className, Name);
            return base.Value;
        }
    }

    public override PSMemberInfo Copy() => new DefaultProperty(className, Name, base.Value);
}
