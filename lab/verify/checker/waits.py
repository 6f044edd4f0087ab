"""The reasons that the cluster gives for not starting a VM, and when each of them ends."""

import math
from dataclasses import dataclass

from lab.verify.checker.record import Event, Record, Settings
from protocol.event_ids import EventId

REASONS: dict[int, str] = {
    EventId.GROUP_NOT_PLACED: "no node can take it",
    EventId.GROUP_PREEMPTED: "it was pre-empted",
    EventId.GROUP_FAILED: "it has failed too often",
    EventId.AFFINITY_CONFLICT: "anti-affinity forbids every node",
    EventId.VM_UNMONITORED: "it waits for its isolated node",
    EventId.GROUP_WAITING: "it waits for a volume, a node or another group",
}
ENDING_EVENTS = (EventId.GROUP_COMING_ONLINE, EventId.VM_MONITORED_AGAIN, EventId.GROUP_RETRIED)
"""The ids of events for a VM that starts, is monitored again or is retried."""

VOLUME_EVENTS = (EventId.DISK_ONLINE, EventId.DISK_FENCED)
"""The ids of events for a disk that is online or has been fenced."""

WAIT_MAX_S = 30.0
RECONNECT_S = 5.0
"""How long placement may wait for a node to reach a volume's new owner."""


@dataclass(frozen=True, slots=True)
class Wait:
    reason: str
    until_s: float
    follows_settings: bool
    """The VM's own settings call for this wait, so it is no surprise to whoever chose them."""


def last_wait(record: Record, vm: str, from_s: float, until_s: float) -> Wait | None:
    """Return the last wait that began in an interval. Each replaces the one before it."""
    events = record.lines_about(vm, Event)
    waits = [each for each in events if each.id in REASONS and from_s <= each.at <= until_s]
    if not waits:
        return None
    wait = waits[-1]
    later = events[events.index(wait) :]
    ended_s = min((each.at for each in later if each.id in ENDING_EVENTS), default=math.inf)
    follows_settings = wait.id not in (EventId.GROUP_NOT_PLACED, EventId.GROUP_WAITING)
    return Wait(REASONS[wait.id], min(ended_s, _expiry_s(record, vm, wait)), follows_settings)


def _expiry_s(record: Record, vm: str, wait: Event) -> float:
    settings = record.lines_about(vm, Settings)
    if not settings:
        return math.inf
    if wait.id == EventId.GROUP_FAILED:
        before = [line for line in settings if line.at < wait.at][-1:]
        later = [line for line in settings if line.at >= wait.at]
        allowed = min(line.restarts_allowed for line in (*before, *later))
        return wait.at if _failures_max(record, vm) <= allowed else math.inf
    if wait.id == EventId.VM_UNMONITORED:
        return wait.at + max(line.resiliency_s for line in settings)
    if wait.id != EventId.GROUP_WAITING or any(line.awaits_others for line in settings):
        return math.inf
    limit_s = wait.at + WAIT_MAX_S
    ready_s = [each.at for each in record.events(*VOLUME_EVENTS) if wait.at <= each.at <= limit_s]
    return max(ready_s, default=limit_s) + RECONNECT_S


def _failures_max(record: Record, vm: str) -> float:
    """Each failure before the record has raised the VM's epoch."""
    epochs = [line.epoch for copy in record.copies.get(vm, ()) for line in copy if line.epoch]
    logged = sum(event.id == EventId.RESOURCE_FAILED for event in record.lines_about(vm, Event))
    return min(epochs, default=math.inf) - 1 + max(1, logged)
