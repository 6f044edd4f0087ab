"""Explanations of why a VM is on its node and why it is not running."""

from collections.abc import Sequence

from coordinator.why.causes import Answer, Cause, Record, as_sentence, to_evidence
from protocol.api.attempts import Attempt
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.event_ids import EventId

PLACEMENT_EVENTS = (
    EventId.GROUP_CREATED,
    EventId.VM_CREATED,
    EventId.GROUP_COMING_ONLINE,
    EventId.MIGRATION_COMMITTED,
)
"""Group events that name the group's new owner."""

RELOCATION_EVENTS = (
    EventId.RESOURCE_FAILED,
    EventId.GROUP_FAILING_OVER,
    EventId.GROUP_MOVING,
    EventId.GROUP_NOT_PLACED,
    EventId.GROUP_WAITING,
    EventId.GROUP_PREEMPTED,
)
"""Events that explain a start on another node."""


def explain_placement(vm: Vm, attempts: Sequence[Attempt], log: Sequence[Record]) -> Answer:
    """Explain how the VM came to its node. `log` has its group's events, oldest first."""
    where, placing_event = f"It is on {vm['node']}.", None
    for event in reversed(log):
        if (
            event["id"] == EventId.GROUP_MOVING
            and event["attempt"] is None
            and placing_event is None
        ):
            message = "It was moved there while it was not running."
            return Answer(
                "place", where, (Cause("moved", message, evidence=(to_evidence(event),)),)
            )
        if event["id"] in PLACEMENT_EVENTS:
            if event["node"] != vm["node"]:
                break
            placing_event = event
    if placing_event is None:
        return Answer("place", where, (), unrecorded=("No event records how it got there.",))
    cause = (
        _migration_cause(placing_event, attempts)
        if placing_event["id"] == EventId.MIGRATION_COMMITTED
        else _start_cause(placing_event, log)
    )
    return Answer("place", where, (cause,))


def _migration_cause(event: Record, attempts: Sequence[Attempt]) -> Cause:
    record = next((attempt for attempt in attempts if attempt["attempt"] == event["attempt"]), None)
    why = "its record no longer exists"
    if record is not None:
        why = record["because"] or "an operator requested it"
    message = f"Live migration {event['attempt']} moved it there; {why}."
    return Cause("migrated", message, evidence=(to_evidence(event),))


def _start_cause(event: Record, log: Sequence[Record]) -> Cause:
    """Return the cause for a VM that was created on its node, or restarted there."""
    if event["id"] in (EventId.GROUP_CREATED, EventId.VM_CREATED):
        return Cause(
            "created", "It was created there and has not moved.", evidence=(to_evidence(event),)
        )
    preceding = list[Record]()
    for earlier in log:
        if earlier["index"] >= event["index"]:
            break
        if earlier["id"] in PLACEMENT_EVENTS:
            preceding.clear()
        elif earlier["id"] in RELOCATION_EVENTS:
            preceding.append(earlier)
    code, message = "failover", "It failed on another node and was restarted there."
    if any(entry["id"] == EventId.GROUP_MOVING for entry in preceding):
        code, message = "moved", "It was taken offline on another node and brought online there."
    if any(entry["id"] == EventId.GROUP_PREEMPTED for entry in preceding):
        code, message = "preempted", "It was pre-empted on another node and started there."
    return Cause(code, message, evidence=tuple(map(to_evidence, (*preceding, event))))


def explain_state(vm: Vm, node: Node | None, log: Sequence[Record]) -> Answer | None:
    """Explain why the VM is not running on `node`, its owner.

    Return None if it appears to be running.
    """
    is_connected = node is None or node["connected"]
    is_paused = bool(vm["pause_reasons"]) or vm["power_state"] == "PausedCritical"
    if vm["state"] == "Online" and is_connected and not is_paused:
        return None
    newest = tuple(map(to_evidence, log[-1:]))
    if vm["state"] == "Unknown":
        message = (
            f"There is no current report from {vm['node']}. The VM may still be running there."
        )
        return Answer("state", "Its state is Unknown.", (Cause("silent", message),))
    if vm["reason"]:
        cause = Cause("waits", as_sentence(vm["reason"]))
    elif vm["wish"] == "off":
        cause = Cause("off", "It is set to be off.", evidence=newest)
    elif not is_connected:
        message = (
            f"{vm['node']} is not responding. The VM may still be running there, so it cannot "
            "start elsewhere yet."
        )
        cause = Cause("silent", message)
    elif vm["pause_reasons"]:
        held = ", ".join(vm["pause_reasons"]).lower()
        cause = Cause("held", f"Its guest is paused for: {held}.")
    else:
        cause = Cause("under-way", "A state change is in progress.", evidence=newest)
    return Answer("state", f"It is {vm['state']}, and its guest is not running.", (cause,))
