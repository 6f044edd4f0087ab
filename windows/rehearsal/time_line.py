"""The time line of one run of a script: its calls, and the states of nodes and VMs."""

import itertools
from collections.abc import Iterator, Mapping

from lab.report.time_line import AMBER, BLUE, GREEN, GREY, RED, Bar, Lane
from protocol.client.calls import Call
from protocol.event_ids import EventId
from windows.rehearsal.run import Run

MEMBERSHIP_EVENTS = (EventId.NODE_JOINED, EventId.NODE_REMOVED, EventId.NODE_LEFT)
VM_RUNNING_EVENTS = (EventId.GROUP_ONLINE, EventId.MIGRATION_COMMITTED, EventId.VM_RESUMED)
VM_STATES = {
    EventId.RESOURCE_FAILED: "failed",
    EventId.GROUP_OFFLINE: "off",
    EventId.SAVE_COMPLETED: "saved",
    EventId.VM_PAUSED: "paused",
}


def build_lanes(run: Run) -> Iterator[Lane]:
    calls: dict[str, list[Bar]] = {}
    for call in run.calls:
        calls.setdefault(f"{call.line}: {call.cmdlet}", []).append(_call_bar(run, call))
    yield from calls.items()
    for node in run.before.nodes:
        yield node, _bars(run, _node_states(run, node))
    active = {event["vm"] for event in run.events}
    for vm in run.before.vms:
        if vm in active:
            yield vm, _bars(run, _vm_states(run, vm))
    problems = [
        Bar(event["at"] - run.began_at, 0.0, RED, "", f"{event['id']}: {event['text']}")
        for event in run.events
        if event["level"] in ("error", "critical")
    ]
    if problems:
        yield "error events", problems


def _call_bar(run: Run, call: Call) -> Bar:
    at_s = call.at - run.began_at
    lasts_s = run.seconds - at_s if call.took_s is None else call.took_s
    has_failed = call.result == "failed"
    colour = RED if has_failed else AMBER if call.fault else BLUE
    text = f"fault: {call.fault}" if call.fault else "failed" if has_failed else ""
    return Bar(at_s, lasts_s, colour, text, str(call), is_important=bool(text))


States = Mapping[float, tuple[str, str]]
"""The text and colour of each state, by the time at which it began."""


def _node_states(run: Run, name: str) -> States:
    is_up, is_paused = run.before.nodes[name].is_up, run.before.nodes[name].is_paused

    def state() -> tuple[str, str]:
        if not is_up:
            return "down", RED
        return ("paused", AMBER) if is_paused else ("up", GREEN)

    states = {run.began_at: state()}
    for event in run.events:
        if event["node"] == name and event["id"] in (EventId.NODE_PAUSED, EventId.NODE_RESUMED):
            is_paused = event["id"] == EventId.NODE_PAUSED
            states[event["at"]] = state()
        elif event["node"] == name and event["id"] in MEMBERSHIP_EVENTS:
            is_up = event["id"] == EventId.NODE_JOINED
            states[event["at"]] = state()
    return states


def _vm_states(run: Run, name: str) -> States:
    vm = run.before.vms[name]
    states = {run.began_at: (f"on {vm.node}", GREEN) if vm.is_running else (vm.power.lower(), GREY)}
    for event in run.events_of(*VM_RUNNING_EVENTS, *VM_STATES):
        if event["vm"] == name:
            stopped = VM_STATES.get(event["id"])
            states[event["at"]] = (stopped, RED) if stopped else (f"on {event['node']}", GREEN)
    return states


def _bars(run: Run, states: States) -> list[Bar]:
    """An event that leaves the state as it is begins no new bar."""
    changes = [next(times) for _, times in itertools.groupby(states, key=states.get)]
    bars = []
    for began_at, ended_at in itertools.pairwise([*changes, run.began_at + run.seconds]):
        text, colour = states[began_at]
        at_s = began_at - run.began_at
        is_important = colour in (RED, AMBER)
        bars.append(Bar(at_s, ended_at - began_at, colour, text, text, is_important))
    return bars
