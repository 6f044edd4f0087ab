using System.Text.RegularExpressions;

namespace Hvlab.Cim;

/// <summary>Finds instances by query or by path, and turns them into the objects that scripts get.</summary>
public sealed class Repository : IRepository
{
    PSObject[] IRepository.Query(ManagementPath scope, string query) => [.. Run(NodeOf(scope.Server), NamespaceOf(scope), query, isWmi: true)];

    void IRepository.Load(ManagementObject target) => Fill(target, Get(target.HvlabPath), null);

    static string NamespaceOf(ManagementPath path, string otherwise = CimClass.DefaultNamespace) => path.NamespacePath is { Length: > 0 } space ? space : otherwise;

    public static string NodeOf(string computer) => Node.Installation(Node.Resolve(computer)).Str("node");

    /// <summary>Run a query: SELECT, ASSOCIATORS OF or REFERENCES OF.</summary>
    public static IEnumerable<PSObject> Run(string node, string space, string text, bool isWmi)
    {
        if (AssociationQuery.Parse(text) is not { } query) return Select(node, space, Query.Parse(text), isWmi);
        var source = Get(new(query.Path), node, space);
        var found = query.WantsReferences
            ? Association.Follow(source, null, query["ResultClass"], query["Role"], null).Select(one => one.Pair)
            : Association.Follow(source, query["ResultClass"], query["AssocClass"], query["Role"], query["ResultRole"]).Select(one => one.Other);
        return found.DistinctBy(one => one.Path).Select(one => Present(one, isWmi));
    }

    public static IEnumerable<PSObject> Select(string node, string space, Query query, bool isWmi)
    {
        var (type, test) = (CimClass.Find(space, query.Class), Condition.Parse(query.Condition));
        return type.On(node).Where(one => test(name => type.Read(one.Instance, name))).Select(one => Present(one, isWmi, query.Properties));
    }

    /// <summary>The instance at a path, as it is now. `node` and `space` complete a relative path.</summary>
    public static Located Get(ManagementPath path, string node = null, string space = CimClass.DefaultNamespace)
    {
        var type = CimClass.Find(NamespaceOf(path, space), path.ClassName);
        var keys = path.RelativePath[path.ClassName.Length..] switch
        {
            "=@" when type.Keys == "" => "",
            ['=', .. var value] when type.KeyNames is [var key] => $"{key}={value}",
            ['.', .. var pairs] => Regex.Replace(pairs, $"({Condition.Quoted})|,", match => match.Groups[1].Success ? match.Value : " AND "),
            _ => throw Query.Invalid($"'{path}' is not the path of an instance"),
        };
        var test = Condition.Parse(keys);
        var found = type.On(path.Server == "" && node != null ? node : NodeOf(path.Server)).Where(one => test(name => type.Read(one.Instance, name))).ToList();
        return found is [var only] ? only : throw new HvlabException("not-found",
            found.Count == 0 ? $"Not found: {path}" : $"{path} names several instances: give {type.Keys}", ErrorCategory.ObjectNotFound, path).WithHResult(0x80041002);
    }

    /// <summary>An instance as Get-WmiObject or Get-CimInstance returns it, with all its properties or the chosen ones.</summary>
    public static PSObject Present(Located one, bool isWmi, string[] properties = null) =>
        Fill(isWmi ? new ManagementObject() : CimInstance.At(one.Path), one, properties);

    static PSObject Fill(RepositoryObject target, Located one, string[] properties)
    {
        var (type, result, isWmi) = (one.Class, PSObject.AsPSObject(target), target is ManagementObject);
        target.HvlabPath = new(one.Path);
        result.TypeNames.Insert(0, $"Hvlab.Cim.Instance#{type.Namespace}/{type.Name}");
        foreach (var (name, value) in Project(type, one.Instance, properties)) result.Properties.Add(new PSNoteProperty(name, Convert(value, isWmi)));
        result.Properties.Add(new PSNoteProperty("PSComputerName", one.Node));
        foreach (var row in type.OtherProperties.Where(row => result.Properties[row.Name] == null))
        {
            if (row.State != "default") Unmodelled.AddProperty(result, type.Name, row.Name);
            else result.Properties.Add(new DefaultProperty(type.Name, row.Name, Convert(DefaultProperty.ValueOf(row), isWmi)));
        }
        if (!isWmi) return result;
        var system = new Instance { { "__CLASS", type.Name }, { "__SERVER", one.Node }, { "__NAMESPACE", one.Namespace }, { "__RELPATH", one.RelativePath }, { "__PATH", one.Path } };
        foreach (var (name, value) in system) result.Properties.Add(new PSNoteProperty(name, value));
        if (result.Properties["Path"] == null) result.Properties.Add(new PSAliasProperty("Path", nameof(target.HvlabPath)));
        Method.AddAll(result, type.Name);
        return result;
    }

    public static object Convert(object value, bool isWmi) => value switch
    {
        DateTime time when isWmi => ManagementDateTimeConverter.ToDmtfDateTime(time),
        Located reference => isWmi ? reference.ToString() : Present(reference, isWmi),
        Located[] embedded => Array.ConvertAll(embedded, one => Present(one, isWmi)),
        _ => value,
    };

    static IEnumerable<(string Name, object Value)> Project(CimClass type, Instance instance, string[] properties)
    {
        if (properties == null || properties.Contains("*")) return instance;
        foreach (var name in properties.Where(name => !name.StartsWith("__") && !type.OtherNames.Any(other => Names.Same(other, name))))
            type.Read(instance, name); // fails if there is no such property
        return instance.Where(property => properties.Any(name => Names.Same(name, property.Name)));
    }
}
