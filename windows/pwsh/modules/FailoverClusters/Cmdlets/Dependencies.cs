using System.Net;

namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterResourceDependencyBody : ScopedCmdlet
{
    public string[] Resource { get; set; }
    public SwitchParameter Guid { get; set; }

    private protected override void Run()
    {
        if (Input is ClusterResource resource)
        {
            Write(resource.CurrentRow);
            return;
        }
        Each(
            Targets<ClusterResource>(Resource ?? [Names.All], "resource"),
            pattern => Find(Connection.Resources, pattern).ForEach(Write));
    }

    void Write(JsonNode row)
    {
        var providers = row.Strings("depends_on")
            .Select(name => $"[{(Guid ? Connection.Resources.Read(name).Str("guid") : name)}]");
        WriteObject(new ClusterResourceDependency(new(Connection, row.Str("name")), string.Join(" and ", providers)));
    }
}

public abstract class GetClusterResourceDependencyReportBody : ScopedCmdlet
{
    const string Head = """
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width">
        <title>Dependency Report</title>
        <style>
        :root { color-scheme: light dark; font: 15px/1.4 system-ui, sans-serif }
        body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem }
        ul { list-style: none; margin: 0; padding-left: 2.5rem }
        li { position: relative; padding: .3rem 0 }
        ul ul li::before { content: ""; position: absolute; left: -1.5rem; top: 0; width: 1.5rem;
          height: 1.7rem; border: solid #8889; border-width: 0 0 1px 1px }
        ul ul li:not(:last-child)::after { content: ""; position: absolute; left: -1.5rem; top: 0;
          bottom: 0; border-left: 1px solid #8889 }
        span { display: inline-block; border: 1px solid #8889; border-left: .4rem solid #b87503;
          border-radius: .3rem; padding: .3rem .8rem }
        span.Online { border-left-color: #2a8a3e }
        span.Failed { border-left-color: #d1242f }
        small { opacity: .7 }
        </style>
        <h1>Dependency Report</h1>
        <p>A resource comes online after all resources below it.</p>

        """;

    readonly List<(string Group, string Html)> trees = [];
    Dictionary<string, JsonNode> resources;

    public string[] Resource { get; set; }
    public string[] Group { get; set; }

    private protected override void Run()
    {
        resources ??= Connection.Resources.FetchAll().ToDictionary(row => row.Str("name"));
        IEnumerable<JsonNode> roots = Input switch
        {
            ClusterResource resource => [resource.CurrentRow],
            ClusterGroup group => Roots(group.CurrentRow.Rows("resources")),
            null or PowerShell.Cluster when Resource is null && Group is null => Roots(resources.Values),
            null or PowerShell.Cluster => (Resource ?? []).Select(Connection.Resources.Fetch)
                .Concat((Group ?? []).SelectMany(name => Roots(Connection.Groups.Fetch(name).Rows("resources")))),
            _ => throw WrongInput("a resource or a group"),
        };
        trees.AddRange([.. roots.Select(row => (row.Str("group"), Tree(row)))]);
    }

    protected override void EndProcessing()
    {
        if (trees.Count == 0)
            return;
        var sections = trees.GroupBy(tree => tree.Group, tree => tree.Html)
            .Select(group => $"<h2>{WebUtility.HtmlEncode(group.Key)}</h2>\n<ul>{string.Concat(group)}</ul>\n");
        Attempt(() => WriteFile("Dependency Report.htm", $"{Head}{string.Concat(sections)}</html>\n"));
    }

    /// <summary>Returns the resources on which none of the others depends.</summary>
    static IEnumerable<JsonNode> Roots(IEnumerable<JsonNode> rows)
    {
        var providers = rows.SelectMany(row => row.Strings("depends_on")).ToHashSet();
        return rows.Where(row => !providers.Contains(row.Str("name")));
    }

    string Tree(JsonNode row)
    {
        string Field(string name) => WebUtility.HtmlEncode(row.Str(name));
        var providers = string.Concat(row.Strings("depends_on").Select(
            name => Tree(resources.GetValueOrDefault(name) ?? Connection.Resources.Fetch(name))));
        return $"\n<li><span class=\"{Field("state")}\">{Field("name")}<br>\n"
            + $"<small>{Field("type")}, {Field("state")}</small></span>"
            + (providers == "" ? "" : $"<ul>{providers}</ul>") + "</li>";
    }
}
