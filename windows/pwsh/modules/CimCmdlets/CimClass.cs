namespace Hvlab.Cim;

/// <summary>The modelled properties of one instance, in the order in which they are shown.</summary>
/// <param name="links">Values that only associations read. Their names are in lower case.</param>
public sealed class Instance(params (string Name, object Value)[] links) : List<(string Name, object Value)>
{
    public void Add(string name, object value) => Add((name, value));

    public int IndexOf(string name) => FindIndex(property => Names.Same(property.Name, name));

    /// <summary>The values of a link or property, for an association to join on.</summary>
    public string[] Values(string field) => links.Concat(this).FirstOrDefault(one => one.Name == field).Value switch
    {
        null or "" => [],
        string[] many => many,
        var one => [one.ToString()],
    };
}

/// <summary>A WMI class.</summary>
/// <param name="Instances">Reads its instances on a node.</param>
/// <param name="Keys">The properties that make up an instance's path. A class with only one instance has none.</param>
public sealed record CimClass(string Namespace, string Name, Func<string, IEnumerable<Instance>> Instances, string Keys = "Name")
{
    public const string DefaultNamespace = "root/cimv2";

    static readonly CimClass[] All = [.. Win32Classes.All, .. ClusterClasses.All, .. StorageClasses.All, .. VirtualizationClasses.All, .. Association.Classes()];

    /// <summary>For `hvlab shell --check`.</summary>
    public static bool Exists(string name) => Names.Same(name, "__NAMESPACE") || Array.Exists(All, type => Names.Same(type.Name, name));

    public static CimClass Find(string space, string name)
    {
        var wanted = space.Replace('\\', '/').Trim('/');
        var classes = Array.FindAll(All, one => Names.Same(one.Namespace, wanted));
        var spaces = All.Select(one => one.Namespace).Distinct().ToList();
        var children = spaces.Where(one => one.StartsWith($"{wanted}/", StringComparison.OrdinalIgnoreCase))
            .Select(one => one[(wanted.Length + 1)..].Split('/')[0]).Distinct().ToList();
        if (Names.Same(name, "__NAMESPACE") && classes.Length + children.Count > 0)
            return new(wanted, "__NAMESPACE", _ => children.Select(child => new Instance { { "Name", child } }));
        if (classes.Length == 0)
            throw Unmodelled.Missing($"The WMI namespace '{space}'", new HvlabException("invalid-namespace",
                $"Invalid namespace '{space}': hvlab has {string.Join(", ", spaces)}", ErrorCategory.MetadataError, space).WithHResult(0x8004100E));
        return Array.Find(classes, one => Names.Same(one.Name, name))
            ?? throw Unmodelled.Missing($"The WMI class '{name}'", new HvlabException("invalid-class",
                $"Invalid class '{name}': in {classes[0].Namespace} hvlab has only {string.Join(", ", classes.Select(one => one.Name))}",
                ErrorCategory.MetadataError, name).WithHResult(0x80041010));
    }

    List<CatalogueRow> otherProperties;

    /// <summary>The properties that Windows has and an instance may lack.</summary>
    public List<CatalogueRow> OtherProperties => otherProperties ??= Catalogue.Find("host", "class", Name)?.Children ?? [];

    public IEnumerable<string> OtherNames => OtherProperties.Select(property => property.Name);
    public string[] KeyNames => Keys.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    public IEnumerable<Located> On(string node) => Instances(node).Select(instance => new Located(this, node, instance));

    /// <summary>The value of a property that a query names.</summary>
    public object Read(Instance instance, string property)
    {
        if (instance.IndexOf(property) is >= 0 and var index) return instance[index].Value;
        throw Unmodelled.Missing($"{Name}.{property}", Query.Invalid(OtherNames.Any(name => Names.Same(name, property))
            ? $"{Name}.{property} is not modelled by hvlab" : $"{Name} has no property {property} in hvlab"));
    }
}

/// <summary>An instance with its class and node. As the value of a property, it is a reference.</summary>
public sealed record Located(CimClass Class, string Node, Instance Instance)
{
    public string Namespace => Class.Namespace.Replace('/', '\\');
    public string RelativePath => Class.Keys == "" ? $"{Class.Name}=@" : $"{Class.Name}.{string.Join(',', Class.KeyNames.Select(Key))}";
    public string Path => $@"\\{Node}\{Namespace}:{RelativePath}";

    string Key(string name) => $"{name}=\"{$"{Class.Read(Instance, name)}".Replace(@"\", @"\\").Replace("\"", "\\\"")}\"";

    /// <summary>The text of a reference. Those of the cluster's provider are relative, and scripts compare them with __RELPATH.</summary>
    public override string ToString() => Class.Namespace == ClusterClasses.Namespace ? RelativePath : Path;
}
