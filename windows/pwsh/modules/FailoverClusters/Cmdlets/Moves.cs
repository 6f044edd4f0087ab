using static Microsoft.FailoverClusters.NativeHelp.NativeGroupHelp;

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>A cmdlet that moves groups to another node.</summary>
public abstract class MoveCmdlet : GroupCmdlet
{
    public string Node { get; set; }

    private protected string Target => ClusterNode.PlainName(Node);

    private protected string ToTarget => $"to {Target ?? "the best node"}";

    /// <summary>Takes a group offline, brings it online on the target, and outputs it.</summary>
    private protected void MoveOffline(JsonNode before, string type)
    {
        var name = before.Str("name");
        var (moved, row) = (false, before);
        WatchingMemory(MemoryWatch.OfVm(name), warns: type is null, operation: () =>
        {
            var target = Api.Post($"/groups/{name}/move", new { to = Target, type }).Str("node");
            row = Await(
                Connection.Groups, name, $"Moving {name} to {target}", now => moved = IsMoved(before, now, target));
        });
        WriteObject(moved ? ClusterGroup.AfterMove(Connection, row) : new ClusterGroup(Connection, name));
    }

    static bool IsMoved(JsonNode before, JsonNode now, string target)
    {
        var (state, owner, moving) = (now.Str("state"), now.Str("owner"), now["moving_to"] is not null);
        if (state == "Failed" && before.Str("state") != "Failed")
            throw Failure("group-failed", now, "is Failed");
        if (state == "Pending")
            return false;
        if (moving && state != "Online" && !string.IsNullOrEmpty(now.Str("reason")))
            throw Failure("group-failed", now, "is stopped, and starts once a node can take it");
        if (!moving && owner != target)
            throw Failure("group-failed", now, $"is {state} on {owner} instead of {target}");
        if (!moving && before.Str("state") == "Online" && now["wish"] is not null)
            return IsIn(now, "Online");
        return !moving && (state == before.Str("state") || state is "Online" or "Offline");
    }
}

public abstract class MoveClusterGroupBody : MoveCmdlet
{
    private protected override void Run() =>
        EachGroup($"Move the group {ToTarget}", (_, row) => MoveOffline(row, null));
}

public abstract class MoveClusterVirtualMachineRoleBody : MoveCmdlet
{
    public VmMigrationType MigrationType { get; set; } = VmMigrationType.Live;
    public SwitchParameter Cancel { get; set; }
    public Guid VMId { get; set; }

    private protected override void Run() => EachGroup(
        Cancel ? "Cancel the live migration" : $"Move the VM {ToTarget} ({MigrationType})",
        (name, row) =>
        {
            if (row.Bool("core"))
            {
                throw new HvlabException(
                    "not-a-vm", $"{name} has no virtual machine: move it with Move-ClusterGroup.", target: name);
            }
            if (Cancel)
                CancelMigration(name, row);
            else if (RunsOnTarget(row) && Personality.IsStrict) // MS-CMRP 3.1.4.2.132
                WriteObject(new ClusterGroup(Connection, name));
            else if (MigrationType == VmMigrationType.Live)
                Migrate(name);
            else
                MoveOffline(row, $"{MigrationType}");
        },
        VMId);

    bool RunsOnTarget(JsonNode group) =>
        Names.Same(Target, group.Str("owner")) && group.Str("state") == "Online" && !group.Bool("move_pending");

    void Migrate(string vm)
    {
        var attempt = Follow(Api.Post($"/vms/{vm}/migrate", new { to = Target }).Long("attempt"));
        if (attempt.Str("memory_lost") is { Length: > 0 } cause)
            throw new HvlabException("memory-lost", $"{vm} lost its memory after the switchover: {cause}", target: vm);
        if (HasEnded(attempt) && attempt.Str("outcome") != "completed")
            throw MigrationFailure(attempt);
        var row = Connection.Groups.Fetch(vm);
        if (!HasEnded(attempt))
        {
            WriteObject(new ClusterGroup(Connection, vm));
            return;
        }
        WriteVerbose($"{Title(attempt)}: completed in {attempt.Double("total_s"):F2} s"
            + (attempt["blackout_s"] == null ? "." : $", with a blackout of {attempt.Double("blackout_s") * 1000:F1} ms."));
        WriteObject(ClusterGroup.AfterMove(Connection, row));
    }

    void CancelMigration(string vm, JsonNode group)
    {
        var number = group["migration"]?.Long("attempt")
            ?? throw new HvlabException("not-migrating", $"{vm} has no live migration to cancel.", target: vm);
        Api.Post($"/attempts/{number}/cancel");
        Follow(number);
        WriteObject(new ClusterGroup(Connection, vm));
    }

    JsonNode Follow(long number) => Poll(
        () => Api.Get($"/attempts/{number}"),
        attempt =>
        {
            var percent = (int)(100 * (attempt["live"]?.Double("fraction") ?? 0));
            Progress(Title(attempt), attempt.Str("state") ?? "Ending", HasEnded(attempt) ? 100 : percent);
            return HasEnded(attempt);
        },
        Wait);

    static bool HasEnded(JsonNode attempt) => attempt["outcome"] is not null && attempt["ended_at"] is not null;

    static string Title(JsonNode attempt) =>
        $"{attempt.Str("vm")} {attempt.Str("source")} -> {attempt.Str("target")}";

    static HvlabException MigrationFailure(JsonNode attempt)
    {
        var (vm, reason) = (attempt.Str("vm"), attempt.Str("reason"));
        var message = $"The live migration of {vm} from {attempt.Str("source")} did not complete: "
            + (string.IsNullOrEmpty(reason) ? attempt.Str("outcome") : reason);
        return new HvlabException("migration-failed", message, target: vm)
            .WithHResult(Convert.ToUInt32(attempt.Str("hresult") ?? "0x80004005", 16));
    }
}
