"""Finds the times in a run at which a VM stopped running, and whether the script asked for that."""

import enum
import math
from collections.abc import Iterator
from dataclasses import dataclass, replace

from protocol.client.calls import Call
from protocol.event_ids import EventId
from protocol.naming import same_name
from windows.rehearsal.run import Run
from windows.rehearsal.snapshot import Row
from windows.rehearsal.writes import Effect, Write, writes_of


class Manner(enum.StrEnum):
    SAVED = "saved state"
    OFF = "turned off"
    PAUSED = "paused"
    FAILED = "lost power"


MANNERS = {
    EventId.GROUP_GOING_OFFLINE: Manner.OFF,
    EventId.GROUP_OFFLINE: Manner.OFF,
    EventId.SAVE_COMPLETED: Manner.SAVED,
    EventId.RESOURCE_FAILED: Manner.FAILED,
    EventId.VM_PAUSED: Manner.PAUSED,
    EventId.VM_PAUSED_FOR_DISK_SPACE: Manner.PAUSED,
    EventId.VM_PAUSED_FOR_CRITICAL_ERROR: Manner.PAUSED,
}
RUNNING_EVENTS = (
    EventId.GROUP_ONLINE,
    EventId.VM_RESUMED,
    EventId.DISK_SPACE_AVAILABLE,
    EventId.VM_RESUMED_FROM_CRITICAL_ERROR,
)
STOPPING_ACTIONS = ("stop", "shut-down", "save", "pause", "apply", "fail")


@dataclass(frozen=True, slots=True, kw_only=True)
class Stop:
    """One period in which a VM that had been running did not run."""

    vm: str
    event: Row
    """The first sign of it, or the failure that has cut it short."""

    manner: Manner
    request: Call | None
    """The call that asked for it."""

    ended_at: float = math.inf


def find_stops(run: Run) -> list[Stop]:
    """Return the stops of all VMs, the earliest first."""
    events: dict[str, list[Row]] = {}
    for event in run.events_of(*MANNERS, *RUNNING_EVENTS):
        if event["vm"] in run.before.vms or event["vm"] in run.after.vms:
            events.setdefault(event["vm"], []).append(event)
    stops = [stop for vm in events for stop in _stops_of(run, vm, events[vm])]
    return sorted(stops, key=lambda stop: stop.event["at"])


def _stops_of(run: Run, vm: str, events: list[Row]) -> Iterator[Stop]:
    has_run = vm in run.before.vms and run.before.vms[vm].is_running
    running_since = -math.inf
    signs: list[Row] = []
    for event in events:
        if event["id"] in RUNNING_EVENTS:
            if signs:
                yield replace(_stop(run, vm, signs, running_since), ended_at=event["at"])
            has_run = True
            running_since = event["at"]
            signs = []
        elif has_run:
            signs.append(event)
    if signs:
        yield _stop(run, vm, signs, running_since)


def _stop(run: Run, vm: str, signs: list[Row], running_since: float) -> Stop:
    manner = _manner(signs)
    failures = [sign for sign in signs if sign["id"] == EventId.RESOURCE_FAILED]
    event = failures[0] if manner is Manner.FAILED else signs[0]
    # `Stop-VM; Start-VM; Restart-Computer`: the first call does not ask for the second stop.
    requests = [
        call
        for call in run.calls
        if call.at <= event["at"] and call.at + (call.took_s or math.inf) >= running_since
        if any(_asks_to_stop(run, call, write, vm, manner) for write in writes_of(call))
    ]
    return Stop(vm=vm, event=event, manner=manner, request=next(reversed(requests), None))


def _manner(signs: list[Row]) -> Manner:
    ids = [sign["id"] for sign in signs]
    if EventId.SAVE_COMPLETED in ids:
        return Manner.SAVED
    # `Stop-VM; Start-VM`, whose start fails: a VM that is already off has no power to lose.
    if EventId.GROUP_OFFLINE in ids:
        ids = ids[: ids.index(EventId.GROUP_OFFLINE) + 1]
    return Manner.FAILED if EventId.RESOURCE_FAILED in ids else MANNERS[ids[-1]]


def _asks_to_stop(run: Run, call: Call, write: Write, vm: str, manner: Manner) -> bool:
    is_named = same_name(vm, vm_of(run, write))
    if manner is Manner.FAILED:
        # `Stop-VM -AsJob; Stop-Computer`: to ask for a shutdown is not to ask for a power cut.
        # Only Test-ClusterResourceFailure does.
        return is_named and write.action == "fail"
    if write.effect is Effect.STOP_CLUSTER or (write.collection, write.name) == ("cluster", ""):
        return True
    if write.effect is Effect.MOVE:
        # `-MigrationType Quick` says so. Move-ClusterGroup saves a VM without a word about it.
        return is_named and str(call.arguments.get("MigrationType", "Live")).lower() != "live"
    is_deleted = write.effect is Effect.REMOVE and not write.action
    return is_named and (write.action in STOPPING_ACTIONS or is_deleted)


def vm_of(run: Run, write: Write) -> str:
    """Return the VM or group that a request names, itself or by one of its resources, or ""."""
    if write.collection == "resources":
        groups = {**run.before.resource_groups, **run.after.resource_groups}
        return next((groups[name] for name in groups if same_name(name, write.name)), "")
    return write.name if write.collection in ("vms", "groups") else ""
