"""Whether each guest should be running, held or off, from the requests alone.

What the cluster has stored as a VM's desired state plays no part. Where the documented outcome of
a request depends on more than the record has, the wish is open, and obliges nobody.
"""

import enum
import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.verify.checker.causes import AFTERMATH_S
from lab.verify.checker.model.known import known_of
from lab.verify.checker.record import Event, Owner, Record, Request, Settings, once_per_record
from lab.verify.checker.requests import (
    DROPS_CLUSTER,
    RESETS_SETTINGS,
    TAKES_STORAGE,
    VmRequests,
    accepted_requests,
    value_of,
)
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

FOR_MANY_VMS = ("startCluster", "stopCluster", "pauseNode", *DROPS_CLUSTER, *TAKES_STORAGE)


@dataclass(frozen=True, slots=True)
class Wish:
    """From `since_s` to `until_s`, the guest should be in this state. `line` says why."""

    state: State
    line: Request | Event | Settings
    since_s: float
    until_s: float = math.inf
    is_certain: bool = False
    """The cluster has replied, during the record, that it has accepted the request."""

    @property
    def operation(self) -> str:
        return self.line.operation if isinstance(self.line, Request) else ""

    @property
    def origin(self) -> str:
        if isinstance(self.line, Settings):
            return "the start of the record"
        return f"the request {self.operation}" if self.operation else f"event {self.line.id}"

    @property
    def asked_s(self) -> float:
        return self.line.began_s if isinstance(self.line, Request) else self.line.at


def find_wishes(record: Record, vm: str) -> list[Wish]:
    """Return the wishes for a VM in order. One that runs has none before its first request."""
    by_vm = _wishes_by_vm(record)
    if vm not in by_vm:
        by_vm[vm] = _fold(record, vm)
    return by_vm[vm]


@once_per_record
def _wishes_by_vm(_record: Record) -> dict[str, list[Wish]]:
    return {}


@once_per_record
def _requests_by_vm(record: Record) -> dict[str | None, list[Request]]:
    """Those under None may concern any VM."""
    requests: dict[str | None, list[Request]] = defaultdict(list)
    for request in accepted_requests(record):
        if request.vm is not None and request.operation not in FOR_MANY_VMS:
            requests[request.vm].append(request)
        elif request.operation in (*FOR_MANY_VMS, "stopResource", "failResource") or (
            "ignore_persistent_state" in request.options
        ):
            requests[None].append(request)
    return requests


def _fold(record: Record, vm: str) -> list[Wish]:
    wishes: list[Wish] = []
    busy_until_s = -math.inf
    for wish in sorted(_changes(record, vm), key=lambda wish: wish.asked_s):
        if wish.operation == "startCluster" and wish.state is State.RUNNING:
            is_stopped = bool(wishes) and wishes[-1].operation == "stopCluster"
            if not (is_stopped and _has_no_auto_start(record, vm, wishes[-1], wish)):
                wishes = _without_cluster_stop(wishes)
                continue
            wish = replace(wish, state=State.OFF)
        previous = wishes[-1] if wishes else None
        if previous and previous.state is State.OFF and _starts_nothing(wish):
            continue
        if previous and previous.state is State.HELD and _starts_only_the_role(wish):
            continue
        # Of two requests that overlap, either may have been carried out last.
        is_raced = previous and wish.asked_s < busy_until_s and previous.state is not wish.state
        if previous is not None:
            wishes[-1] = replace(previous, until_s=wish.asked_s)
        wishes.append(replace(wish, state=State.OPEN) if is_raced else wish)
        busy_until_s = max(busy_until_s, wish.since_s)
    return wishes


def wish_at(record: Record, vm: str, at_s: float) -> Wish | None:
    wishes = find_wishes(record, vm)
    index = bisect_right(wishes, at_s, key=lambda wish: wish.asked_s)
    return wishes[index - 1] if index else None


def _has_no_auto_start(record: Record, vm: str, stop: Wish, start: Wish) -> bool:
    """A VM with the priority 0 stays off when the cluster starts, if it had stopped."""
    during = (stop.asked_s, start.since_s)
    events = [each.id for each in record.lines_about(vm, Event) if each.at < start.asked_s]
    has_stopped = EventId.GROUP_OFFLINE in events[-2:]
    return has_stopped and known_of(record).value("vm", vm, "group.priority", during) == 0


def _without_cluster_stop(wishes: list[Wish]) -> list[Wish]:
    """When the cluster starts again, each VM should be as it was before the cluster stopped."""
    kept = list(wishes)
    while kept and kept[-1].operation == "stopCluster":
        kept.pop()
    return [*kept[:-1], *(replace(last, until_s=math.inf) for last in kept[-1:])]


def _starts_nothing(wish: Wish) -> bool:
    """A request that may leave a VM off or not, such as a revert, starts none that is off."""
    return wish.state is State.OPEN and wish.operation not in ("", "startResource", "forceQuorum")


def _starts_only_the_role(wish: Wish) -> bool:
    """The role of a paused VM is Online already, so its guest stays paused."""
    return wish.state is State.RUNNING and wish.operation in ("startResource", "startGroup")


def _changes(record: Record, vm: str) -> Iterator[Wish]:
    by_vm = _requests_by_vm(record)
    requests = [*by_vm.get(vm, ()), *by_vm.get(None, ())]
    yield from _state_at_first(record, vm, requests)
    for request in requests:
        state = _state_after(record, vm, request)
        if state is not None:
            # Nothing is known of a VM's name, or of what else happened to it, before the record.
            is_certain = request.is_done and request.began_s >= record.lab.at
            since_s = request.ended_s or request.began_s + AFTERMATH_S
            yield Wish(state, request, since_s, is_certain=is_certain)
    yield from (Wish(State.OPEN, event, event.at) for event in _restores(record))
    for event in record.lines_about(vm, Event):
        if _overrides_a_stop(record, event):
            yield Wish(State.OPEN, event, event.at)
        elif _is_lost_without_auto_start(record, event):
            yield Wish(State.OFF, event, event.at, is_certain=True)


@once_per_record
def _restores(record: Record) -> list[Event]:
    return record.events(EventId.DATABASE_RESTORED)


def _state_at_first(record: Record, vm: str, requests: list[Request]) -> Iterator[Wish]:
    """A VM that is off when the record begins stays so, like one that was turned off."""
    for line in record.lines_about(vm, Settings)[:1]:
        is_touched = any(
            request.began_s <= line.at and (request.ended_s or math.inf) > record.lab.at
            for request in requests
        )
        has_news = any(event.at <= line.at for event in record.lines_about(vm, Event)[:1])
        if line.is_off and not (line.is_wanted or is_touched or has_news):
            yield Wish(State.OFF, line, line.at, is_certain=True)


def _state_after(record: Record, vm: str, request: Request) -> State | None:
    """Return None if the request leaves the wish as it was."""
    if request.vm == vm:
        if request.operation == "createVm":
            return State.RUNNING if "start" in request.options else State.OFF
        if request.operation in ("startResource", "stopResource"):
            return _state_after_resource(request)
        if request.operation == "startVm" and "paused" in request.options:
            return State.OPEN  # it stays paused only if it was saved
        if request.operation in STATES:
            return STATES[request.operation]
    if request.operation == "startCluster" and "ignore_persistent_state" not in request.options:
        return State.RUNNING if request.is_done else None
    during = (request.began_s, request.ended_s or request.began_s)
    requests = VmRequests.during(record, vm, _hosts(record).get(vm, ()), during)
    return State.OPEN if requests.may_leave_off(request) else None


@once_per_record
def _hosts(record: Record) -> dict[str, set[str]]:
    hosts = {vm: {copy[0].node for copy in copies} for vm, copies in record.copies.items()}
    for line in record.lines_of(Owner):
        if line.kind == "vm":
            hosts.setdefault(line.name, set()).add(line.node)
    return hosts


def _state_after_resource(request: Request) -> State:
    """Only the VM's own resource starts and stops it. A resource that was renamed may be either."""
    name = request.subject.casefold()
    if not name.startswith("virtual machine ") or name.startswith("virtual machine configuration "):
        return State.OPEN
    return State.OFF if request.operation == "stopResource" else State.RUNNING


def _overrides_a_stop(record: Record, event: Event) -> bool:
    """A VM whose save has failed runs on, and a start also starts the groups that it depends on."""
    if event.id == EventId.SAVE_FAILED:
        return True
    return event.id == EventId.GROUP_WAITING and any(
        request.began_s <= event.at <= (request.ended_s or math.inf)
        for request in accepted_requests(record)
        if request.operation in ("startVm", "startGroup", "startResource")
        if request.vm != event.vm
    )


def _is_lost_without_auto_start(record: Record, event: Event) -> bool:
    """A VM that a user has given the priority 0 stays off when it is lost with its node."""
    if event.id != EventId.RESOURCE_FAILED or event.since is None:  # only a lost node has a time
        return False
    if known_of(record).value("vm", str(event.vm), "group.priority", (event.at, event.at)) == 0:
        return True
    changes = [
        request
        for request in accepted_requests(record)
        if request.vm in (event.vm, None) and request.began_s < event.at
        if value_of(request, "Priority") is not None or request.operation in RESETS_SETTINGS
    ]
    if not changes or record.events(EventId.DATABASE_RESTORED):
        return False
    last = changes[-1]
    is_in_force = last.is_done and record.lab.at <= last.began_s and (last.ended_s or 0) < event.at
    return is_in_force and last.vm == event.vm and value_of(last, "Priority") == "0"
