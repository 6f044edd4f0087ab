"""I44: every compared field has the value that was asked for, and changes only on request.

The requests' arrivals, their replies and the readings of the API are replayed in the order of time.
"""

import json
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.model.applied import AddressCheck, AppliedCheck, first_trouble_s
from lab.verify.checker.model.fields import NO_MAC
from lab.verify.checker.model.state import (
    EXISTS,
    FIRST_KINDS,
    KINDS,
    Assign,
    Await,
    Copy,
    Effect,
    Expected,
    Key,
    Model,
    Open,
    Target,
    key_of,
)
from lab.verify.checker.model.steps import EVERYTHING, IN_DOUBT, JOB_TYPES, Step
from lab.verify.checker.model.transitions import effects_of
from lab.verify.checker.record import Line, Reading, Record, Request, Shown, Value

ARRIVAL, READING_BEGINS, READING_ENDS, REPLY = range(4)
"""The order of what happens at the same time, in which it counts as concurrent."""


@dataclass(slots=True)
class Pending:
    """A request between its arrival and its reply."""

    effects: list[Effect]
    reads: list[Target]
    """The fields from whose expected values the effects were derived."""

    blind_effects: list[Effect]
    """The effects if those values are not known."""

    contested: list[Target] = field(default_factory=list)
    """What concurrent requests may change too, so that it is not known which came last."""

    @property
    def writes(self) -> list[Target]:
        return [effect.target for effect in self.effects]


@dataclass(slots=True)
class Job:
    """The work of a request that has been answered, until a reading shows its object at rest."""

    key: Key
    cause: Line
    since_s: float
    targets: list[Target]
    opens: list[Effect]
    """What it leaves open, whatever other requests have assigned meanwhile."""


class Observer(Protocol):
    """Follows a replay. `targets` and `in_flux` are the fields that may be changing."""

    def on_request(self, model: Model, request: Request, targets: Sequence[Target]) -> None:
        """A request has arrived, and has had no effect on the model yet."""

    def on_reading(
        self, model: Model, reading: Reading, changes: Sequence[Shown], in_flux: Collection[Target]
    ) -> None:
        """A reading has been compared, and the model has taken its open fields from it."""


def check_fields(record: Record) -> Iterator[Evidence]:
    if not record.lines_of(Reading):
        raise NotCheckable("the record has no readings of the cluster's objects")
    replay = Replay(record.lines[0].at)
    replay.run(record)
    for kind in KINDS:
        if replay.compared[kind]:
            subject = f"the settings of each {kind}"
            yield evidence_on(subject, replay.compared[kind], "fields", replay.violations[kind])
    if replay.applied.compared:
        subject = "what the workers and the files have"
        yield evidence_on(subject, replay.applied.compared, "fields", replay.unapplied)
    if not replay.unapplied and replay.applied.awaits_clean_up(record):
        reason = "the record ends before that is due"
        subject = "the removal of a deleted disk's file"
        yield evidence_on(subject, 0, "files", missing=reason, is_expected=True, is_pending=True)
    for request, reason in replay.unchecked.values():
        subject = f"the effect of {_describe(request)}"
        has_body = request.body is not None
        yield evidence_on(subject, 0, "fields", missing=reason, is_expected=has_body)
    last_s = record.lines_of(Reading)[-1].began_s
    if unread := [each for each in replay.replied if (each.ended_s or 0.0) > last_s]:
        subject = f"the effect of {_describe(unread[0])}"
        reason = "the cluster was not read after it"
        yield evidence_on(subject, 0, "fields", missing=reason, is_expected=True)
    has_cluster = any(line.kind == "cluster" for line in record.lines_of(Shown))
    if has_cluster and not record.lines_of(Reading)[0].kinds:
        reason = "the record's readings lack them"
        yield evidence_on("the disks, checkpoints and switches", 0, "fields", missing=reason)


class Replay:
    def __init__(self, start_s: float, observer: Observer | None = None) -> None:
        self.model = Model()
        self._observer = observer
        self.compared = Counter[str]()
        self.violations: dict[str, list[Counterexample]] = {kind: [] for kind in KINDS}
        self.unchecked: dict[str, tuple[Request, str]] = {}
        """For each operation, the first request whose effect is not known, and why."""

        self.replied: list[Request] = []
        """The accepted requests that have an effect on the model."""

        self.applied = AppliedCheck()
        self.unapplied: list[Counterexample] = []

        self._addresses = AddressCheck()
        self._start_s = start_s
        self._first_trouble_s = start_s
        self._pending: dict[str, Pending] = {}
        self._refused: dict[str, list[Effect]] = {}
        self._jobs: list[Job] = []
        self._outcomes: defaultdict[tuple[Key, str], list[Shown]] = defaultdict(list)
        self._shown: dict[Key, Shown] = {}
        self._previous: Reading | None = None
        self._in_flux: list[Target] = []
        """What requests may have changed while the latest reading was taken."""

    def run(self, record: Record) -> None:
        steps: list[tuple[float, int, int, Line]] = []
        for request in {line.id: line for line in record.lines_of(Request)}.values():
            steps.append((request.began_s, ARRIVAL, request.number, request))
            if request.ended_s is not None:
                steps.append((request.ended_s, REPLY, request.number, request))
        self._first_trouble_s = first_trouble_s(record)
        changes = dict(_changes_by_reading(record))
        for shown in record.lines_of(Shown):
            for job in shown.jobs or ():
                self._outcomes[key_of(shown.kind, shown.name), job].append(shown)
        for reading in record.lines_of(Reading):
            steps.append((reading.began_s, READING_BEGINS, reading.number, reading))
            steps.append((reading.at, READING_ENDS, reading.number, reading))
        for _, step, _, line in sorted(steps, key=lambda each: each[:3]):
            if isinstance(line, Request):
                (self._on_arrival if step == ARRIVAL else self._on_reply)(line)
            elif isinstance(line, Reading) and step == READING_BEGINS:
                self._on_reading_begins(line)
            elif isinstance(line, Reading):
                self._on_reading(line, changes[line.number])
        self._report_outside(record)

    def _report_outside(self, record: Record) -> None:
        for each in self.applied.lasting_differences(record):
            if each.field == EXISTS:
                difference = "still has its file" if each.value else "has no file"
            else:
                difference = (
                    f"has {each.field} = {_format(each.value)} in its {each.source}, "
                    f"but should have {_format(each.expected.value)}"
                )
            text = (
                f"{each.shown.kind} {each.shown.name} {difference}: {self._reason(each.expected)}"
            )
            lines = (each.expected.since, each.shown, each.last_seen)
            self.unapplied.append(counterexample(text, *lines, at_s=each.last_seen.at))
        for address, (first, second) in self._addresses.duplicates.items():
            text = f"vm {second.name} has the address {address}, but so has {first.name}"
            self.violations["vm"].append(counterexample(text, first, second))

    def _on_arrival(self, request: Request) -> None:
        arrived = self._plan(request)
        effects = arrived.effects
        self._in_flux += (effect.target for effect in effects)
        if self._observer is not None:
            self._observer.on_request(self.model, request, [effect.target for effect in effects])
        if request.is_refused:  # but it may be visible until it is rolled back
            self._refused[request.id] = effects
            return
        if request.body is None:
            self._leave_unchecked(request, "the record lacks its body")
        for other in self._pending.values():
            self._contest(arrived, other)
        if not request.is_done:
            self.model.allow(arrived.blind_effects)  # it may take effect in any later state
            if effects:
                self._leave_unchecked(request, "its outcome is unknown")
            return
        if effects and all(isinstance(effect, Open | Await) for effect in effects):
            self._leave_unchecked(request, "the model leaves it open")
        self._pending[request.id] = arrived

    def _plan(self, request: Request) -> Pending:
        outcome = self._outcome_of(request)
        step = Step(self.model, request, outcome)
        effects = effects_of(step)
        if outcome is not None and outcome[0] == IN_DOUBT:
            self.model.allow(effects)
        if not step.reads:
            return Pending(effects, [], effects)
        blind_effects = effects_of(Step(self.model, request, outcome, is_blind=True))
        return Pending(effects, step.reads, blind_effects)

    def _outcome_of(self, request: Request) -> tuple[str, str] | None:
        """Look ahead to the first reading that shows how the request's job has ended."""
        body = request.body or {}
        key = key_of("vm", request.subject or str(body.get("name")))
        jobs = [f"{name} {body[f'reply.{name}']}" for name in JOB_TYPES if f"reply.{name}" in body]
        if request.operation == "migrateVm" and "storage" in body:
            jobs = self._next_move(key)
        for job in jobs:
            lines = self._outcomes.get((key, job), [])
            first = bisect_left(lines, request.began_s, key=lambda line: line.at)
            if first < len(lines):
                return (lines[first].jobs or {})[job]
        return None

    def _next_move(self, key: Key) -> list[str]:
        """A migration's reply lacks the number of its storage move, but a VM counts its moves."""
        if key not in self._shown or self._is_busy(key) or key in (job.key for job in self._jobs):
            return []
        ended = [job.partition(" ") for job in self._shown[key].jobs or ()]
        last = max((int(number) for name, _, number in ended if name == "move"), default=0)
        return [f"move {last + 1}"]

    def _contest(self, first: Pending, second: Pending) -> None:
        """Widen the effects of two concurrent requests where their order matters."""
        pairs = ((first, second), (second, first))
        for reader, writer in (*pairs, pairs[0]):  # wider effects may overlap further reads
            if _shared(reader.reads, writer.writes):
                reader.effects = reader.blind_effects
                reader.reads = []
                self._in_flux += reader.writes
        for pending, other in pairs:
            sources = [Target(*each.source) for each in pending.effects if isinstance(each, Copy)]
            pending.contested += _shared(other.writes, [*pending.writes, *sources])

    def _on_reply(self, request: Request) -> None:
        self._refused.pop(request.id, None)
        if (pending := self._pending.pop(request.id, None)) is None:
            return
        effects = [self._unless_contested(each, pending.contested) for each in pending.effects]
        if effects != pending.effects:
            self._leave_unchecked(request, "another request overlapped it")
        for job in self._jobs:  # a revert overwrites what is set while it is under way
            if isinstance(job.cause, Request) and job.cause.operation == "applyCheckpoint":
                job.opens += map(Open, _shared(job.targets, pending.writes))
        self.model.apply(effects, request)
        if effects:
            self.replied.append(request)
        for target in (effect.target for effect in effects if isinstance(effect, Await)):
            is_exact = any(isinstance(effect, Assign) for effect in effects)
            opens = [] if is_exact else effects
            key = (target.kind, target.name or "")
            self._jobs.append(Job(key, request, request.ended_s or 0.0, pending.writes, opens))

    def _unless_contested(self, effect: Effect, contested: Sequence[Target]) -> Effect:
        target = effect.target
        if isinstance(effect, Copy) and _shared([target, Target(*effect.source)], contested):
            self.model.inherit_doubts((target.kind, target.name or ""), effect.source)
            return Open(target)
        if isinstance(effect, Assign) and _shared([target], contested):
            return Open(target)
        return effect

    def _leave_unchecked(self, request: Request, reason: str) -> None:
        if request.began_s >= self._start_s:
            self.unchecked.setdefault(f"{request.operation} {reason}", (request, reason))

    def _on_reading_begins(self, reading: Reading) -> None:
        if not reading.continues:
            deleted = dict(self.model.deleted_files)
            self.model.apply(EVERYTHING, reading)
            if reading.at < self._first_trouble_s:  # only a correction can have been the reason
                on_volumes = (key for key in deleted if ":" not in key[1])
                self.model.deleted_files |= {key: deleted[key] for key in on_volumes}
                self.model.touched |= self.model.deleted_files.keys()
        under_way = (*self._refused.values(), *(each.effects for each in self._pending.values()))
        self._in_flux = [effect.target for effects in under_way for effect in effects]

    def _on_reading(self, reading: Reading, changes: Sequence[Shown]) -> None:
        model = self.model
        for line in changes:
            key = key_of(line.kind, line.name)
            self._shown[key] = line
            model.touched.add(key)
        in_flux = {*self._in_flux, *self._follow_jobs(reading)}
        keys = sorted(key for key in model.touched if key[0] in (reading.kinds or FIRST_KINDS))
        model.touched.clear()
        for key in keys:
            self._compare(key, reading, [target for target in in_flux if target.has_object(key)])

        def is_in_flux(key: Key) -> bool:
            return any(target.has_object(key) for target in in_flux)

        self.applied.on_reading(model, reading, self._shown, keys, is_in_flux)
        self._addresses.on_reading(self._shown, keys, is_in_flux)
        model.open_kinds &= {each.kind for each in in_flux if each.name is None}
        if self._observer is not None:
            self._observer.on_reading(model, reading, changes, in_flux)
        self._in_flux = []
        self._previous = reading

    def _follow_jobs(self, reading: Reading) -> list[Target]:
        """End the jobs whose objects are at rest, and return what the others may be changing."""
        model = self.model
        for key in model.touched:
            if key[0] == "vm" and self._is_busy(key) and not model.objects.get(key):
                targets = [Target(*key), Target("vhd", None)]  # a job from before the record
                if not any(job.key == key and job.targets == targets for job in self._jobs):
                    self._jobs.append(Job(key, reading, reading.at, targets, [*map(Open, targets)]))
        under_way = []
        for job in self._jobs:
            if job.since_s >= reading.began_s or self._is_busy(job.key):
                under_way.append(job)
            else:
                model.apply(job.opens, job.cause)
        self._jobs = under_way
        return [target for job in under_way for target in job.targets]

    def _is_busy(self, key: Key) -> bool:
        return key in self._shown and self._shown[key].is_busy

    def _compare(self, key: Key, reading: Reading, in_flux: list[Target]) -> None:
        """Compare an object with the model, which then takes its values for what was open."""
        model = self.model
        shown = self._shown.get(key)
        if key in model.deleted_files:
            model.objects.setdefault(key, {})[EXISTS] = model.deleted_files[key]
        elif key not in model.objects and key[0] not in (*model.open_kinds, "vhd"):
            model.adopt(key, {EXISTS: False}, self._previous or reading)
        expected = model.objects.setdefault(key, {})
        if in_flux:
            model.touched.add(key)
        adopted = {}
        for name, value in _values(shown).items():
            if any(target.has_field(name) for target in in_flux):
                continue
            if name not in expected:
                if not (name.endswith(".mac") and value == NO_MAC):
                    adopted[name] = value
                continue
            if model.allows(key, name, value):  # and it may be rolled back, so it is not adopted
                continue
            self.compared[key[0]] += 1
            if value != expected[name].value:
                self._report(key, name, expected[name], value, reading)
                adopted[name] = value
        model.adopt(key, adopted, reading)
        if EXISTS in adopted:
            model.deleted_files.pop(key, None)
        if not in_flux and model.value(key, EXISTS) is False:
            del model.objects[key]

    def _report(
        self, key: Key, name: str, expected: Expected, value: Value, reading: Reading
    ) -> None:
        shown = self._shown.get(key)
        spellings = {} if shown is None else {each.lower(): each for each in shown.fields}
        subject = f"{key[0]} {key[1] if shown is None else shown.name}".strip()
        if name == EXISTS:
            difference = "exists, but should not" if value else "is missing, but should exist"
        else:
            difference = (
                f"has {spellings[name]} = {_format(value)}, "
                f"but should have {_format(expected.value)}"
            )
        text = f"{subject} {difference}: {self._reason(expected)}"
        lines = [expected.since, reading, *([] if shown is None else [shown])]
        self.violations[key[0]].append(counterexample(text, *lines, at_s=reading.at))

    def _reason(self, expected: Expected) -> str:
        since = expected.since
        if isinstance(since, Request):
            return f"{_describe(since)} asked for that at {since.began_s - self._start_s:.1f} s"
        return f"that was so at {since.at - self._start_s:.1f} s, and no request has changed it"


def _shared(some: Sequence[Target], others: Sequence[Target]) -> list[Target]:
    """Return those of `some` that have a field in common with one of the others."""
    return [target for target in some if any(target.overlaps(other) for other in others)]


def _changes_by_reading(record: Record) -> Iterator[tuple[int, list[Shown]]]:
    """The lines of a reading that was cut off belong to none."""
    changes: list[Shown] = []
    for line in record.lines:
        if isinstance(line, Shown) and line.kind in KINDS:
            changes.append(line)
        elif isinstance(line, Reading):
            yield line.number, changes
            changes = []


def _values(shown: Shown | None) -> Mapping[str, Value]:
    if shown is None or not shown.fields:
        return {EXISTS: False}
    return {EXISTS: True} | {name.lower(): value for name, value in shown.fields.items()}


def _describe(request: Request) -> str:
    return f"{request.operation} {request.subject}".strip()


def _format(value: Value) -> str:
    return json.dumps(value, ensure_ascii=False)
