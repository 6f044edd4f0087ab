namespace Hvlab.Cim;

/// <summary>Pairs the instances of two classes in which two fields have a value in common. Several rows can make up one association class.</summary>
sealed record Association(string Namespace, string Name, Association.End Left, Association.End Right)
{
    /// <param name="Field">A property or a link. Without one, all instances are paired.</param>
    public sealed record End(string Role, string Class, string Field)
    {
        public string[] Values(Located one) => Field == null ? [""] : one.Instance.Values(Field);
    }

    public const string Component = "GroupComponent PartComponent", Dependency = "Antecedent Dependent";

    public static Association[] All => [.. ClusterClasses.Associations, .. StorageClasses.Associations, .. VirtualizationClasses.Associations];

    /// <summary>Read a table with lines such as "Name LeftClass.Field RightClass.Field". All its names get the prefix.</summary>
    public static IEnumerable<Association> Table(string space, string prefix, string roles, string table) => table.Split('\n').Select(line =>
    {
        var words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        var ends = roles.Split(' ').Zip(words[1..], (role, end) => new End(role, prefix + end.Split('.')[0], end.Split('.').ElementAtOrDefault(1))).ToArray();
        return new Association(space, prefix + words[0], ends[0], ends[1]);
    });

    public static IEnumerable<CimClass> Classes() => All.GroupBy(row => (row.Namespace, row.Name)).Select(rows => new CimClass(
        rows.Key.Namespace, rows.Key.Name, node => rows.SelectMany(row => row.Pairs(node)), $"{rows.First().Left.Role} {rows.First().Right.Role}"));

    IEnumerable<Instance> Pairs(string node)
    {
        var right = Index(Right, node);
        return CimClass.Find(Namespace, Left.Class).On(node)
            .SelectMany(left => Left.Values(left).SelectMany(value => right[value]).Select(other => Pair(left, other)));
    }

    Instance Pair(Located left, Located right) => new() { { Left.Role, left }, { Right.Role, right } };

    ILookup<string, Located> Index(End end, string node) => CimClass.Find(Namespace, end.Class).On(node)
        .SelectMany(end.Values, (one, value) => (one, value)).ToLookup(pair => pair.value, pair => pair.one, StringComparer.OrdinalIgnoreCase);

    /// <summary>The instances that are associated with `source`, each with the association's instance. Conditions that are null hold.</summary>
    public static IEnumerable<(Located Other, Located Pair)> Follow(Located source, string resultClass, string association, string role, string resultRole)
    {
        static bool Fits(string wanted, string name) => wanted == null || Names.Same(wanted, name);
        var space = source.Class.Namespace;
        var ways = All.Where(row => row.Namespace == space && Fits(association, row.Name))
            .SelectMany(row => new[] { (Row: row, Near: row.Left, Far: row.Right), (Row: row, Near: row.Right, Far: row.Left) })
            .Where(way => way.Near.Class == source.Class.Name && Fits(resultClass, way.Far.Class) && Fits(role, way.Near.Role) && Fits(resultRole, way.Far.Role))
            .ToList();
        if (ways.Count == 0)
            throw new HvlabException("unknown-association",
                $"hvlab has no such association of {source.Class.Name}: {string.Join(", ", new[] { association, resultClass, role, resultRole }.OfType<string>().DefaultIfEmpty("none at all"))}",
                ErrorCategory.NotImplemented, source.Path);
        if (source.Instance.Values("checkpoint") is [var name] && ways.Exists(way => way.Row.Name == "Msvm_VirtualSystemSettingDataComponent"))
            Unmodelled.Lacks("The devices of a checkpoint", $"The devices of checkpoint '{name}' are not modelled by hvlab, and are left out.");
        foreach (var (row, near, far) in ways)
        {
            var (index, type) = (row.Index(far, source.Node), CimClass.Find(space, row.Name));
            foreach (var other in near.Values(source).SelectMany(value => index[value]))
                yield return (other, new(type, source.Node, near == row.Left ? row.Pair(source, other) : row.Pair(other, source)));
        }
    }
}
