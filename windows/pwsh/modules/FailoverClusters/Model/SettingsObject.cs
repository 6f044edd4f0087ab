using System.Runtime.CompilerServices;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A group or a resource: its row has an owner, and settings with their Windows names.</summary>
public abstract class SettingsObject : ClusterObject
{
    private protected SettingsObject(Connection connection, string key) : base(connection, key) { }

    /// <summary>Changes several settings atomically.</summary>
    internal abstract void Change(Dictionary<string, object> settings);

    /// <summary>Only a strict lab shows the policy of a disk or core resource.</summary>
    private protected uint Number([CallerMemberName] string name = null)
    {
        if (Row["settings"]?[name] is null)
            Gaps.RecordDefault(GetType().Name, name);
        return (uint)Row["settings"].Long(name);
    }

    private protected string Text([CallerMemberName] string name = null) => Row["settings"].Str(name);

    private protected string[] Texts([CallerMemberName] string name = null) =>
        Row["settings"].Strings(name);

    private protected void Set(object value, [CallerMemberName] string name = null) =>
        Change(new() { [name] = value });
}
