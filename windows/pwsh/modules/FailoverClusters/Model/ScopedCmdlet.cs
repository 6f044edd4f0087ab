namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet that works in the cluster of its input, of -Cluster, or of the session.</summary>
public abstract class ScopedCmdlet : ClusterCmdlet
{
    const string Deserialized = "Deserialized.Microsoft.FailoverClusters.PowerShell.";

    readonly Dictionary<string, Connection> connections = [];

    public PSObject InputObject { get; set; }
    public string Cluster { get; set; }

    private protected Connection Connection { get; private set; }

    /// <summary>The current input: null, a name, a ClusterObject, a PipedVm or something else.</summary>
    private protected object Input { get; private set; }

    private protected Api Api => Connection.Api;

    /// <summary>False for the cmdlets that prepare or repair a cluster: they work on a node that is in none.</summary>
    bool NeedsMembership => this is not (TestClusterBody or AddClusterNodeBody or ClearClusterNodeBody
        or StartClusterNodeBody or GetClusterLogBody);

    /// <summary>A VM from the Hyper-V module, or any other object with a VMId.</summary>
    private protected sealed record PipedVm(string Name, string Id)
    {
        public override string ToString() => Name ?? Id;
    }

    /// <summary>Does the cmdlet's work for one input.</summary>
    private protected abstract void Run();

    private protected sealed override void ProcessInput()
    {
        var inputs = LanguagePrimitives.GetEnumerable(InputObject)?.Cast<object>() ?? [InputObject];
        Each(inputs, input =>
        {
            (Input, Connection) = Resolve(input is null ? null : PSObject.AsPSObject(input));
            Run();
        });
    }

    /// <summary>Returns the names to act on: that of the input if it is a T, or else `names`.</summary>
    private protected string[] Targets<T>(string[] names, string noun) where T : ClusterObject =>
        Input switch
        {
            string name => [name],
            T target => [target.Key],
            null or PowerShell.Cluster => names
                ?? throw ClusterCmdletException.Usage($"Specify the {noun} with -Name or in the pipeline."),
            _ => throw WrongInput($"a {noun}"),
        };

    /// <summary>Returns the groups to act on, which a VM or its Id can also select.</summary>
    private protected string[] TargetGroups(string[] names, Guid vmId = default) =>
        GroupOfVm(vmId) is { } row ? [row.Str("name")] : Targets<ClusterGroup>(names, "group");

    /// <summary>Returns the row of the group that a piped VM or an Id selects, or else null.</summary>
    private protected JsonNode GroupOfVm(Guid vmId)
    {
        if (Input is PipedVm { Name: { } name })
            return Connection.Groups.Read(name);
        var id = (Input as PipedVm)?.Id ?? (vmId == Guid.Empty ? null : $"{vmId}");
        if (id is null)
            return null;
        return Connection.Groups.FetchAll().Find(row => Names.Same(row.Str("vm_guid") ?? "", id))
            ?? throw new HvlabException(
                "unknown-group",
                $"No clustered VM has the Id {id}: Get-ClusterGroup lists the clustered VMs.",
                ErrorCategory.ObjectNotFound,
                id).WithHResult(ClusterCmdletException.GroupNotFound);
    }

    /// <summary>Outputs the objects that names or wildcard patterns select.</summary>
    private protected void WriteMatching(
        RowCache rows, string[] patterns, Func<Connection, string, ClusterObject> create)
    {
        Each(patterns, pattern =>
        {
            var isOfObject = Input is ClusterObject and not PowerShell.Cluster; // its name is no pattern
            foreach (var row in isOfObject ? [rows.Fetch(pattern)] : Find(rows, pattern))
                WriteObject(create(Connection, rows.KeyOf(row)));
        });
    }

    /// <summary>Outputs the objects of a node or group that names or patterns select.</summary>
    private protected void WriteContained(
        RowCache rows,
        List<JsonNode> contained,
        string[] patterns,
        Func<Connection, string, ClusterObject> create)
    {
        Each(patterns ?? [Names.All], pattern =>
        {
            var found = Like(contained, rows.KeyOf, pattern);
            if (found.Count == 0 && !HasWildcard(pattern))
            {
                throw new HvlabException(
                    "not-owned",
                    $"{rows.KeyOf(rows.Fetch(pattern))} does not belong to {Input}.",
                    ErrorCategory.ObjectNotFound,
                    pattern);
            }
            foreach (var row in found)
                WriteObject(create(Connection, rows.KeyOf(row)));
        });
    }

    private protected void RequireClusterInput()
    {
        if (Input is not (null or PowerShell.Cluster))
            throw WrongInput("a cluster");
    }

    private protected HvlabException WrongInput(string expected) =>
        ClusterCmdletException.Usage($"The input '{Input}' is not {expected}.");

    /// <summary>Whether text is a wildcard pattern. With an unclosed bracket it is only a name.</summary>
    private protected static bool HasWildcard(string text) =>
        text.AsSpan().ContainsAny('*', '?', '[') && Names.Wildcard(text) is not null;

    /// <summary>Requests the rows that a pattern selects, or the row with a name.</summary>
    private protected static List<JsonNode> Find(RowCache rows, string pattern) =>
        HasWildcard(pattern) ? Like(rows.FetchAll(), rows.KeyOf, pattern) : [rows.Fetch(pattern)];

    /// <summary>Returns the items that a name or a pattern selects, which may be none.</summary>
    private protected static List<T> Like<T>(List<T> items, Func<T, string> nameOf, string pattern) =>
        HasWildcard(pattern) || items.Exists(item => Names.Same(nameOf(item), pattern))
            ? Names.Select(items, nameOf, pattern, "unknown-name", "object")
            : [];

    (object, Connection) Resolve(PSObject input)
    {
        if (input?.BaseObject is ClusterObject local)
            return (local, local.Connection);
        if (input?.BaseObject is ClusterParameter parameter)
            return (parameter, parameter.ClusterObject.Connection);
        if (input is null || input.BaseObject is string)
            return (input?.BaseObject, Connect(Cluster));
        string Property(string name) => input.Properties[name]?.Value?.ToString();
        if (input.TypeNames.FirstOrDefault(name => name.StartsWith(Deserialized)) is { } typeName)
        {
            var (type, name) = (typeName[Deserialized.Length..], Property("Name"));
            var connection = Connect(
                type == nameof(PowerShell.Cluster) ? name : Property("Cluster") ?? Property("OwnerNode"));
            return (Revive(type, connection, name) ?? (object)input, connection);
        }
        if (Property("VMId") is { } id)
            return (new PipedVm(Property("VMName"), id), Connect(Cluster ?? Property("ComputerName")));
        return (input, Connect(Cluster));
    }

    /// <summary>Makes a live object of one that came from a remote session, a job or a file.</summary>
    static ClusterObject Revive(string type, Connection connection, string name) => type switch
    {
        nameof(PowerShell.Cluster) => new Cluster(connection),
        nameof(ClusterGroup) => new ClusterGroup(connection, name),
        nameof(ClusterNetwork) => new ClusterNetwork(connection, name),
        nameof(ClusterNode) => new ClusterNode(connection, name),
        nameof(ClusterResource) => new ClusterResource(connection, name),
        nameof(ClusterResourceType) => new ClusterResourceType(connection, name),
        nameof(ClusterSharedVolume) => new ClusterSharedVolume(connection, name),
        _ => null,
    };

    Connection Connect(string cluster) =>
        connections.TryGetValue(cluster ?? "", out var known)
            ? known
            : connections[cluster ?? ""] = Connection.To(cluster, NeedsMembership);
}
