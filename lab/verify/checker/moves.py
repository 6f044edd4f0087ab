"""Where each VM ran, and each time that it came to a node, in the order of the event log."""

import enum
import itertools
import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from dataclasses import dataclass, replace

from lab.verify.checker.causes import Interval
from lab.verify.checker.model.known import known_of
from lab.verify.checker.record import (
    Attempt,
    Event,
    Guest,
    Line,
    Owner,
    Record,
    Shown,
    once_per_record,
)
from protocol.event_ids import EventId

ARRIVALS = (EventId.GROUP_COMING_ONLINE, EventId.MIGRATION_COMMITTED)
ENDINGS = (
    *(EventId.GROUP_GOING_OFFLINE, EventId.GROUP_OFFLINE, EventId.RESOURCE_FAILED),
    *(EventId.GROUP_PREEMPTED, EventId.VM_UNMONITORED, EventId.GROUP_DELETED, EventId.VM_DELETED),
    *(EventId.GROUP_WAITING, EventId.GROUP_NOT_PLACED, EventId.MIGRATION_LOST_GUEST),
)
"""After these, a VM may no longer be running on its node."""


class Kind(enum.Enum):
    START = "started"
    """It was off, or is new."""

    RESTART = "restarted"
    """Its resource has failed on a node that is up."""

    FAILOVER = "failed over"
    COLD = "moved"
    """It was stopped or saved for the move."""

    LIVE = "migrated"
    AT_REST = "moved at rest"
    UNLOGGED = "come online"
    """Only the readings show that it has changed its node."""


@dataclass(frozen=True, slots=True, eq=False)
class Move:
    """A VM has come to `target`. The cluster chose that node at some time `during` the move."""

    vm: str
    kind: Kind
    source: str | None
    target: str
    during: Interval
    line: Line
    position: float
    """The place in the record of the line that shows the arrival."""

    def __str__(self) -> str:
        if self.source in (None, self.target):
            return f"{self.vm} has {self.kind.value} on {self.target}"
        return f"{self.vm} has {self.kind.value} from {self.source} to {self.target}"


@dataclass(frozen=True, slots=True)
class Stay:
    """What the log last said of a VM."""

    position: float = -1
    node: str | None = None
    is_running: bool = False
    started_s: float = -math.inf
    """When it was last told to start. A live migration does not change that."""

    next_move: Kind = Kind.START
    leaving_s: float | None = None
    event: Event | None = None


class Whereabouts:
    def __init__(self, record: Record) -> None:
        self.moves: list[Move] = []
        self._record = record
        self._stays: defaultdict[str, list[Stay]] = defaultdict(lambda: [Stay()])
        self._queued_s = {each.attempt: each.at for each in record.events(EventId.MIGRATION_QUEUED)}
        self._committed = set[int]()
        self._read: dict[str, tuple[Shown | None, float | None]] = {}
        """Each VM as it was last read at rest and, if it has been busy since, when that was."""

        self._positions: dict[int, int] = {}
        self._attempts: defaultdict[str, dict[int, Attempt]] = defaultdict(dict)
        for attempt in record.lines_of(Attempt):
            self._attempts[attempt.vm][attempt.attempt] = attempt
        latest = (line for lines in self._attempts.values() for line in lines.values())
        self._by_start = sorted(latest, key=lambda line: line.began_s)
        ends_s = (line.ended_s or math.inf for line in self._by_start)
        self._last_ends_s = list(itertools.accumulate(ends_s, max))
        self._logged = {each.attempt for each in record.events(EventId.MIGRATION_COMMITTED)}
        for position, line in enumerate(record.lines):
            self._follow(line, position)

    def stay(self, vm: str, position: float) -> Stay:
        """Return where a VM was just before a line of the record."""
        stays = self._stays[vm]
        return stays[bisect_left(stays, position, key=lambda stay: stay.position) - 1]

    def position_of(self, event: Event) -> int:
        return self._positions[id(event)]

    def stay_at(self, vm: str, at_s: float) -> Stay:
        stays = self._stays[vm]
        index = bisect_left(
            stays, at_s, key=lambda stay: stay.event.at if stay.event else -math.inf
        )
        return stays[max(index - 1, 0)]

    def attempts_during(self, during: Interval) -> list[Attempt]:
        """Return the migrations that overlap an interval."""
        last = bisect_right(self._by_start, during[1], key=lambda line: line.began_s)
        first = bisect_left(self._last_ends_s, during[0])
        return [
            line for line in self._by_start[first:last] if (line.ended_s or math.inf) >= during[0]
        ]

    def runs_on(self, vm: str, position: float) -> str | None:
        stay = self.stay(vm, position)
        return stay.node if stay.is_running else None

    def events(self, vm: str, during: Interval) -> list[Event]:
        events = self._record.lines_about(vm, Event)
        first = bisect_left(events, during[0], key=lambda event: event.at)
        return list(events[first : bisect_right(events, during[1], key=lambda event: event.at)])

    def may_be_on(self, vm: str, node: str, during: Interval) -> bool:
        """Whether a node may have owned the VM, or have been the source or target of its move."""
        known = known_of(self._record)
        lines = known.shown("vm", vm, during)
        if not lines or not known.is_named(vm, during[1]) or any(each.is_busy for each in lines):
            return True
        if any(each.facts.get("node") in (node, None) for each in lines):
            return True
        from_s = min(during[0], known.read_before_s(during[0]))
        return any(
            event.node == node or event.id in (EventId.GROUP_MOVING, EventId.GROUP_FAILING_OVER)
            for event in self.events(vm, (from_s, during[1]))
        )

    def _follow(self, line: Line, position: int) -> None:
        match line:
            case Event(vm=str(vm)):
                self._positions[id(line)] = position
                stay = self._after_event(self._stays[vm][-1], line, vm, position)
                self._stays[vm].append(replace(stay, position=position, event=line))
            case Owner(kind="vm", name=vm) if len(self._stays[vm]) == 1:
                self._stays[vm].append(Stay(position, line.node, is_running=True))
            case Guest(vm=vm) if self._stays[vm][-1].node is None and not self._stays[vm][-1].event:
                self._stays[vm][0] = Stay(node=line.node)
            case Attempt(decision="committed") if line.attempt not in self._logged:
                self._migrate(line, line, position)  # the logs of early releases lack the commit
            case Shown(kind="vm"):
                self._on_shown(line, position)

    def _after_event(self, stay: Stay, event: Event, vm: str, position: int) -> Stay:
        if event.id == EventId.GROUP_COMING_ONLINE and event.node:
            during = (min(stay.leaving_s or event.at, event.at), event.at)
            self.moves.append(
                Move(vm, stay.next_move, stay.node, event.node, during, event, position)
            )
            return Stay(node=event.node, is_running=True, started_s=event.at)
        if event.id == EventId.MIGRATION_COMMITTED and event.node:
            if (attempt := self._attempts[vm].get(event.attempt or 0)) is not None:
                self._migrate(attempt, event, position)
            return Stay(node=event.node, is_running=True, started_s=stay.started_s)
        if event.id == EventId.GROUP_MOVING and event.attempt is None and stay.is_running:
            return replace(stay, is_running=False, next_move=Kind.COLD, leaving_s=event.at)
        if event.id == EventId.RESOURCE_FAILED:
            is_own_node = event.since is None  # only a lost node has a time
            kind = Kind.RESTART if is_own_node else Kind.FAILOVER
            if stay.next_move is Kind.COLD:
                kind = Kind.START  # it may or may not keep the target of its move
            return replace(stay, is_running=False, next_move=kind, leaving_s=event.at)
        if event.id in (EventId.GROUP_GOING_OFFLINE, EventId.GROUP_PREEMPTED) or (
            event.id in (EventId.GROUP_FAILED, EventId.SAVE_FAILED)
            or (event.id == EventId.GROUP_OFFLINE and stay.next_move is not Kind.COLD)
        ):
            is_running = event.id == EventId.SAVE_FAILED and stay.is_running
            return replace(stay, is_running=is_running, next_move=Kind.START, leaving_s=None)
        return replace(stay, is_running=False) if event.id in ENDINGS else stay

    def _migrate(self, attempt: Attempt, line: Line, position: int) -> None:
        if attempt.attempt in self._committed:
            return
        self._committed.add(attempt.attempt)
        asked_s = min(self._queued_s.get(attempt.attempt, math.inf), attempt.began_s)
        during = (min(asked_s, line.at), line.at)
        self.moves.append(
            Move(attempt.vm, Kind.LIVE, attempt.source, attempt.target, during, line, position)
        )

    def _on_shown(self, line: Shown, position: int) -> None:
        """Only the readings show where a VM is that is off."""
        known = known_of(self._record)
        vm = line.name
        before, read_s = self._read.get(vm, (None, None))
        if before is not None and read_s is None:
            read_s = known.read_before_s(math.nextafter(line.at, -math.inf))
        if line.is_busy:
            self._read[vm] = (before, read_s)
            return
        self._read[vm] = (line, None)
        if before is None or read_s is None or not known.is_named(vm, read_s):
            return
        source = before.facts.get("node", before.owner)
        target = line.facts.get("node", line.owner)
        during = (read_s, line.at)
        is_logged = any(event.id in ARRIVALS for event in self.events(vm, during))
        if not (source and target) or source == target or is_logged:
            return
        is_at_rest = before.facts.get("is_at_rest") and line.facts.get("is_at_rest")
        if is_at_rest or line.is_online:
            kind = Kind.AT_REST if is_at_rest else Kind.UNLOGGED
            self.moves.append(Move(vm, kind, str(source), str(target), during, line, position))


@once_per_record
def whereabouts_of(record: Record) -> Whereabouts:
    return Whereabouts(record)
