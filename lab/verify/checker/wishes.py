"""Whether each guest should be running, held or off, from the requests alone.

What the cluster has stored as a VM's desired state plays no part. Where the documented outcome of
a request depends on more than the record has, the wish is open, and obliges nobody.
"""

import enum
import math
from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.verify.checker.causes import AFTERMATH_S
from lab.verify.checker.record import Event, Owner, Record, Request
from lab.verify.checker.requests import RESETS_SETTINGS, VmRequests, accepted_requests, value_of
from protocol.event_ids import EventId


class State(enum.Enum):
    RUNNING = enum.auto()
    HELD = enum.auto()
    OFF = enum.auto()
    """Turned off or saved."""

    OPEN = enum.auto()


STATES = {
    "startVm": State.RUNNING,
    "startGroup": State.RUNNING,
    "resumeVm": State.RUNNING,
    "pauseVm": State.HELD,
    "stopVm": State.OFF,
    "shutDownVm": State.OFF,
    "saveVm": State.OFF,
    "stopGroup": State.OFF,
    "discardState": State.OFF,
    "deleteVm": State.OFF,
}
"""What a request asks of the VM that it names."""


@dataclass(frozen=True, slots=True)
class Wish:
    """From `since_s` to `until_s`, the guest should be in this state. `line` says why."""

    state: State
    line: Request | Event
    since_s: float
    until_s: float = math.inf
    is_certain: bool = False
    """The cluster has replied, during the record, that it has accepted the request."""

    @property
    def operation(self) -> str:
        return self.line.operation if isinstance(self.line, Request) else ""

    @property
    def origin(self) -> str:
        return f"the request {self.operation}" if self.operation else f"event {self.line.id}"

    @property
    def asked_s(self) -> float:
        return self.line.began_s if isinstance(self.line, Request) else self.line.at


def find_wishes(record: Record, vm: str) -> list[Wish]:
    """Return the wishes for a VM in order. There are none before its first request."""
    wishes: list[Wish] = []
    busy_until_s = -math.inf
    for wish in sorted(_changes(record, vm), key=lambda wish: wish.asked_s):
        if wish.operation == "startCluster" and wish.state is State.RUNNING:
            wishes = _without_cluster_stop(wishes)
            continue
        previous = wishes[-1] if wishes else None
        if previous and previous.state is State.OFF and _starts_nothing(wish):
            continue
        # Of two requests that overlap, either may have been carried out last.
        is_raced = previous and wish.asked_s < busy_until_s and previous.state is not wish.state
        if previous is not None:
            wishes[-1] = replace(previous, until_s=wish.asked_s)
        wishes.append(replace(wish, state=State.OPEN) if is_raced else wish)
        busy_until_s = max(busy_until_s, wish.since_s)
    return wishes


def _without_cluster_stop(wishes: list[Wish]) -> list[Wish]:
    """When the cluster starts again, each VM should be as it was before the cluster stopped."""
    kept = list(wishes)
    while kept and kept[-1].operation == "stopCluster":
        kept.pop()
    return [*kept[:-1], *(replace(last, until_s=math.inf) for last in kept[-1:])]


def _starts_nothing(wish: Wish) -> bool:
    """A request that may leave a VM off or not, such as a revert, starts none that is off."""
    return wish.state is State.OPEN and wish.operation not in ("", "startResource", "forceQuorum")


def _changes(record: Record, vm: str) -> Iterator[Wish]:
    requests = accepted_requests(record)
    for request in requests:
        state = _state_after(record, vm, request)
        if state is not None:
            # Nothing is known of a VM's name, or of what else happened to it, before the record.
            is_certain = request.is_done and request.began_s >= record.lab.at
            since_s = request.ended_s or request.began_s + AFTERMATH_S
            yield Wish(state, request, since_s, is_certain=is_certain)
    for event in record.lines_of(Event):
        if event.id == EventId.DATABASE_RESTORED or (
            event.vm == vm and _overrides_a_stop(event, requests)
        ):
            yield Wish(State.OPEN, event, event.at)
        elif event.vm == vm and _is_lost_without_auto_start(record, event, requests):
            yield Wish(State.OFF, event, event.at, is_certain=True)


def _state_after(record: Record, vm: str, request: Request) -> State | None:
    """Return None if the request leaves the wish as it was."""
    if request.vm == vm:
        if request.operation == "createVm":
            return State.RUNNING if "start" in request.options else State.OFF
        if request.operation in ("startResource", "stopResource"):
            return _state_after_resource(request)
        if request.operation in STATES:
            return STATES[request.operation]
    if request.operation == "startCluster" and "ignore_persistent_state" not in request.options:
        return State.RUNNING if request.is_done else None
    during = (request.began_s, request.ended_s or request.began_s)
    owners = (line for line in record.lines_of(Owner) if line.kind == "vm" and line.name == vm)
    hosts = {line.node for line in owners} | {copy[0].node for copy in record.copies.get(vm, ())}
    return (
        State.OPEN if VmRequests.during(record, vm, hosts, during).may_leave_off(request) else None
    )


def _state_after_resource(request: Request) -> State:
    """Only the VM's own resource starts and stops it. A resource that was renamed may be either."""
    name = request.subject.casefold()
    if not name.startswith("virtual machine ") or name.startswith("virtual machine configuration "):
        return State.OPEN
    return State.OFF if request.operation == "stopResource" else State.RUNNING


def _overrides_a_stop(event: Event, requests: list[Request]) -> bool:
    """A VM whose save has failed runs on, and a start also starts the groups that it depends on."""
    if event.id == EventId.SAVE_FAILED:
        return True
    return event.id == EventId.GROUP_WAITING and any(
        request.began_s <= event.at <= (request.ended_s or math.inf)
        for request in requests
        if request.operation in ("startVm", "startGroup", "startResource")
        if request.vm != event.vm
    )


def _is_lost_without_auto_start(record: Record, event: Event, requests: list[Request]) -> bool:
    """A VM that a user has given the priority 0 stays off when it is lost with its node."""
    if event.id != EventId.RESOURCE_FAILED or event.since is None:  # only a lost node has a time
        return False
    changes = [
        request
        for request in requests
        if request.vm in (event.vm, None) and request.began_s < event.at
        if value_of(request, "Priority") is not None or request.operation in RESETS_SETTINGS
    ]
    if not changes or record.events(EventId.DATABASE_RESTORED):
        return False
    last = changes[-1]
    is_in_force = last.is_done and record.lab.at <= last.began_s and (last.ended_s or 0) < event.at
    return is_in_force and last.vm == event.vm and value_of(last, "Priority") == "0"
