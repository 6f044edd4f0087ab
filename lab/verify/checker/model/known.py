"""The model over time: which value each setting certainly had during an interval.

A setting is unknown from the arrival of a request that may change it until the reply. If the model
leaves it open, the next reading tells which value it has had since that reply.
"""

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from lab.verify.checker.causes import Interval
from lab.verify.checker.identity import CREATION_EVENTS
from lab.verify.checker.model.check import Replay
from lab.verify.checker.model.state import CLUSTER, EXISTS, Expected, Key, Model, Target, key_of
from lab.verify.checker.record import (
    Reading,
    Record,
    Request,
    Settings,
    Shown,
    Value,
    once_per_record,
)
from protocol.event_ids import EventId

SKEW_S = 0.02
"""How far the time of an event may be off, compared with the times of requests."""

FOLLOWED = {
    "cluster": """
        clusterenforcedantiaffinity autobalancermode autobalancerlevel clustergroupwaitdelay
        minimumneverpreemptpriority minimumpreemptorpriority
    """,
    "node": "memory_reserve_mb migration_enabled site switches",
    "vm": """
        memory_bytes dynamic_memory clustered group.priority group.preferredowners
        group.antiaffinityclassnames group.autofailbacktype group.failoverthreshold
        group.failbackwindowstart group.failoverperiod machine.isalivepollinterval
        machine.possibleowners machine.restartaction machine.retryperiodonfailure
        configuration.possibleowners configuration.restartaction configuration.retryperiodonfailure
    """,
    "volume": "maintenance",
    "affinity rule": f"{EXISTS} type enabled soft groups",
    "group set": f"{EXISTS} startup_count startup_delay is_global groups providers",
}
"""The settings on which placement and recovery depend."""

JOBS = ("applyCheckpoint", "importVm")
"""These change settings after their reply."""


@dataclass(frozen=True, slots=True)
class Step:
    since_s: float
    expected: Expected | None


class Known:
    """Observes a replay of the model. VMs go by their ids, and other objects by their names."""

    def __init__(self, record: Record) -> None:
        self.readings = record.lines_of(Reading)
        self.gaps: list[Interval] = []
        """When requests may have been missed, or the database replaced."""

        self._start_s = record.lab.at
        self._steps: defaultdict[tuple[Key, str], list[Step]] = defaultdict(list)
        self._unsettled: dict[tuple[Key, str], float] = {}
        """The settings that are unknown at present, and from when they have had their value."""

        self._opened_s: defaultdict[str, float] = defaultdict(lambda: self._start_s)
        self._shown: defaultdict[Key, list[Shown]] = defaultdict(list)
        self._present: defaultdict[str, dict[Key, str]] = defaultdict(dict)
        self._names: defaultdict[str, list[tuple[float, tuple[str, ...]]]] = defaultdict(list)
        self._created_s: dict[Key, float] = {}
        self._previous_s: float | None = None
        self._ids = {line.vm for line in record.lines_of(Settings)}
        namings = record.events(*CREATION_EVENTS, EventId.VM_RENAMED)
        self._named_s = {event.vm: event.at for event in namings}

    # ---- Following the replay

    def on_request(self, model: Model, request: Request, targets: Sequence[Target]) -> None:
        ended_s = math.inf if request.operation in JOBS else request.ended_s or math.inf
        is_creation = request.operation.startswith("create") and request.is_done
        for target in targets:
            keys: Iterable[Key] = [(target.kind, target.name or "")]
            if target.name is None:
                keys = self._present[target.kind]
                self._opened_s[target.kind] = max(self._opened_s[target.kind], ended_s)
            for key in keys:
                if is_creation and target.field == EXISTS:
                    self._created_s.setdefault(key, request.began_s)
                for name in filter(target.has_field, _followed(key)):
                    self._settle(model, key, name, request.began_s)
                    self._unsettle(key, name, request.began_s, ended_s)

    def on_reading(
        self, model: Model, reading: Reading, changes: Sequence[Shown], in_flux: Collection[Target]
    ) -> None:
        if not reading.continues and self._previous_s is not None:
            self.gaps.append((self._previous_s, reading.at))
            for key in (key for present in self._present.values() for key in present):
                for name in _followed(key):
                    self._unsettle(key, name, self._previous_s, reading.at)
        for line in changes:
            self._on_shown(line, reading)
        for kind in {line.kind for line in changes}:
            self._names[kind].append((reading.at, tuple(self._present[kind].values())))
        for (key, name), since_s in list(self._unsettled.items()):
            if any(target.has_object(key) and target.has_field(name) for target in in_flux):
                continue
            if since_s == math.inf and not any(line.is_busy for line in self._shown[key][-1:]):
                self._unsettled[key, name] = reading.at
            self._settle(model, key, name, reading.at)
            if key not in self._present[key[0]]:
                self._unsettled.pop((key, name), None)
        self._opened_s.clear()
        self._start_s = reading.at
        self._previous_s = reading.began_s

    def _on_shown(self, line: Shown, reading: Reading) -> None:
        key = key_of(line.kind, line.name)
        self._shown[key].append(line)
        present = self._present[line.kind]
        if not line.fields:
            present.pop(key, None)
        elif key not in present:
            present[key] = line.name
            for name in _followed(key):
                since_s = max(self._opened_s[line.kind], self._unsettled.get((key, name), 0.0))
                self._unsettled[key, name] = since_s

    def _unsettle(self, key: Key, name: str, from_s: float, until_s: float) -> None:
        steps = self._steps[key, name]
        while steps and steps[-1].since_s >= from_s:
            steps.pop()
        steps.append(Step(from_s, None))
        self._unsettled[key, name] = max(until_s, self._unsettled.get((key, name), until_s))

    def _settle(self, model: Model, key: Key, name: str, now_s: float) -> None:
        since_s = self._unsettled.get((key, name), math.inf)
        expected = model.objects.get(key, {}).get(name)
        if expected is None and key == CLUSTER:
            expected = self._lacking(name)
        if since_s > now_s or expected is None:
            return
        if not model.is_in_doubt(key, name):
            steps = self._steps[key, name]
            steps.append(Step(max([since_s, *(step.since_s for step in steps[-1:])]), expected))
            del self._unsettled[key, name]

    def _lacking(self, name: str) -> Expected | None:
        """A property that the cluster's release does not have is off."""
        for line in self._shown[CLUSTER][-1:]:
            if line.fields and name not in map(str.lower, line.fields):
                return Expected(0, line)
        return None

    # ---- Settings

    def setting(self, kind: str, name: str, field: str, during: Interval) -> Expected | None:
        """Return a setting that had one value throughout, or None if that is not certain."""
        if kind == "vm" and not self.is_named(name, during[0]):
            return None
        steps = self._steps.get((key_of(kind, name), field), [])
        first = bisect_right(steps, during[0] - SKEW_S, key=lambda step: step.since_s) - 1
        last = bisect_right(steps, during[1] + SKEW_S, key=lambda step: step.since_s)
        known = [step.expected for step in steps[max(first, 0) : last] if step.expected]
        is_certain = first >= 0 and len(known) == last - first
        return known[0] if is_certain and len({each.value for each in known}) == 1 else None

    def value(self, kind: str, name: str, field: str, during: Interval) -> Value:
        expected = self.setting(kind, name, field, during)
        return None if expected is None else expected.value

    def number(self, kind: str, name: str, field: str, during: Interval) -> int | None:
        value = self.value(kind, name, field, during)
        return value if isinstance(value, int) else None

    def names(self, kind: str, name: str, field: str, during: Interval) -> tuple[str, ...] | None:
        value = self.value(kind, name, field, during)
        return value if isinstance(value, tuple) else None

    def is_named(self, vm: str, from_s: float) -> bool:
        """Whether a VM's id has been its name, and no other VM's, from that time on."""
        is_id = vm in self._ids or not self._ids
        return is_id and self._named_s.get(vm, -math.inf) <= from_s

    # ---- What the readings show

    def read_after(self, at_s: float) -> Reading | None:
        index = bisect_left(self.readings, at_s, key=lambda reading: reading.began_s)
        return self.readings[index] if index < len(self.readings) else None

    def read_before_s(self, at_s: float) -> float:
        """Return when the last reading began that had ended by then."""
        index = bisect_right(self.readings, at_s, key=lambda reading: reading.at)
        return self.readings[index - 1].began_s if index else -math.inf

    def objects(self, kind: str, during: Interval) -> list[str]:
        """Return the objects of a kind that the readings around an interval show."""
        lists = self._names[kind]
        first = bisect_right(lists, during[0], key=lambda pair: pair[0]) - 1
        last = bisect_right(lists, self._read_by_s(during[1]), key=lambda pair: pair[0])
        seen = {name for _, names in lists[max(first, 0) : last] for name in names}
        return sorted(name for name in seen if not self._comes_later(key_of(kind, name), during[1]))

    def _comes_later(self, key: Key, at_s: float) -> bool:
        """Whether an object was first asked for, and first read, after that time."""
        created_s = self._created_s.get(key, -math.inf)
        return at_s + SKEW_S < created_s < self._shown[key][0].at

    def shown(self, kind: str, name: str, during: Interval) -> list[Shown]:
        """Return an object as the readings around an interval show it."""
        lines = self._shown.get(key_of(kind, name), [])
        first = bisect_right(lines, during[0], key=lambda line: line.at) - 1
        last = bisect_right(lines, self._read_by_s(during[1]), key=lambda line: line.at)
        return [line for line in lines[max(first, 0) : last] if line.fields]

    def facts(self, kind: str, name: str, fact: str, during: Interval) -> set[Value]:
        """Return the values that a fact was seen with. None stands for one that is missing."""
        return {line.facts.get(fact) for line in self.shown(kind, name, during)} or {None}

    def _read_by_s(self, at_s: float) -> float:
        reading = self.read_after(at_s)
        return math.inf if reading is None else reading.at


def _followed(key: Key) -> list[str]:
    return FOLLOWED.get(key[0], "").split()


@once_per_record
def known_of(record: Record) -> Known:
    known = Known(record)
    if known.readings:
        Replay(record.lines[0].at, known).run(record)
    return known
