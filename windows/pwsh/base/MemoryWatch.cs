namespace Hvlab;

/// <summary>Finds the VMs whose memory the cluster gave up during an operation, like cli/results.py.</summary>
public sealed class MemoryWatch
{
    const int PageEvents = 1000;

    readonly Api api;
    readonly long begin;
    readonly Func<JsonNode, bool> concerns;

    MemoryWatch(Api api, Func<JsonNode, bool> concerns) =>
        (this.api, this.concerns, begin) = (api, concerns, api.List($"/log?limit=1").LastOrDefault().Long("index"));

    /// <summary>Selects the events of one VM.</summary>
    public static Func<JsonNode, bool> OfVm(string vm) => row => Names.Same(row.Str("vm"), vm);

    /// <summary>Selects the events of several VMs, by their exact names.</summary>
    public static Func<JsonNode, bool> OfVms(string[] vms) => row => vms.Contains(row.Str("vm"));

    /// <summary>Selects the events of the VMs on one node.</summary>
    public static Func<JsonNode, bool> OnNode(string node) => row => Names.Same(row.Str("node") ?? "", node);

    /// <summary>
    /// Runs an operation, and throws if memory was lost meanwhile. The operation's own error names the
    /// VMs too. Memory that was discarded is a warning, unless `warn` is null because it was asked for.
    /// </summary>
    public static void Run(Api api, Func<JsonNode, bool> concerns, Action<string> warn, Action operation)
    {
        var watch = new MemoryWatch(api, concerns);
        try
        {
            operation();
        }
        catch (HvlabException error) when (error.Status == 0 && error.ExitCode == HvlabException.ExitFailed)
        {
            if (watch.Losses(warn) is not { } losses) throw;
            throw new HvlabException(error.Code, $"{error.Message.TrimEnd('.')}. {losses}", error.Category, error.Target)
                .WithHResult(unchecked((uint)error.HResult));
        }
        if (watch.Losses(warn) is { } lost) throw new HvlabException("memory-lost", lost, ErrorCategory.OperationStopped);
    }

    /// <summary>Warns of discarded memory, and describes the lost memory if there is any.</summary>
    string Losses(Action<string> warn)
    {
        var found = new SortedDictionary<string, JsonNode>(StringComparer.Ordinal);
        foreach (var row in Events().Where(row => row["memory"] is not null && concerns(row)))
        {
            if (row.Str("memory") == "lost" || !found.ContainsKey(row.Str("vm"))) found[row.Str("vm")] = row;
        }
        var byFate = found.Values.ToLookup(row => row.Str("memory"));
        string Summary(string fate) => $"The memory of {string.Join(", ", byFate[fate].Select(row => row.Str("vm")))} was {fate}.";
        if (byFate.Contains("discarded")) warn?.Invoke(Summary("discarded"));
        return byFate.Contains("lost") ? string.Join(" ", byFate["lost"].Select(row => row.Str("text")).Append(Summary("lost"))) : null;
    }

    IEnumerable<JsonNode> Events()
    {
        for (var after = begin; ;)
        {
            var page = api.List($"/log?after={after}&limit={PageEvents}").ToList();
            foreach (var row in page) yield return row;
            if (page.Count < PageEvents) yield break;
            after = page[^1].Long("index");
        }
    }
}
