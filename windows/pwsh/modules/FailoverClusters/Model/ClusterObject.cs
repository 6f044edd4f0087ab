using System.Reflection;
using System.Runtime.CompilerServices;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>
/// A handle to something in a cluster. Its properties show the current state, and its setters
/// write through. It prints, compares and sorts as its name.
/// </summary>
public abstract partial class ClusterObject : IComparable, IJsonView, ILoggedByName
{
    private protected const uint NotSet = uint.MaxValue;

    string key;
    int renamesSeen;

    private protected ClusterObject(Connection connection, string key)
    {
        Connection = connection;
        this.key = key;
        renamesSeen = connection.Renames.Count;
    }

    public abstract string Name { get; set; }

    public abstract string Id { get; }

    internal Connection Connection { get; }

    /// <summary>The name as the API spells it. It follows the renames that this process makes.</summary>
    internal string Key
    {
        get
        {
            for (; renamesSeen < Connection.Renames.Count; renamesSeen++)
            {
                var rename = Connection.Renames[renamesSeen];
                key = (rename.Rows, rename.From) == (RenamedIn, key) ? rename.To : key;
            }
            return key;
        }
    }

    /// <summary>The collection in which the object can be renamed, if any.</summary>
    private protected virtual RowCache RenamedIn => null;

    /// <summary>The object's row in the API. Throws if it cannot be read.</summary>
    internal abstract JsonNode CurrentRow { get; }

    /// <summary>The row for getters, whose exceptions PowerShell often swallows: it warns too.</summary>
    private protected JsonNode Row => Unmodelled.Guard(() => CurrentRow);

    /// <summary>Does nothing, because setters write through. Scripts for older Windows call it after one.</summary>
    public void Update() { }

    public override string ToString() => Name;

    string ILoggedByName.LoggedName() => Key;

    public override int GetHashCode() => StringComparer.OrdinalIgnoreCase.GetHashCode(Name);

    public override bool Equals(object other) => Unwrap(other) switch
    {
        string name => Names.Same(Name, name),
        ClusterObject that =>
            GetType() == that.GetType() && Key == that.Key && Connection.IsSameCluster(that.Connection),
        _ => false,
    };

    int IComparable.CompareTo(object other) =>
        StringComparer.InvariantCultureIgnoreCase.Compare(Name, other?.ToString());

    IDictionary<string, object> IJsonView.ToJson()
    {
        var fields = GetType().GetProperties()
            .Where(property => !property.IsDefined(typeof(HiddenAttribute)))
            .ToDictionary(
                property => property.Name,
                property => property.GetValue(this, BindingFlags.DoNotWrapExceptions, null, null, null));
        KeepReleasedJson(fields);
        return fields;
    }

    /// <summary>Restores the fields of `hvlab shell --json` that differ from the properties.</summary>
    private protected virtual void KeepReleasedJson(Dictionary<string, object> fields) { }

    internal static object Unwrap(object value) => value is PSObject shell ? shell.BaseObject : value;

    /// <summary>Converts one value or a collection to strings. Null and "" give none.</summary>
    internal static string[] ToStrings(object value) =>
        (LanguagePrimitives.ConvertTo<string[]>(value) ?? [])
            .Where(text => !string.IsNullOrEmpty(text)).ToArray();

    /// <summary>
    /// Returns a state, or Unknown with a warning if the cluster does not answer. A loop that waits
    /// for a state then keeps waiting, whereas an exception would end it.
    /// </summary>
    private protected T ReadState<T>(Func<JsonNode, string> stateOf = null) where T : struct, Enum
    {
        try
        {
            if (Enum.TryParse(stateOf is null ? CurrentRow.Str("state") : stateOf(CurrentRow), out T state))
                return state;
        }
        catch (HvlabException error)
        {
            Unmodelled.Warn($"The state of {Key} is unknown: {error.Message}");
        }
        return Enum.Parse<T>("Unknown");
    }

    /// <summary>The setter of a constant: warns unless the value is the one it has.</summary>
    private protected void Ignore(object value, [CallerMemberName] string property = null)
    {
        if (!Equals(GetType().GetProperty(property).GetValue(this), value))
            Unmodelled.Write(this, property: property);
    }

    private protected void Rename(FormattableString path, string name)
    {
        var from = Key;
        Connection.Renames.Add((RenamedIn, from, RenamedIn.KeyOf(Connection.Api.Post(path, new { name }))));
    }

    private protected void RefuseRename(string name, string remedy)
    {
        if (name != Name)
            throw ClusterCmdletException.NotSupported($"{Name} cannot be renamed: {remedy}.");
    }
}
