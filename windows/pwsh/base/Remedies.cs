#nullable enable
using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>Renders the remedies that a refusal carries as cmdlets. protocol/remedies.py defines them.</summary>
static class Remedies
{
    /// <summary>By action. {0} is the target, and {1} the node that has the VM.</summary>
    static readonly Dictionary<string, string> Cmdlets = new()
    {
        ["start-vm"] = "Start-VM {0} -ComputerName {1}",
        ["shut-down-vm"] = "Stop-VM {0} -ComputerName {1}",
        ["turn-off-vm"] = "Stop-VM {0} -ComputerName {1} -TurnOff",
        ["save-vm"] = "Save-VM {0} -ComputerName {1}",
        ["resume-vm"] = "Resume-VM {0} -ComputerName {1}",
        ["discard-state"] = "Remove-VMSavedState {0} -ComputerName {1}",
        ["make-ha"] = "Add-ClusterVirtualMachineRole -VMName {0}",
        ["enable-checkpoints"] = "Set-VM {0} -ComputerName {1} -CheckpointType Standard",
        ["enable-metering"] = "Enable-VMResourceMetering {0} -ComputerName {1}",
        ["cancel-migration"] = "Move-ClusterVirtualMachineRole {0} -Cancel",
        ["resume-node"] = "Resume-ClusterNode {0}",
        ["start-node"] = "Start-ClusterNode {0}",
        ["clear-quarantine"] = "Start-ClusterNode {0} -ClearQuarantine",
        ["enable-migration"] = "Enable-VMMigration -ComputerName {0}",
        ["start-cluster"] = "Start-Cluster",
    };

    /// <summary>Returns an error's message, followed by those of its remedies that have cmdlets.</summary>
    public static string Describe(JsonNode error)
    {
        var message = error.Str("message");
        var choices = error.Rows("remedies").Where(HasCmdlets).Select(Render).ToArray();
        return choices.Length == 0 ? message : $"{message.TrimEnd('.')}. Use {string.Join(", or ", choices)}.";
    }

    static bool HasCmdlets(JsonNode remedy) => remedy.Strings("actions").All(action =>
        Cmdlets.TryGetValue(action, out var cmdlet) && (remedy.Str("node") != "" || !cmdlet.Contains("{1}")));

    static string Render(JsonNode remedy)
    {
        var target = Quote(remedy.Str("target"));
        var node = Quote(remedy.Str("node"));
        var steps = remedy.Strings("actions").Select(action => $"`{string.Format(Cmdlets[action], target, node)}`");
        var loss = remedy.Str("loses") is { Length: > 0 } data ? $" (which loses {data})" : "";
        return string.Join(" and then ", steps) + loss;
    }

    static string Quote(string name) => $"'{CodeGeneration.EscapeSingleQuotedStringContent(name)}'";
}
