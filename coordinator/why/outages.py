"""Breakdown of a VM's last outage into stages, from the event log."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from coordinator.why.causes import (
    MEMBERSHIP_EVENTS,
    Answer,
    Cause,
    Evidence,
    Record,
    rank_causes,
    to_evidence,
)
from protocol.api.vms import Vm
from protocol.event_ids import EventId
from protocol.timestamps import steady_at
from protocol.units import format_duration

UNASSIGNED = ("failed", "It had failed and was not yet assigned to a node.")
BOOTING = ("booting", "Its guest had not yet reported that a port listens.")
CRITICAL_PAUSES = (EventId.DISK_SPACE_EXHAUSTED, EventId.VM_PAUSED_FOR_CRITICAL_ERROR)
CRITICAL_RESUMES = (EventId.DISK_SPACE_AVAILABLE, EventId.VM_RESUMED_FROM_CRITICAL_ERROR)
RUNNING_EVENTS = (EventId.GROUP_ONLINE, *CRITICAL_RESUMES)
STAGES = {
    EventId.RESOURCE_FAILED: UNASSIGNED,
    EventId.GROUP_FAILING_OVER: UNASSIGNED,
    EventId.GROUP_RETRIED: UNASSIGNED,
    EventId.GROUP_FAILED: (
        "stayed-failed",
        "It exceeded its failure limit and was left in the failed state.",
    ),
    EventId.GROUP_NOT_PLACED: ("no-place", "No node could host it."),
    EventId.GROUP_WAITING: ("no-place", "It was waiting for a node, a volume or other groups."),
    EventId.VM_UNMONITORED: (
        "unmonitored",
        "It waited for the isolated node {node}, for up to its resiliency period.",
    ),
    EventId.GROUP_GOING_OFFLINE: ("stopping", "It was being stopped."),
    EventId.GROUP_OFFLINE: ("off", "It was off until a start was requested."),
    EventId.GROUP_MOVING: ("moving", "It was moving to another node."),
    EventId.GROUP_COMING_ONLINE: ("starting", "{node} started it."),
    **dict.fromkeys(CRITICAL_PAUSES, ("paused-critical", "It was paused until its disks worked.")),
    **dict.fromkeys(RUNNING_EVENTS, BOOTING),
}
"""The cause to which the time after each event is attributed."""

OUTAGE_START_EVENTS = (
    EventId.RESOURCE_FAILED,
    EventId.VM_UNMONITORED,
    EventId.GROUP_GOING_OFFLINE,
    EventId.GROUP_OFFLINE,
    *CRITICAL_PAUSES,
)


@dataclass(frozen=True, slots=True)
class Outage:
    """The events that start each stage of an outage. `until` is None while it lasts.

    Its start and end are in steady time.
    """

    events: tuple[Record, ...]
    until: float | None
    omits_boot: bool = False

    @property
    def began_at(self) -> float:
        """The start of the outage. For a lost node, this is when it last reported."""
        first = self.events[0]
        return steady_at(first, "at" if first.get("since") is None else "since")


def last_outage(events: Sequence[Record], is_booting: bool) -> Outage | None:
    """Return the latest outage in one group's events (oldest first), or None if there is none.

    It ends when the guest is ready. If the guest does not report that, it ends when it is online.
    """
    outage = None
    current: list[Record] = []
    reports_readiness = False
    for event in events:
        previous = current[-1]["id"] if current else None
        is_online = previous in RUNNING_EVENTS
        is_paused = previous in CRITICAL_PAUSES
        has_restarted = any(each["id"] == EventId.GROUP_COMING_ONLINE for each in current)
        if event["id"] == EventId.GUEST_READY:
            reports_readiness = True
            if is_online:
                outage = Outage(tuple(current), steady_at(event))
                current = []
        elif event["id"] in CRITICAL_RESUMES:
            if is_paused and has_restarted:
                current.append(event)
            elif is_paused:
                outage = Outage(tuple(current), steady_at(event))
                current = []
        elif is_paused and event["id"] == EventId.GROUP_ONLINE:
            continue  # the guest was paused before its start was logged
        elif event["id"] in (STAGES if current and not is_online else OUTAGE_START_EVENTS):
            if is_online and not reports_readiness:
                current = []
            current.append(event)
    if not current:
        return outage
    if current[-1]["id"] in RUNNING_EVENTS and not is_booting:
        return Outage(tuple(current[:-1]), steady_at(current[-1]), omits_boot=True)
    return Outage(tuple(current), None)


def explain_downtime(vm: Vm, log: Sequence[Record], now: float) -> Answer | None:
    """Explain the VM's last outage. `log` has its events and the membership events."""
    is_linux = vm["guest"] == "linux"
    own = [event for event in log if event["group"] == vm["name"]]
    outage = last_outage(own, is_booting=is_linux and vm["ready"] is False)
    if outage is None:
        return None
    if outage.until is not None and vm["power_state"] == "PausedCritical":
        return None  # a later one has begun, and no event says when
    until = now if outage.until is None else outage.until
    total_s, first = until - outage.began_at, outage.events[0]
    causes = {} if first.get("since") is None else {"silent": _lease_wait_cause(first, log)}
    ends = [*(steady_at(event) for event in outage.events[1:]), until]
    for event, end in zip(outage.events, ends, strict=True):
        code, message = STAGES[event["id"]]
        known = causes.get(code, Cause(code, message.format(node=event["node"]), 0.0))
        seconds = (known.seconds or 0.0) + end - steady_at(event)
        evidence = tuple(dict.fromkeys((*known.evidence, to_evidence(event))))
        causes[code] = replace(known, seconds=seconds, evidence=evidence)
    prefix = "It has been down for" if outage.until is None else "Its last outage took"
    unrecorded = _unrecorded(first, log)
    if is_linux and outage.omits_boot:
        prefix += " more than"
        unrecorded += ("The boot is not included: the guest did not report when it was ready.",)
    message = f"{prefix} {format_duration(total_s)}. {first['text']}"
    return rank_causes("downtime", message, total_s, causes.values(), unrecorded)


def _lease_wait_cause(lost: Record, log: Sequence[Record]) -> Cause:
    """Return the wait for a lost node's lease to expire, before which the VM must not start
    elsewhere.
    """
    node = lost["node"]
    since = steady_at(lost, "since")
    removed = [
        to_evidence(event)
        for event in log
        if event["id"] == EventId.NODE_REMOVED
        and event["node"] == node
        and since <= steady_at(event) <= steady_at(lost)
    ]
    last_contact = Evidence(f"Last contact with {node}.", lost["since"])
    message = (
        f"{node} stopped responding, and its guests could have kept running until its lease "
        "expired."
    )
    return Cause("silent", message, steady_at(lost) - since, (last_contact, *removed))


def _unrecorded(first: Record, log: Sequence[Record]) -> tuple[str, ...]:
    if first.get("since") is not None:
        return (
            "How long the guest kept running after the last contact with its node was not "
            "recorded.",
        )
    membership = [
        event["id"]
        for event in log
        if event["node"] == first["node"]
        and event["id"] in MEMBERSHIP_EVENTS
        and steady_at(event) <= steady_at(first)
    ]
    if first["id"] == EventId.RESOURCE_FAILED and membership[-1:] == [EventId.NODE_REMOVED]:
        return (
            "The last contact with its node was not recorded, so the outage may have been longer.",
        )
    return ()
