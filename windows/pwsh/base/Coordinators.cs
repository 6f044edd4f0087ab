#nullable enable
using System.Threading;
using System.Threading.Tasks;

namespace Hvlab;

/// <summary>Finds the leader among the coordinators, by the rules of protocol/client/io/leader.py.</summary>
static class Coordinators
{
    public const int ProbeTimeoutMs = 1000;
    public const int RecheckIntervalMs = 1000;
    const int HeadStartMs = 200;

    sealed record Answer(string Server, JsonNode Status, long AtMs)
    {
        public string? Leader => Status.Str("leader") is { Length: > 0 } name ? name : null;
        public bool Leads => Leader != null && string.IsNullOrEmpty(Status.Str("leader_api"));
        public (bool, bool, bool) Rank => (Leads, Status.Bool("elected"), Leader != null);
    }

    static volatile Answer? chosen;

    /// <summary>The leader, or else the best coordinator that answers.</summary>
    /// <remarks>A write always checks first: on a frozen leader, its outcome is unknown.</remarks>
    public static string Locate(string[] servers, bool isWrite)
    {
        var known = chosen is { } last && servers.Contains(last.Server) ? last : null;
        var current = known?.Server ?? servers[0];
        var isRecent = Environment.TickCount64 < known?.AtMs + RecheckIntervalMs;
        if (isRecent && !isWrite) return current;
        var answers = ProbeAll(servers, current);
        var isMerelySlow = known is { Leads: true }
            && answers.All(answer => answer.Server != current && answer.Leader == known.Leader);
        return answers.Count == 0 || (isMerelySlow && !isWrite) ? current : Choose(answers);
    }

    public static void Forget() => chosen = null;

    /// <summary>Whether another one leads, or `server` is silent and nobody is named.</summary>
    public static bool IsReplaced(string[] servers, string server)
    {
        var answers = ProbeAll(servers, server);
        var hasSuccessor = answers.Exists(answer => answer.Leads && answer.Server != server);
        var isAbandoned = answers.All(answer => answer.Server != server && answer.Leader == null);
        return hasSuccessor || (answers.Count > 0 && isAbandoned);
    }

    /// <summary>A coordinator's status, or null if it does not answer.</summary>
    public static JsonNode? Probe(string server)
    {
        try
        {
            return Http.Send(server, "GET", "/api/v1/status/summary", null, "", ProbeTimeoutMs);
        }
        catch (HvlabException)
        {
            return null;
        }
    }

    static string Choose(List<Answer> answers)
    {
        var best = answers.MaxBy(answer => answer.Rank)!;
        chosen = best with { AtMs = Environment.TickCount64 };
        return best.Server;
    }

    /// <summary>Asks the coordinators at the same time, until one says that it leads.</summary>
    static List<Answer> ProbeAll(string[] servers, string first)
    {
        List<Task<Answer?>> pending = [StartProbe(first)];
        if (!(pending[0].Wait(HeadStartMs) && pending[0].Result is { Leads: true }))
            pending.AddRange(servers.Where(server => server != first).Select(StartProbe));
        List<Answer> answers = [];
        while (pending.Count > 0 && !answers.Exists(answer => answer.Leads))
        {
            var index = Task.WaitAny([.. pending]);
            if (pending[index].Result is { } answer) answers.Add(answer);
            pending.RemoveAt(index);
        }
        return answers;
    }

    /// <summary>Each probe blocks a thread, and the pool would add them too slowly.</summary>
    static Task<Answer?> StartProbe(string server) => Task.Factory.StartNew(
        () => Probe(server) is { } status ? new Answer(server, status, AtMs: 0) : null,
        CancellationToken.None,
        TaskCreationOptions.LongRunning,
        TaskScheduler.Default);
}
