#nullable enable

namespace Hvlab;

/// <summary>What a cmdlet has changed so far for one object, so that a later error can say so.</summary>
/// <remarks>
/// Call.Write reports every write here, and HvlabCmdlet opens a scope for every object. A cmdlet with several writes
/// first checks the later ones with Api.Check, or takes the earlier ones back with Undo. What still fails half-way
/// becomes the error `partly-done`.
/// </remarks>
public sealed class Changes
{
    /// <summary>The errors that say what state the object is in. They keep their codes.</summary>
    static readonly string[] StateCodes = ["memory-lost", "partly-done", "start-failed", "timeout"];

    [ThreadStatic] static Changes? current;

    /// <summary>The writes that were accepted, in words.</summary>
    readonly List<string> accepted = [];

    /// <summary>How many of them are complete. The latest is not, because the cmdlet may still wait for it.</summary>
    int completeCount;

    /// <summary>The point to which Undo returns.</summary>
    public static int Mark => current?.accepted.Count ?? 0;

    /// <summary>Do the work for one object. If it fails after a change, the error names that change.</summary>
    public static void Track(Action work)
    {
        var outer = current;
        var changes = new Changes();
        current = changes;
        try
        {
            work();
        }
        catch (HvlabException error) when (changes.completeCount > 0)
        {
            if (changes.completeCount == 0) throw; // a `finally` block, which runs after the filter, has undone them
            throw changes.Explain(error);
        }
        finally
        {
            current = outer;
        }
    }

    /// <summary>Take back the changes since `mark`. Returns the error that prevented it, or null.</summary>
    public static HvlabException? Undo(int mark, Action undo)
    {
        var changes = current ?? new();
        current = null;
        try
        {
            undo();
            changes.accepted.RemoveRange(mark, changes.accepted.Count - mark);
            changes.completeCount = Math.Min(changes.completeCount, mark);
            return null;
        }
        catch (HvlabException error)
        {
            return error;
        }
        finally
        {
            current = changes;
        }
    }

    /// <summary>Send writes that the cmdlet makes for its own use, and accounts for itself.</summary>
    internal static void Untracked(Action writes)
    {
        var changes = current;
        current = null;
        try { writes(); }
        finally { current = changes; }
    }

    /// <summary>Send a write, such as "POST /vms", and note it if it is accepted.</summary>
    internal static JsonNode Send(string request, string? body, Func<JsonNode> send)
    {
        if (current is not { } changes) return send();
        changes.completeCount = changes.accepted.Count;
        var response = send();
        changes.accepted.Add(Describe(request, JsonNode.Parse(body ?? "{}") as JsonObject ?? []));
        return response;
    }

    HvlabException Explain(HvlabException error)
    {
        var done = string.Join("; ", accepted.Take(completeCount).Distinct());
        var keepsCode = error.ExitCode == HvlabException.ExitInconclusive || StateCodes.Contains(error.Code);
        var message = $"Only partly done: {done}. The next step failed: {error.Message}";
        var explained = keepsCode
            ? new HvlabException(error.Code, message, error.Category, error.Target) { ExitCode = error.ExitCode }
            : new HvlabException("partly-done", message, ErrorCategory.OperationStopped, error.Target);
        explained.IsGapRecorded = true; // the cause has recorded its own
        return explained.WithHResult(unchecked((uint)error.HResult));
    }

    /// <summary>A write in words, for those that a cmdlet follows with another. Any other is named as it is.</summary>
    static string Describe(string request, JsonObject body)
    {
        var words = Array.ConvertAll(request.Split('?')[0].Split([' ', '/']), Uri.UnescapeDataString);
        var fields = string.Join(", ", body.Select(field => field.Key));
        return (words[0], words[2..]) switch
        {
            ("POST", ["vms"]) => $"VM {body.Str("name")} was created",
            ("POST", ["imports"]) => $"VM {body.Str("name")} was imported",
            ("PATCH", ["vms", var vm]) => $"VM {vm} has its new settings",
            ("POST", ["vms", var vm, "stop"]) => $"VM {vm} was turned off",
            ("POST", ["vms", var vm, "start"]) => $"VM {vm} was started",
            ("POST", ["vms", var vm, "discard-state"]) => $"the saved state of VM {vm} was discarded",
            ("POST", ["vms", var vm, "disks"]) => $"{body.Str("path")} was attached to VM {vm}",
            ("POST", ["vms", var vm, "checkpoints"]) => $"VM {vm} has the new checkpoint '{body.Str("name")}'",
            ("POST", ["vms", var vm, "move-storage"]) => $"the files of VM {vm} were moved to {body.Str("to")}",
            ("POST", ["vms", var vm, "migrate" or "move"]) => $"VM {vm} was moved to {body.Str("to")}",
            ("POST", ["vhds"] or ["vhds", "import"]) => $"the virtual disk {body.Str("path")} was created",
            ("POST", ["vhds", "convert"]) => $"the virtual disk {body.Str("to")} was created",
            ("POST", ["vhds", "mount"]) => $"{body.Str("path")} was {(body.Bool("on") ? "mounted" : "dismounted")}",
            ("PATCH", ["nodes", var node, _]) => $"{node} has its new {fields}",
            ("POST", ["nodes", var node, "stop"]) => $"the cluster service of {node} was stopped",
            ("PATCH", ["cluster", "properties"]) => $"the cluster has its new {fields}",
            ("PUT", ["quorum"]) => $"the quorum mode was set to {body.Str("mode")}",
            ("DELETE", ["volumes", var volume]) => $"the shared volume {volume} was removed",
            ("DELETE", ["disks", var disk]) => $"the disk {disk} was removed from the cluster",
            _ => $"the request {Uri.UnescapeDataString(request)} was carried out",
        };
    }
}
