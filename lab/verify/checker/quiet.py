"""Whether anything may have disturbed the cluster during an interval."""

import math
from collections.abc import Collection

from lab.verify.checker.causes import AFTERMATH_S, Interval, overlap
from lab.verify.checker.moves import Kind, Move
from lab.verify.checker.outages import find_outages
from lab.verify.checker.outside import latest_faults
from lab.verify.checker.record import (
    Attempt,
    Event,
    Load,
    Outside,
    Record,
    Settings,
    Status,
    once_per_record,
)
from lab.verify.checker.requests import accepted_requests
from protocol.event_ids import EventId

SETTLE_S = 3.0
"""A node that has joined is connected to all others, and to the volumes, within this time."""

QUEUE_S = 120.0
RECONNECT_S = 5.0
"""How long placement may wait for a node to reach a volume's new owner."""


def disturbance(record: Record, during: Interval, but: Collection[str | None] = ()) -> str:
    """Name a fault in the interval or shortly before it, other than those of the victims `but`."""
    during = (during[0] - AFTERMATH_S, during[1])
    for fault in latest_faults(record):
        is_exempt = bool(fault.victims) and all(name in but for name in fault.victims)
        if not is_exempt and overlap((fault.began_s, fault.ended_s or math.inf), during):
            return f"the fault {fault.text}"
    for outage in find_outages(record):
        is_exempt = outage.name in but or (bool(but) and not outage.name)  # a fault cut the links
        if not is_exempt and overlap((outage.line.at, outage.until_s), during):
            return f"an outage of {outage.name or 'the links'}"
    return ""


def is_calm(record: Record, move: Move) -> bool:
    """Whether the cluster must have known of every other node what the record shows of it."""
    from_s, at_s = move.during
    nodes = len(view.votes) if (view := record.view_at(at_s)) else 0
    if nodes < 3 or disturbance(record, move.during, but=(move.source, move.vm)):
        return False
    if record.lines_of(Outside)[0].has_slow_links or has_stalled(record, move.during):
        return False
    has_volumes = any(line.volumes for line in record.lines_about(move.vm, Settings))
    for event in _changes(record):
        if event.id == EventId.MIGRATION_QUEUED:  # it may hold a slot of any node
            if (
                move.kind is Kind.LIVE
                and from_s - QUEUE_S < event.at < at_s
                and event.vm != move.vm
            ):
                return False
            continue
        if event.id == EventId.NODE_JOINED and from_s - SETTLE_S < event.at < at_s:
            return False
        # A live migration takes the best of the nodes that have reconnected.
        is_late = move.kind is Kind.LIVE or at_s - from_s > RECONNECT_S - 1
        is_recent = from_s - RECONNECT_S < event.at < at_s
        if event.id != EventId.NODE_JOINED and has_volumes and is_recent and is_late:
            return False
    return True


def has_stalled(record: Record, during: Interval) -> bool:
    """A node may then be without its lease. A high load alone takes none away."""
    around = (during[0] - SETTLE_S, during[1] + SETTLE_S)
    return any(
        line.is_stalled and overlap((line.since_s, line.at), around)
        for line in record.lines_of(Load)
    )


def last_cause_s(record: Record) -> float:
    """Return when the last fault began or ended, or the last request was answered."""
    times_s = [record.lab.at, *(each.ended_s or each.began_s for each in accepted_requests(record))]
    times_s += [fault.ended_s or fault.began_s for fault in latest_faults(record)]
    for outage in find_outages(record):
        times_s.append(outage.line.at if outage.until_s == math.inf else outage.until_s)
    return max(times_s)


def last_change_s(record: Record) -> float:
    """Return when anything last happened that may have made room for a VM."""
    lines = [line for kind in (Event, Status, Attempt) for line in record.lines_of(kind)[-1:]]
    return max([last_cause_s(record), *(line.at for line in lines)])


@once_per_record
def _changes(record: Record) -> list[Event]:
    return record.events(
        EventId.MIGRATION_QUEUED, EventId.NODE_JOINED, EventId.DISK_ONLINE, EventId.DISK_MOVING
    )
