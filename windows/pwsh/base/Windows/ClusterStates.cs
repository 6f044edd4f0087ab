namespace Hvlab.Windows;

/// <summary>The states of groups and resources on Windows, where a live migration is a transition. The API calls a migrating VM Online.</summary>
public static class ClusterStates
{
    public static string OfGroup(JsonNode row) => IsMoving(row) ? "Pending" : row.Str("state");

    public static string OfResource(JsonNode row) => IsMoving(row) ? "OfflinePending" : row.Str("state");

    static bool IsMoving(JsonNode row) => row.Bool("move_pending") && row.Str("state") is "Online" or "PartialOnline";
}
