namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>One cluster of the lab: its API, and the rows that have been read from it.</summary>
sealed class Connection
{
    static readonly Dictionary<string, Connection> Open = [];

    JsonNode identity;

    Connection(Api api)
    {
        Api = api;
        Nodes = new(() => Quorate.List($"/nodes"), name => Quorate.Get($"/nodes/{name}"), NameOf);
        Groups = new(
            () => Quorate.List($"/groups?all=true"), name => Quorate.Get($"/groups/{name}"), NameOf);
        Resources = new(
            () => Quorate.List($"/resources?all=true"),
            name => Quorate.Get($"/resources/{name}"),
            NameOf);
        Networks = new(() => Quorate.List($"/networks"), FindNetwork, ClusterNetwork.NameOf);
        Disks = new(
            () => Quorate.List($"/disks"), name => Quorate.Get($"/disks/{name}"), row => row.Str("id"));
        Volumes = new(() => Quorate.List($"/volumes"), FindVolume, row => row.Str("disk"));
        Properties = new(() => [RequestProperties()], _ => RequestProperties(), _ => "");
        Quorum = new(() => [Quorate.Get($"/quorum")], _ => Quorate.Get($"/quorum"), _ => "");
    }

    /// <summary>For writes, and for the reads that must work without quorum.</summary>
    public Api Api { get; private set; }

    /// <summary>For reads that fail without quorum, as they do on Windows.</summary>
    public Api Quorate => Api.RequiringQuorum;

    public RowCache Nodes { get; }
    public RowCache Groups { get; }
    public RowCache Resources { get; }
    public RowCache Networks { get; }

    /// <summary>Keyed by the LUN's id, because only clustered disks have names.</summary>
    public RowCache Disks { get; }

    /// <summary>Keyed by the name of the disk, which is a shared volume's name on Windows.</summary>
    public RowCache Volumes { get; }

    /// <summary>One row with the key "": the values of the cluster properties by name.</summary>
    public RowCache Properties { get; }

    /// <summary>One row with the key "".</summary>
    public RowCache Quorum { get; }

    /// <summary>The renames that this process has made, in order, which existing objects follow.</summary>
    public List<(RowCache Rows, string From, string To)> Renames { get; } = [];

    /// <summary>The cluster's row as last seen. Use it only for the name and for what never changes.</summary>
    public JsonNode Identity
    {
        get => identity ??= Api.Get($"/cluster");
        set => identity = value;
    }

    public string VolumeFileSystem => Identity.Strings("features").Contains("csv_file_system") ? "CSVFS" : "NTFS";

    /// <summary>Connects to what a -Cluster parameter names: a cluster, a node or a pattern.</summary>
    public static Connection To(string cluster, bool needsMembership = true)
    {
        if (cluster is not null && cluster.AsSpan().ContainsAny('*', '?'))
        {
            cluster = Matching(cluster).FirstOrDefault()
                ?? throw HvlabException.Unknown("unknown-cluster", "cluster", cluster, Matching(Names.All));
        }
        var api = Api.For(cluster);
        Hvlab.Windows.SecondHop.CheckCluster(cluster);
        if (needsMembership)
        {
            Hvlab.Windows.ClusterService.Require(cluster);
            Differences.CheckClusterName(api, cluster);
        }
        lock (Open)
            return Open.TryGetValue(api.Cluster, out var open) ? open : Open[api.Cluster] = new(api);
    }

    /// <summary>Returns the names of the lab's clusters that match a wildcard pattern.</summary>
    public static List<string> Matching(string pattern) => Names.Select(
        Api.Lab.List($"/clusters").Select(NameOf), name => name, pattern, "unknown-cluster", "cluster");

    /// <summary>Forgets all clusters, after one was formed, renamed or removed.</summary>
    public static void CloseAll()
    {
        lock (Open)
            Open.Clear();
    }

    /// <summary>Keeps the cluster's existing objects working under its new name.</summary>
    public void FollowRename(string name)
    {
        CloseAll();
        identity = null;
        Api = Api.For(name);
    }

    public bool IsSameCluster(Connection other) =>
        this == other || Identity.Str("guid") == other.Identity.Str("guid");

    static string NameOf(JsonNode row) => row.Str("name");

    JsonNode RequestProperties() => new JsonObject(
        Quorate.List($"/cluster/properties?all=true")
            .Select(row => KeyValuePair.Create(NameOf(row), row["value"]?.DeepClone())),
        new JsonNodeOptions { PropertyNameCaseInsensitive = true });

    /// <summary>Finds a network by its present name only, although the API also takes the topology's.</summary>
    JsonNode FindNetwork(string name)
    {
        var row = Quorate.Get($"/networks/{name}");
        var present = ClusterNetwork.NameOf(row);
        return Names.Same(present, name) ? row : throw new HvlabException(
            "unknown-network", $"Network {name} has been renamed to '{present}'.", ErrorCategory.ObjectNotFound, name);
    }

    /// <summary>Finds a shared volume by its disk, its folder, or the path of its folder.</summary>
    JsonNode FindVolume(string name)
    {
        var rows = Quorate.List($"/volumes").ToList();
        var path = name.Replace('/', '\\').TrimEnd('\\');
        return rows.Find(row => Names.Same(row.Str("disk"), name))
            ?? rows.Find(row => Names.Same(NameOf(row), name))
            ?? rows.Find(row => Hvlab.Windows.FileNameComparer.Same(ClusterSharedVolume.PathOf(row), path))
            ?? rows.Find(row => Names.Same(ClusterSharedVolume.DeviceOf(row), path + '\\'))
            ?? rows.Find(row => Names.Same(row.Str("path"), name))
            ?? throw HvlabException
                .Unknown("unknown-volume", "shared volume", name, rows.Select(row => row.Str("disk")))
                .WithHResult(ClusterCmdletException.ResourceNotFound);
    }
}
