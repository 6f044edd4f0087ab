"""Says how to mend a script, so that a rehearsal of the mended script passes."""

import re
from pathlib import PurePath

from protocol.client.calls import Call
from protocol.windows.personalities import Feature, Personality
from windows.rehearsal.findings import Code, Cure, Finding, IgnoredError
from windows.rehearsal.run import describe_place

ADVICE = {
    Cure.EMPTY_NODE: (
        "Empty {node} before it goes down: {drain}. Then throw if "
        "`Get-VM -ComputerName {node} | Where-Object State -eq Running` still lists a VM. "
        "If the VMs are meant to stop, say so with Stop-VM or Save-VM."
    ),
    Cure.MOVE_LIVE: (
        "Move a running VM with `Move-ClusterVirtualMachineRole -ErrorAction Stop`, which migrates "
        "it live, and leave Move-ClusterGroup to the other groups. If the interruption is meant, "
        "say so with -MigrationType Quick."
    ),
    Cure.DRAIN_LIVE: (
        "A drain saves a VM whose priority is below MoveTypeThreshold, and with -ForceDrain one "
        "that cannot migrate. First move each running VM with "
        "`Move-ClusterVirtualMachineRole -ErrorAction Stop`, and then drain without -ForceDrain."
    ),
    Cure.STOP_VMS_FIRST: (
        "This call takes away what a running VM needs. Check for such VMs first, and move them, "
        "shut them down with Stop-VM, or throw."
    ),
    Cure.CHECK_VOTES: (
        "Before this line, check that the cluster can spare a vote. Throw if "
        "`Get-ClusterNode | Where-Object State -eq Down` lists a node, or if there is a witness "
        "and `(Get-ClusterQuorum).QuorumResource.State` is not Online. Without a witness, "
        "a cluster of two nodes has no vote to spare."
    ),
    Cure.ONE_NODE_AT_A_TIME: (
        "Take down one node at a time. Restart it with `-Wait -Timeout 900 -ErrorAction Stop`, and "
        "go on to the next only when Get-ClusterNode no longer shows it as Down."
    ),
    Cure.STOP_CLUSTER_FIRST: (
        "Shut down the VMs, and call `Stop-Cluster -Force` before the first host goes off. "
        "If only some hosts are to go off, first throw if a node is Down or the witness has failed."
    ),
    Cure.START_AGAIN: (
        "Put this line and the steps after it into `try`, and start the VM again in `finally`. "
        "Give each VM its own `try`, so that one error does not leave the others stopped."
    ),
    Cure.RETRY_START: "If the start fails, wait a few seconds and try once more before giving up.",
    Cure.KEEP_POWER_STATE: "Note whether the VM is running, and start it again only if it was.",
    Cure.CHECK_USE: (
        "Before you delete or move a disk, read the disks of the VMs on every node with "
        "`-ErrorAction Stop`, and their parents with Get-VHD. Leave those files alone."
    ),
    Cure.REMOVE_VM_FIRST: (
        "Note the paths of the disks, and delete them only after Remove-VM has succeeded."
    ),
    Cure.DELETE_LAST: (
        "Delete last. First make the new checkpoint, export or copy with `-ErrorAction Stop`, wait "
        "for it, and check that it exists."
    ),
    Cure.KEEP_NEWEST: (
        "Leave the newest out of what you delete, as with "
        "`Sort-Object CreationTime -Descending | Select-Object -Skip 1`."
    ),
    Cure.SKIP_INCOMPLETE: (
        "What a failed export has left counts as a backup in the next run. Export into a folder "
        "that the rotation ignores, and give it its final name only after the export has succeeded."
    ),
    Cure.CHECK_RESULT: (
        "Wait for the work to end, read the state that it should have reached, and throw or "
        "`exit 1` if that does not hold."
    ),
    Cure.CORRECT_CALL: (
        "This line fails without any fault. Remove the cause that its error names, or catch the "
        "error if you expect it."
    ),
    Cure.GO_ON: (
        "Go on with the others, then exit 1: catch the error of each VM or host, skip what depends "
        "on that step, and note the failure for the script's last line."
    ),
    Cure.SET_DEADLINE: (
        "Give this wait or retry a limit, and throw when it is reached: `-Timeout 900 -ErrorAction "
        "Stop` for a cmdlet, or a deadline or a number of tries for a loop."
    ),
    Cure.UNDO: "Put this line and the steps after it into `try`, and undo it in `finally`.",
    Cure.RESUME_NODE: (
        "Put this line and the steps after it into `try`, and call Resume-ClusterNode in `catch` "
        "or `finally`."
    ),
    Cure.RUN_ELSEWHERE: (
        "No line runs after the script's own node has gone off. Run the script on another machine, "
        "or finish the work from a task that runs at startup."
    ),
    Cure.REMEMBER_STATE: (
        "A second run cannot see what the first one found. Write the original state to a file "
        "before you change it, use that file if it exists, and delete it at the end."
    ),
    Cure.FINISH_EARLIER_RUN: (
        "A run that is killed leaves its node paused. Let the next run accept that node as Paused, "
        "finish the work, and resume it."
    ),
}
NEEDS_THE_FAULTS_ADVICE = (Cure.CHECK_RESULT, Cure.STOP_VMS_FIRST)
"""These are general, and the fault can say what to check."""

OTHER_HANDLERS = re.compile(r"\btrap\s*[\[{]|\bStart-ThreadJob\b", re.IGNORECASE)
"""With these, the call log does not show where an error goes."""

PREFERENCE = re.compile(r"ErrorActionPreference\s*=\s*\W?(\w+)", re.IGNORECASE)


def advise(finding: Finding, source: str, personality: Personality) -> str:
    """`source` is the text of the script or play."""
    if finding.cure is Cure.STOP_ON_ERROR:
        assert finding.ignored is not None
        if finding.code is not Code.FALSE_SUCCESS and _ends_script(finding.ignored, source):
            return (
                f"The error of {finding.ignored.call.cmdlet} already ends the script, but this "
                "line still runs, as in a `finally` block. Run it only if that call succeeds."
            )
        return " ".join(_stop_on_error(finding.ignored, source))
    node = finding.node or "NODE"
    drain = f"`Suspend-ClusterNode {node} -Drain -Wait -ErrorAction Stop`"
    if not personality.supports(Feature.BACKGROUND_DRAIN, strict=True):
        drain = "pause it, and move each VM with `Move-ClusterVirtualMachineRole -ErrorAction Stop`"
    return ADVICE[finding.cure].format(node=node, drain=drain)


def shared_edit(finding: Finding, source: str) -> str:
    """Return the advice that stops at this error and at others like it, or "" if there is none."""
    ignored = finding.ignored
    if finding.cure is not Cure.STOP_ON_ERROR or ignored is None or not ignored.is_in_own_process:
        return ""
    if ignored.came_later or ignored.call.arguments.get("AsJob") or OTHER_HANDLERS.search(source):
        return ""
    if ignored.caught_at:
        is_taken = not _make_terminating(ignored, source)
        return f"End the `catch` block at {ignored.caught_at} with `throw`." if is_taken else ""
    if "ErrorAction" in ignored.call.arguments or PREFERENCE.search(source):
        return ""
    file = PurePath(ignored.place.script).name
    return f"Stop at these errors: set `$ErrorActionPreference = 'Stop'` at the top of {file}."


def is_terminating(call: Call, source: str) -> bool:
    """Return whether the script has asked to stop at an error of this call."""
    if "ErrorAction" in call.arguments:
        return bool(call.arguments["ErrorAction"] == "Stop")
    # A preference that is set further down, or in a block, may not apply.
    is_set = any(PREFERENCE.match(line, pos=1) for line in source.splitlines()[: call.line])
    preferences = {value.lower() for value in PREFERENCE.findall(source)}
    return is_set and preferences == {"stop"} and not call.callers


def _ends_script(ignored: IgnoredError, source: str) -> bool:
    if ignored.caught_at or ignored.came_later or OTHER_HANDLERS.search(source):
        return False
    is_direct = ignored.is_in_own_process and not ignored.call.arguments.get("AsJob")
    return is_direct and is_terminating(ignored.call, source)


def _stop_on_error(ignored: IgnoredError, source: str) -> list[str]:
    """Name each thing that stands between the error and the script's exit code, innermost first."""

    def has(pattern: str) -> bool:
        return re.search(pattern, source, re.IGNORECASE) is not None

    call = ignored.call
    start = f"Stop when {call.cmdlet} at {describe_place(ignored.place)} fails:"
    change = _make_terminating(ignored, source)
    catch = f"`catch` block at {ignored.caught_at}"
    if ignored.caught_at and change:
        sentences = [start, change, f"The {catch} must then end with `throw`."]
    elif ignored.caught_at:
        sentences = [start, f"the {catch} takes its error, so end that block with `throw`."]
    else:
        sentences = [start, change or "its error ends only a part of the script, so pass it on."]
    if ignored.caught_at and ignored.callers:
        caller = ignored.callers[0]
        sentences.append(f"If the function reports the failure instead, check that at {caller}.")
    if ignored.caught_at and len(re.findall(r"\bcatch\s*[\[{]", source, re.IGNORECASE)) > 1:
        sentences.append("A `catch` block further out must `throw` too.")
    is_in_job = has(
        r"\bStart-ThreadJob\b" if ignored.is_in_own_process else r"\bStart-(Thread)?Job\b"
    )
    is_remote = not ignored.is_in_own_process and has(r"\bInvoke-Command\b")
    if ignored.place.task:
        sentences.append("The task must then fail: remove its ignore_errors or failed_when.")
    elif is_in_job:
        sentences.append(
            "If it is in a job, pipe the job to `Receive-Job -Wait -ErrorAction Stop`."
        )
    elif is_remote:
        sentences.append("An Invoke-Command around it needs `-ErrorAction Stop` too.")
    # The call log knows the `catch` blocks only of the process and the moment of the failure.
    may_be_caught = is_in_job or is_remote or ignored.came_later
    if has(r"\btrap\s*[\[{]") or (may_be_caught and has(r"\bcatch\s*[\[{]")):
        sentences.append("Any other `catch` or `trap` block on the way must `throw` too.")
    return sentences


def _make_terminating(ignored: IgnoredError, source: str) -> str:
    """Return how to make the failure a terminating error, or "" if it is one."""
    call = ignored.call
    action = call.arguments.get("ErrorAction")
    if call.arguments.get("AsJob"):
        return "wait for its job with Wait-Job, and throw unless the job's State is Completed."
    if ignored.came_later and call.cmdlet == "Suspend-ClusterNode":
        return "add `-Wait -ErrorAction Stop`, because a drain fails after it has begun."
    if ignored.came_later:
        return "it only starts the work, so wait for that, and throw if it has failed."
    if action is not None:
        return (
            "" if action == "Stop" else f"replace `-ErrorAction {action}` with `-ErrorAction Stop`."
        )
    preferences = {value.lower() for value in PREFERENCE.findall(source)}
    if ignored.caught_at and preferences == {"stop"}:
        return ""
    if ignored.is_in_own_process and is_terminating(call, source):
        return ""
    if call.cmdlet.startswith("."):
        return "set `$ErrorActionPreference = 'Stop'` before it."
    return "add `-ErrorAction Stop`."
