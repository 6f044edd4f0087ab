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
            if (!Ask(confirm, $"{refusal.Message} Accept them anyway"))
                return false;
            request(true);
        }
        return true;
    }

    /// <summary>No source says that Windows asks this, so a script that cannot answer has met a gap.</summary>
    static bool Ask(Func<string, bool> confirm, string question)
    {
        try
        {
            return confirm(question);
        }
        catch (HvlabException error) when (error.Code == "confirmation-required")
        {
            throw new HvlabException(error.Code, error.Message, error.Category, error.Target) { IsLabLimit = true };
        }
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
