namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>What New-Cluster and Add-ClusterNode do about the validation of new members.</summary>
static class Admission
{
    /// <summary>
    /// Makes a request, and repeats it with force if the nodes failed their last validation and the
    /// user confirms. Returns false if the user declines.
    /// </summary>
    public static bool Request(Action<bool> request, bool force, Func<string, bool> confirm)
    {
        try
        {
            request(force);
        }
        catch (HvlabException refusal) when (refusal.Code == "validation-failed" && !force)
        {
            if (!confirm($"{refusal.Message} Accept them anyway"))
                return false;
            request(true);
        }
        return true;
    }

    public static void WarnIfNotValidated(Cmdlet cmdlet, Connection connection, string[] joined)
    {
        var nodes = connection.Api.Get($"/cluster").Rows("nodes")
            .Where(node => node["validation"] is null)
            .Select(node => node.Str("name"))
            .Where(node => joined.Any(name => Names.Same(name, node)))
            .ToList();
        if (nodes.Count > 0)
        {
            cmdlet.WriteWarning(
                $"No validation covered all members together when {string.Join(", ", nodes)} joined. "
                + "Run Test-Cluster to test the whole cluster.");
        }
    }
}
