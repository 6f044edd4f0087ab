using System.Collections.Concurrent;

namespace Microsoft.HyperV.PowerShell;

/// <summary>The VMs of one cluster. Objects read their rows from here, so they stay current and a long pipeline makes few requests.</summary>
sealed class Inventory
{
    const long MaxAgeMs = 250;

    /// <summary>A list is kept at least this many times as long as it took to fetch.</summary>
    const long AgePerFetchTime = 20;

    static readonly ConcurrentDictionary<(string, string), Inventory> all = new();

    Dictionary<string, JsonNode> rows;
    long expiresAtMs, readAtWrite;

    public Inventory(Api api) => Api = api;

    public static Inventory Of(Api api) => all.GetOrAdd((Api.Url, api.Cluster), _ => new(api));

    public Api Api { get; }

    /// <summary>Fetch all VMs now.</summary>
    public List<VirtualMachine> List()
    {
        lock (this) return Fetch().Values.Select(row => new VirtualMachine(this, row)).ToList();
    }

    /// <summary>The row of a VM, or null if it has been deleted.</summary>
    public JsonNode Find(string id, bool mustBeFresh = false)
    {
        lock (this)
        {
            var isStale = rows == null || readAtWrite != Api.WriteCount || Environment.TickCount64 >= expiresAtMs;
            return (isStale || mustBeFresh ? Fetch() : rows).GetValueOrDefault(id);
        }
    }

    /// <summary>Note a row that a request has returned.</summary>
    public VirtualMachine Update(JsonNode row)
    {
        lock (this)
        {
            if (rows != null) rows[row.Str("guid")] = row;
        }
        return new(this, row);
    }

    Dictionary<string, JsonNode> Fetch()
    {
        var (startedAtMs, writes) = (Environment.TickCount64, Api.WriteCount);
        rows = Api.RequiringQuorum.List($"/vms").ToDictionary(row => row.Str("guid"));
        var nowMs = Environment.TickCount64;
        (expiresAtMs, readAtWrite) = (nowMs + Math.Max(MaxAgeMs, AgePerFetchTime * (nowMs - startedAtMs)), writes);
        return rows;
    }
}
