"""Explanations of why a VM is on its node and why it is not running."""

from collections.abc import Sequence

from coordinator.why.causes import Answer, Cause, Record, sentence
from coordinator.why.lines import (
    CREATED,
    FAILED,
    FAILS_OVER,
    MIGRATED,
    MOVING,
    STARTING,
    WITHOUT_PLACE,
    line,
)

SEATED = (CREATED, STARTING, MIGRATED)
"""Group events that name the group's new owner."""

BEHIND = (FAILED, FAILS_OVER, MOVING, WITHOUT_PLACE)
"""Events that explain a start on another node."""


def place(vm: Record, attempts: Sequence[Record], log: Sequence[Record]) -> Answer:
    """Explain how the VM came to its node. `log` has its group's events, oldest first."""
    where, found = f"It is on {vm['node']}.", None
    for event in reversed(log):
        if event["id"] == MOVING and event["attempt"] is None and found is None:
            words = "It was moved there while it was not running."
            return Answer("place", where, (Cause("moved", words, evidence=(line(event),)),))
        if event["id"] in SEATED:
            if event["node"] != vm["node"]:
                break
            found = event
    if found is None:
        return Answer("place", where, (), unrecorded=("No event records how it got there.",))
    cause = _migrated(found, attempts) if found["id"] == MIGRATED else _started(found, log)
    return Answer("place", where, (cause,))


def _migrated(event: Record, attempts: Sequence[Record]) -> Cause:
    record = next((one for one in attempts if one["attempt"] == event["attempt"]), None)
    why = "an operator requested it"
    if record is not None and record["because"]:
        why = record["because"]
    words = f"Live migration {event['attempt']} moved it there; {why}."
    return Cause("migrated", words, evidence=(line(event),))


def _started(event: Record, log: Sequence[Record]) -> Cause:
    """Return the cause for a VM that was created on its node, or restarted there."""
    if event["id"] == CREATED:
        return Cause("created", "It was created there and has not moved.", evidence=(line(event),))
    behind = list[Record]()
    for one in log:
        if one["index"] >= event["index"]:
            break
        if one["id"] in SEATED:
            behind.clear()
        elif one["id"] in BEHIND:
            behind.append(one)
    code, words = "failover", "It failed on another node and was restarted there."
    if any(one["id"] == MOVING for one in behind):
        code, words = "moved", "It was taken offline on another node and brought online there."
    return Cause(code, words, evidence=tuple(map(line, (*behind, event))))


def state(vm: Record, node: Record | None, log: Sequence[Record]) -> Answer | None:
    """Explain why the VM is not running on `node`, its owner.

    Return None if it appears to be running.
    """
    is_heard = node is None or node["connected"]
    if vm["state"] == "Online" and is_heard and not vm["holds"]:
        return None
    newest = tuple(map(line, log[-1:]))
    if vm["reason"]:
        cause = Cause("waits", sentence(vm["reason"]))
    elif vm["wish"] == "off":
        cause = Cause("off", "It is set to be off.", evidence=newest)
    elif not is_heard:
        words = (
            f"{vm['node']} is not responding. The VM may still be running there, so it cannot "
            "start elsewhere yet."
        )
        cause = Cause("silent", words)
    elif vm["holds"]:
        held = ", ".join(vm["holds"]).lower()
        cause = Cause("held", f"Its guest is paused for: {held}.")
    else:
        cause = Cause("under-way", "A state change is in progress.", evidence=newest)
    return Answer("state", f"It is {vm['state']}, and its guest is not running.", (cause,))
