namespace Hvlab.Cim;

/// <summary>The modelled properties of one instance, in the order in which they are shown.</summary>
public sealed class Instance : List<(string Name, object Value)>
{
    public void Add(string name, object value) => Add((name, value));

    public int IndexOf(string name) => FindIndex(property => Names.Same(property.Name, name));
}

/// <summary>A WMI class.</summary>
/// <param name="Instances">Reads its instances on a node.</param>
/// <param name="OtherProperties">Properties that Windows has. Reading one that an instance lacks warns.</param>
public sealed record CimClass(string Namespace, string Name, Func<string, IEnumerable<Instance>> Instances, string OtherProperties)
{
    public const string DefaultNamespace = "root/cimv2";

    static CimClass[] All => [.. Win32Classes.All, .. ClusterClasses.All];

    public static CimClass Find(string space, string name)
    {
        var wanted = space.Replace('\\', '/').Trim('/');
        var classes = Array.FindAll(All, one => Names.Same(one.Namespace, wanted));
        if (classes.Length == 0)
            throw new HvlabException("invalid-namespace",
                $"Invalid namespace '{space}': hvlab has {string.Join(" and ", All.Select(one => one.Namespace).Distinct())}",
                ErrorCategory.MetadataError, space).WithHResult(0x8004100E);
        return Array.Find(classes, one => Names.Same(one.Name, name))
            ?? throw new HvlabException("invalid-class",
                $"Invalid class '{name}': in {classes[0].Namespace} hvlab has only {string.Join(", ", classes.Select(one => one.Name))}",
                ErrorCategory.MetadataError, name).WithHResult(0x80041010);
    }

    public IEnumerable<string> OtherNames => OtherProperties.Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries);

    /// <summary>The value of a property that a query names.</summary>
    public object Read(Instance instance, string property)
    {
        if (instance.IndexOf(property) is >= 0 and var index) return instance[index].Value;
        throw Query.Invalid(OtherNames.Any(name => Names.Same(name, property))
            ? $"{Name}.{property} is not modelled by hvlab" : $"{Name} has no property {property} in hvlab");
    }
}
