using System.Collections;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet about the private properties of the object in the pipeline.</summary>
public abstract class ParameterCmdlet : ScopedCmdlet
{
    private protected ClusterObject Subject => Input switch
    {
        ClusterObject subject => subject,
        ClusterParameter parameter => parameter.ClusterObject,
        null => throw ClusterCmdletException.Usage(
            "Pass the object in the pipeline, for example from Get-ClusterResource."),
        _ => throw WrongInput("a cluster object"),
    };

    private protected HvlabException Unknown(string name, List<ClusterParameter> known) =>
        PrivateProperties.IsMissing(Subject, name)
            ? ClusterCmdletException.NotSupported($"hvlab does not model the parameter {name} of {Subject}.")
            : HvlabException.Unknown(
                "unknown-property", $"parameter of {Subject} named", name, known.Select(one => one.Name));
}

public abstract class GetClusterParameterBody : ParameterCmdlet
{
    public string[] Name { get; set; }

    private protected override void Run()
    {
        var all = PrivateProperties.Read(Subject);
        Each(Name ?? [Names.All], pattern =>
        {
            var found = Like(all, parameter => parameter.Name, pattern);
            if (found.Count == 0 && !HasWildcard(pattern))
                throw Unknown(pattern, all);
            foreach (var parameter in found)
            {
                if (PrivateProperties.ListsNetworks(parameter.Name) && parameter.Value is not "")
                {
                    // As for a default value, a listing of everything is no gap.
                    var difference = $"{parameter.Name} lists networks by name in hvlab, not by Id.";
                    if (pattern == "*") WriteWarning(difference);
                    else WarnOfGap(difference);
                }
                WriteObject(parameter);
            }
        });
    }
}

public abstract class SetClusterParameterBody : ParameterCmdlet
{
    public string Name { get; set; }
    public object Value { get; set; }
    public Hashtable Multiple { get; set; }
    public SwitchParameter Create { get; set; }
    public SwitchParameter Delete { get; set; }

    private protected override void Run()
    {
        var known = PrivateProperties.Read(Subject);
        var changes = new Dictionary<string, object>();
        foreach (var (name, value) in Requested())
        {
            if (known.Find(parameter => Names.Same(parameter.Name, name)) is { } current)
                changes[current.Name] = NewValue(current, value);
            else if (PrivateProperties.IsMissing(Subject, name))
                Unmodelled.Ignore(this, $"Setting the parameter {name} of {Subject} has no effect in hvlab.");
            else
                throw Unknown(name, known);
        }
        if (changes.Count == 0 || !ShouldProcess(Subject.Name, $"Set {string.Join(", ", changes.Keys)}"))
            return;
        if (PrivateProperties.Write(Subject, changes) is { Length: > 0 } warning)
            WriteWarning(warning);
    }

    IEnumerable<(string, object)> Requested()
    {
        if (Multiple is not null)
            return Multiple.Cast<DictionaryEntry>().Select(entry => ($"{entry.Key}", entry.Value));
        if (Name is not null && (Delete || Value is not null))
            return [(Name, Value)];
        if (Input is ClusterParameter parameter)
            return [(parameter.Name, Value ?? parameter.Value)];
        throw ClusterCmdletException.Usage("Specify -Name and -Value, or -Multiple @{Name = Value}.");
    }

    object NewValue(ClusterParameter current, object value)
    {
        if (current.IsReadOnly)
            throw new HvlabException("read-only", $"The parameter {current.Name} of {Subject} cannot be set.")
            {
                IsLabLimit = !PrivateProperties.IsOfVM(Subject),
            };
        if (Delete)
            return PrivateProperties.DefaultOf(current);
        // The API names the range of a value that is not a number.
        return current.Value is uint && LanguagePrimitives.TryConvertTo(value, out long number)
            ? number
            : string.Join(';', ClusterObject.ToStrings(value));
    }
}
