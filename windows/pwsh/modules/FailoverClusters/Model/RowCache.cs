namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>
/// The rows of one API collection, from which cluster objects read their properties.
/// </summary>
/// <remarks>
/// A pipeline that visits each object once must not cost a request per object, and a loop that
/// polls one object must see it change. A row is therefore reused until this process writes to the
/// API, the script pauses, the script comes back to that row, or the row reaches a maximum age.
/// </remarks>
sealed class RowCache(
    Func<IEnumerable<JsonNode>> requestAll,
    Func<string, JsonNode> requestOne,
    Func<JsonNode, string> keyOf)
{
    static readonly TimeSpan Pause = TimeSpan.FromSeconds(0.5);
    static readonly TimeSpan Revisit = TimeSpan.FromSeconds(0.2);
    static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

    /// <summary>Stale rows to request one by one before the whole list is requested.</summary>
    const int SingleRequestsMax = 2;

    sealed class Entry(JsonNode row)
    {
        public readonly JsonNode Row = row;
        public readonly long LoadedAt = ScriptStopwatch.GetTimestamp();
        public long? FirstReadAt;

        public bool IsFresh => !IsOlder(LoadedAt, MaxAge)
            && !(FirstReadAt is long readAt && IsOlder(readAt, Revisit));
    }

    readonly Dictionary<string, Entry> entries = [];
    long usedAt = ScriptStopwatch.GetTimestamp();
    long writeCount = Api.WriteCount;
    int singleRequests;

    public string KeyOf(JsonNode row) => keyOf(row);

    /// <summary>Requests all rows.</summary>
    public List<JsonNode> FetchAll()
    {
        var rows = requestAll().ToList();
        lock (entries)
        {
            entries.Clear();
            singleRequests = 0;
            rows.ForEach(row => Store(row));
        }
        return rows;
    }

    /// <summary>Requests one row by its Id or by its name in any case. Throws if there is none.</summary>
    public JsonNode Fetch(string name)
    {
        var byId = Guid.TryParseExact(name, "D", out var id)
            ? FetchAll().Find(row => row.Str("guid") == $"{id}")
            : null;
        return byId ?? Store(requestOne(name));
    }

    /// <summary>Keeps a row that arrived in the response to another request.</summary>
    public JsonNode Store(JsonNode row)
    {
        lock (entries)
        {
            DropIfOutdated();
            entries[keyOf(row)] = new Entry(row);
            return row;
        }
    }

    /// <summary>Returns a row, and requests it only if it is stale.</summary>
    public JsonNode Read(string key)
    {
        lock (entries)
        {
            DropIfOutdated();
            if (!entries.TryGetValue(key, out var entry) || !entry.IsFresh)
                entry = Reload(key);
            entry.FirstReadAt ??= ScriptStopwatch.GetTimestamp();
            return entry.Row;
        }
    }

    Entry Reload(string key)
    {
        if (++singleRequests > SingleRequestsMax)
        {
            FetchAll();
            if (entries.TryGetValue(key, out var listed))
                return listed;
        }
        return entries[keyOf(Fetch(key))];
    }

    void DropIfOutdated()
    {
        if (writeCount != Api.WriteCount || IsOlder(usedAt, Pause))
        {
            entries.Clear();
            singleRequests = 0;
            writeCount = Api.WriteCount;
        }
        usedAt = ScriptStopwatch.GetTimestamp();
    }

    static bool IsOlder(long timestamp, TimeSpan age) => ScriptStopwatch.GetElapsedTime(timestamp) > age;
}
