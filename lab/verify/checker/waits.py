"""The cluster's reasons for not starting a VM, and how long each kind of outage may last.

A reason counts for as long as the model finds a cause for it, or cannot rule one out.
"""

import itertools
import math
from collections.abc import Callable
from dataclasses import dataclass, replace

from lab.verify.checker.constraints import Question, obstacle
from lab.verify.checker.model.known import known_of
from lab.verify.checker.moves import whereabouts_of
from lab.verify.checker.quiet import RECONNECT_S, disturbance, last_change_s
from lab.verify.checker.record import Event, Record, Settings, Shown, Status
from lab.verify.checker.start_order import unready_provider
from protocol.event_ids import EventId

BOUNDS_S = {
    "start": 10.0,
    "transition": 180.0,
    "volume": 30.0,
    "join": 30.0,
    "failback": 15.0,
    "return of a guest": 15.0,
}
"""How long each kind of outage may last after its cause has ended.

A transition fills, reads or writes a VM's memory. The failover bound, which follows from the
heartbeat settings, is added after a fault.
"""

BOUND_FACTOR = 1.5
"""An outage is well past its bound after so many times that bound."""

OVERLOAD_SHARE = 0.25
"""An outage is not judged if the machine was overloaded for more than this share of it."""

ENDING_EVENTS = (EventId.GROUP_COMING_ONLINE, EventId.VM_MONITORED_AGAIN, EventId.GROUP_RETRIED)
"""The ids of events for a VM that starts, is monitored again or is retried."""

VOLUME_EVENTS = (EventId.DISK_ONLINE, EventId.DISK_FENCED)
"""The ids of events for a disk that is online or has been fenced."""

DEFAULT = 0xFFFF_FFFF
FAILS_OVER = 2


@dataclass(frozen=True, slots=True)
class Wait:
    event: Event
    reason: str
    until_s: float
    follows_settings: bool
    """The VM's own settings call for this wait, so it is no surprise to whoever chose them."""

    is_brief: bool = False
    """It ends by itself, so the end of a test is worth delaying."""

    refutation: str = ""


def last_wait(record: Record, vm: str, from_s: float, until_s: float) -> Wait | None:
    """Return the last wait that began in an interval. Each replaces the one before it."""
    events = record.lines_about(vm, Event)
    waits = [each for each in events if each.id in REASONS and from_s <= each.at <= until_s]
    if not waits:
        return None
    event = waits[-1]
    later = events[events.index(event) :]
    ended_s = min((each.at for each in later if each.id in ENDING_EVENTS), default=math.inf)
    expiry_s = _expiry_s(record, vm, event)
    return Wait(
        event=event,
        reason=REASONS[event.id][0],
        until_s=min(ended_s, expiry_s),
        follows_settings=event.id not in (EventId.GROUP_NOT_PLACED, EventId.GROUP_WAITING),
        is_brief=event.id == EventId.GROUP_WAITING and expiry_s < math.inf,
    )


def with_its_cause(record: Record, vm: str, wait: Wait) -> Wait:
    """Return a wait at the end of the record with its cause, or with the time when that ended."""
    if not known_of(record).readings:
        return wait
    return REASONS[wait.event.id][1](record, vm, wait)


def _expiry_s(record: Record, vm: str, wait: Event) -> float:
    settings = record.lines_about(vm, Settings)
    if not settings:
        return math.inf
    if wait.id == EventId.GROUP_FAILED:
        return (
            wait.at
            if _failures_max(record, vm) <= _restarts_allowed(record, vm, wait)
            else math.inf
        )
    if wait.id == EventId.VM_UNMONITORED:
        return wait.at + max(line.resiliency_s for line in settings)
    if wait.id != EventId.GROUP_WAITING or any(line.awaits_others for line in settings):
        return math.inf
    limit_s = wait.at + BOUNDS_S["volume"]
    ready_s = [each.at for each in record.events(*VOLUME_EVENTS) if wait.at <= each.at <= limit_s]
    return max(ready_s, default=limit_s) + RECONNECT_S


def _restarts_allowed(record: Record, vm: str, wait: Event) -> int:
    settings = record.lines_about(vm, Settings)
    before = [line for line in settings if line.at < wait.at][-1:]
    later = [line for line in settings if line.at >= wait.at]
    return min(line.restarts_allowed for line in (*before, *later))


def _failures_max(record: Record, vm: str) -> float:
    """Each failure before the record has raised the VM's epoch."""
    epochs = [line.epoch for copy in record.copies.get(vm, ()) for line in copy if line.epoch]
    logged = sum(event.id == EventId.RESOURCE_FAILED for event in record.lines_about(vm, Event))
    return min(epochs, default=math.inf) - 1 + max(1, logged)


# ---- The causes


def _has_no_place(record: Record, vm: str, wait: Wait) -> Wait:
    """The cause holds while each node has an obstacle, or a group that must start first is late."""
    known = known_of(record)
    since_s = last_change_s(record)
    reading = known.read_after(since_s)
    if reading is None:
        return replace(wait, is_brief=True)
    since_s = max(since_s, _last_new_fact_s(record))
    during = (max(since_s, reading.at), record.lines[-1].at)
    question = Question(record, vm, "", during, may_preempt=True)
    if (bar := unready_provider(question)) is not None:
        return replace(wait, reason=f"{wait.reason} (it {bar.text})", is_brief=False)
    bars = {node: obstacle(replace(question, node=node)) for node in known.objects("node", during)}
    free = [node for node, bar in bars.items() if bar is None]
    if not free:
        causes = "; ".join(f"{node} {bar.text}" for node, bar in bars.items() if bar)
        is_brief = wait.is_brief or any(bar.is_brief for bar in bars.values() if bar)
        return replace(wait, reason=f"{wait.reason} ({causes})", is_brief=is_brief)
    if (
        wait.event.id == EventId.GROUP_WAITING
        and known.names("vm", vm, "group.preferredowners", during) != ()
    ):
        delay_s = known.number("cluster", "", "clustergroupwaitdelay", during)
        since_s = max(since_s, wait.event.at + (math.inf if delay_s is None else delay_s))
    refutation = f"the cluster says that {wait.reason}, but {free[0]} can take it"
    return replace(wait, until_s=min(wait.until_s, since_s), refutation=refutation)


def _last_new_fact_s(record: Record) -> float:
    """An object is also shown again if a reading has more of its fields than the one before."""
    seen: dict[tuple[str, str], object] = {}
    last_s = -math.inf
    for line in record.lines_of(Shown):
        if seen.get((line.kind, line.name), {}) != line.facts:
            last_s = line.at
        seen[line.kind, line.name] = line.facts
    return last_s


def _has_failed(record: Record, vm: str, wait: Wait) -> Wait:
    """The cause holds until its retry, if it could not fail over or was not allowed to."""
    known = known_of(record)
    event = wait.event
    during = (event.at, event.at)
    parts = ("machine", "configuration")
    actions = {known.number("vm", vm, f"{part}.restartaction", during) for part in parts}
    periods = [known.number("vm", vm, f"{part}.retryperiodonfailure", during) for part in parts]
    if None not in (*actions, *periods) and 0 not in actions:
        retry_s = event.at + max(period or 0 for period in periods) / 1000
        wait = replace(wait, until_s=min(wait.until_s, retry_s))
    nodes = known.objects("node", during)
    threshold = known.number("vm", vm, "group.failoverthreshold", during) or 0
    threshold = len(nodes) - 1 if threshold == DEFAULT else threshold
    failovers_max = (_failures_max(record, vm) - 1) // (_restarts_allowed(record, vm, event) + 1)
    ids = [each.id for each in record.lines_about(vm, Event)]
    since_failing = itertools.dropwhile(lambda each: each != EventId.RESOURCE_FAILED, ids)
    was_changed = EventId.GROUP_CONFIGURED in since_failing
    if actions != {FAILS_OVER} or was_changed or not failovers_max < threshold:
        return wait
    position = whereabouts_of(record).position_of(event)
    question = Question(record, vm, "", (event.at, event.at), position)
    if disturbance(record, question.during, but=(vm,)):
        return wait
    for node in nodes:
        if node != event.node and obstacle(replace(question, node=node)) is None:
            refutation = f"the cluster says that {wait.reason}, but it may fail over to {node}"
            return replace(wait, until_s=event.at, refutation=refutation)
    return wait


def _is_isolated(record: Record, _vm: str, wait: Wait) -> Wait:
    """The cause ends when the node is back."""
    node = str(wait.event.node)
    statuses = record.lines_of(Status)
    away = [line for line in statuses if line.nodes.get(node) not in ("Up", "Paused")]
    if not away or away[-1] is statuses[-1]:
        return wait
    back_s = statuses[statuses.index(away[-1]) + 1].at
    if back_s < wait.event.at:
        return wait
    until_s = min(wait.until_s, back_s + BOUNDS_S["return of a guest"])
    return replace(wait, until_s=until_s, is_brief=True, refutation=f"{node} is back")


REASONS: dict[int, tuple[str, Callable[[Record, str, Wait], Wait]]] = {
    EventId.GROUP_NOT_PLACED: ("no node can take it", _has_no_place),
    EventId.GROUP_PREEMPTED: ("it was pre-empted", _has_no_place),
    EventId.AFFINITY_CONFLICT: ("anti-affinity forbids every node", _has_no_place),
    EventId.GROUP_WAITING: ("it waits for a volume, a node or another group", _has_no_place),
    EventId.GROUP_FAILED: ("it has failed too often", _has_failed),
    EventId.VM_UNMONITORED: ("it waits for its isolated node", _is_isolated),
}
"""By event: what the cluster says, and how the model finds the cause."""
