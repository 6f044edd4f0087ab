"""Tells what a script did in a run, in an administrator's words."""

import itertools
from collections.abc import Iterator
from dataclasses import dataclass

from protocol.client.calls import Call
from protocol.event_ids import EventId
from protocol.naming import resolve
from protocol.units import plural
from windows.rehearsal.exports import deleted_export
from windows.rehearsal.faults.restarts import was_restarted
from windows.rehearsal.run import ARRIVAL_EVENTS, Run, is_about
from windows.rehearsal.stops import vm_of
from windows.rehearsal.writes import Effect, Write, has_effect, writes_of

NAMED_MAX = 3
"""A step names this many nodes or VMs. More are counted."""

VERBS = {
    ("nodes", "pause"): "paused",
    ("nodes", "resume"): "resumed",
    ("nodes", "restart"): "restarted",
    ("nodes", "off"): "shut down",
    ("nodes", "stop"): "stopped the cluster service of",
    ("nodes", "start"): "started the cluster service of",
    ("vms", "start"): "started",
    ("vms", "stop"): "turned off",
    ("vms", "shut-down"): "shut down",
    ("vms", "save"): "saved the state of",
    ("vms", "pause"): "paused",
    ("vms", "resume"): "resumed",
    ("vms", "export"): "exported",
    ("vms", "apply"): "applied a checkpoint to",
    ("vms", "move-storage"): "moved the storage of",
    ("groups", "start"): "brought online",
    ("groups", "stop"): "took offline",
    ("resources", "start"): "brought online",
    ("resources", "stop"): "took offline",
}
CHANGED = "changed the settings of"
NOUNS = {"nodes": "node", "vms": "VM", "vhds": "disk"}


@dataclass(frozen=True, slots=True)
class Step:
    at: float
    verb: str
    name: str = ""
    noun: str = "object"


def tell(run: Run) -> list[str]:
    """Return the steps, such as "drained node2" and "moved 5 VMs". Like neighbours are one."""
    steps = [
        *(step for call in run.changes for step in _steps_of(run, call)),
        *_moves(run),
        *(Step(call.at, "deleted an export") for call in run.calls if deleted_export(call)),
        *_unlogged_restarts(run),
    ]
    steps.sort(key=lambda step: step.at)
    groups = itertools.groupby(steps, key=lambda step: (step.verb, step.noun))
    return [_phrase(verb, noun, list(group)) for (verb, noun), group in groups]


def _phrase(verb: str, noun: str, steps: list[Step]) -> str:
    names = list(dict.fromkeys(step.name for step in steps))
    if len(names) > NAMED_MAX:
        return f"{verb} {plural(len(names), noun)}"
    # Several calls of Set-VM and its like are one change to a reader.
    is_repeated = len(steps) > len(names) and verb != CHANGED
    times = f" ({len(steps)} times)" if is_repeated else ""
    return f"{verb} {list_names(names, noun)}".rstrip() + times


def list_names(names: list[str], noun: str) -> str:
    """Return "a, b and c", or "a, b, c and 4 other VMs"."""
    if len(names) > NAMED_MAX:
        names = [*names[:NAMED_MAX], plural(len(names) - NAMED_MAX, f"other {noun}")]
    return " and ".join(filter(None, [", ".join(names[:-1]), *names[-1:]]))


def _steps_of(run: Run, call: Call) -> Iterator[Step]:
    writes = writes_of(call)
    if call.result == "failed":
        yield Step(call.at, f"got an error from {call.cmdlet}")
    elif call.cmdlet == "Restart-VM":
        yield from (Step(call.at, "restarted", vm, "VM") for vm in call.vms)
    elif writes:
        # The export of a running VM also takes and deletes a checkpoint.
        exports = [write for write in writes if write.effect is Effect.EXPORT]
        steps = [_step(run, call, write) for write in exports or writes]
        yield from dict.fromkeys(filter(None, steps))


def _step(run: Run, call: Call, write: Write) -> Step | None:
    """Return None for the move of a VM, which `_moves` takes from the events."""
    known = [*run.before.nodes, *run.before.vms, *run.after.vms]
    name = resolve(write.name, known) if write.name else ""
    noun = NOUNS.get(write.collection, "object")
    vm = run.before.vms.get(resolve(vm_of(run, write), run.before.vms))
    if write.action == "migrate" or (write.effect is Effect.MOVE and vm and vm.is_running):
        return None
    if write.effect is Effect.PAUSE_NODE and call.arguments.get("Drain"):
        return Step(call.at, "drained", name, noun)
    if verb := VERBS.get((write.collection, write.action)):
        return Step(call.at, verb, name, noun)
    if write.collection == "cluster" and write.name in ("stop", "start"):
        return Step(call.at, "stopped the cluster" if name == "stop" else "started the cluster")
    if write.effect is Effect.CHECKPOINT:
        return Step(call.at, "took a checkpoint of", name, noun)
    if write.effect is Effect.COPY_EXPORT:
        return Step(call.at, "copied the export of", name, "VM")
    if write.effect is Effect.MOVE:
        return Step(call.at, "moved", name, noun)
    if write.effect is Effect.REMOVE:
        return _removal(call, write, name, noun)
    if write.collection in ("vms", "groups", "nodes", "resources") and name:
        return Step(call.at, CHANGED, name, noun)
    return Step(call.at, f"ran {call.cmdlet}")


def _removal(call: Call, write: Write, name: str, noun: str) -> Step:
    if write.collection == "vhds":
        return Step(call.at, "deleted a disk")
    if "Snapshot" in call.cmdlet or "Checkpoint" in call.cmdlet:
        return Step(call.at, "deleted a checkpoint of", name, noun)
    if write.action or write.collection not in ("nodes", "vms"):
        return Step(call.at, f"ran {call.cmdlet}")
    return Step(call.at, "evicted" if write.collection == "nodes" else "deleted", name, noun)


def _moves(run: Run) -> Iterator[Step]:
    nodes = {name: vm.node for name, vm in run.before.vms.items()}
    for event in run.events_of(*ARRIVAL_EVENTS):
        if nodes.setdefault(event["vm"], event["node"]) != event["node"]:
            nodes[event["vm"]] = event["node"]
            yield Step(event["at"], "moved", event["vm"], "VM")


def _unlogged_restarts(run: Run) -> Iterator[Step]:
    """A program such as shutdown.exe restarts a node without an entry in the call log."""
    logged = [call for call in run.changes if has_effect(call, Effect.RESTART_NODE)]
    for event in run.events_of(EventId.NODE_STOPPED):
        node = event["node"]
        if was_restarted(run, node) and not any(is_about(call, node) for call in logged):
            yield Step(event["at"], "restarted", node, "node")
