"""Rules on the outcome of a migration: I6, I9, I10 and I16."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from lab.verify.checker.copies import UNOBSERVED
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.record import Attempt, Event, Guest, Record
from protocol.event_ids import EventId

OUTCOME_EVENTS = (
    EventId.MIGRATION_COMMITTED,
    EventId.MIGRATION_FAILED,
    EventId.MIGRATION_CANCELLED,
)

ROUNDING_S = 0.01
"""A tolerance for the times of two things that may happen at the same instant."""

ENDED_TOO_SOON = "the record ends before the migration has been cleaned up"


@dataclass(frozen=True, slots=True)
class Migration:
    """One attempt: the first line that shows its decision, and its last line."""

    decided: Attempt | None
    last: Attempt

    @property
    def is_committed(self) -> bool:
        return self.last.decision == "committed"

    @property
    def name(self) -> str:
        return f"migration {self.last.attempt} of {self.last.vm}"

    def checked(self, violations: Iterable[Counterexample]) -> Evidence:
        return evidence_on(self.name, 1, "migrations", violations)

    def not_checked(self, reason: str, *, is_expected: bool = False) -> Evidence:
        return evidence_on(self.name, 0, "migrations", missing=reason, is_expected=is_expected)


def find_migrations(record: Record) -> list[Migration]:
    """Return the attempts that started, in order of appearance.

    Raises NotCheckable if there are none.
    """
    migrations: dict[int, Migration] = {}
    for line in record.lines_of(Attempt):
        before = migrations.get(line.attempt)
        decided = None if before is None else before.decided
        if decided is None and line.decision != "open":
            decided = line
        migrations[line.attempt] = Migration(decided, line)
    started = [
        migration
        for migration in migrations.values()
        if migration.last.ended_s != migration.last.began_s
    ]
    if not started:
        raise NotCheckable("the record has no migrations")
    return started


def copies_on(record: Record, vm: str, node: str) -> list[list[Guest]]:
    """Return the lines of each copy of a VM on a node."""
    return [copy for copy in record.copies.get(vm, ()) if copy[0].node == node]


def target_copy(record: Record, migration: Migration) -> Sequence[Guest]:
    """Return the lines of the copy that the target created for this attempt, if any.

    A copy that starts there after the attempt has ended does not count, even if the end was
    recorded later.
    """
    until_s = (migration.decided or migration.last).at
    if migration.last.ended_s is not None:
        until_s = min(until_s, migration.last.ended_s)
    for copy in copies_on(record, migration.last.vm, migration.last.target):
        if migration.last.began_s <= copy[0].since_s <= until_s:
            return copy
    return ()


def source_copy(record: Record, migration: Migration) -> Sequence[Guest]:
    """Return the lines of the copy that was on the source when the attempt started, if any."""
    began_s = migration.last.began_s
    for copy in copies_on(record, migration.last.vm, migration.last.source):
        if copy[0].since_s < began_s and (copy[-1].does != "gone" or copy[-1].since_s > began_s):
            return copy
    return ()


def was_removed(record: Record, last: Attempt, node: str) -> bool:
    """Return whether the node was removed from the cluster before the migration ended.

    Such a node cannot learn the outcome, and cleans up only when it rejoins. A view may be recorded
    late, especially if the coordinator was paused, so the event log, which has the true time, is
    checked too.
    """
    ended_s = last.ended_s or last.at
    late_s = ended_s + record.lab.late_s
    views = (record.view_at(ended_s), record.view_at(late_s))
    return any(view is not None and node not in view.members for view in views) or any(
        event.node == node and last.began_s <= event.at <= late_s
        for event in record.events(EventId.NODE_REMOVED)
    )


def check_abort_cleanup(record: Record) -> Iterator[Evidence]:
    """I6: an aborted attempt runs nothing on its target and leaves nothing there."""
    aborted = [
        migration for migration in find_migrations(record) if migration.last.decision == "aborted"
    ]
    if not aborted:
        raise NotCheckable("no migration was aborted")
    for migration in aborted:
        last = migration.last
        if was_removed(record, last, last.target):
            continue
        copy = target_copy(record, migration)
        due_s = math.inf if last.ended_s is None else last.ended_s + record.lab.late_s
        if ran := [line for line in copy if line.does == "runs"]:
            text = f"{last.vm} runs on the target of an aborted migration"
            yield migration.checked([counterexample(text, ran[0])])
        elif left := [line for line in copy if line.does != "gone" and line.at > due_s]:
            text = f"{last.vm} is still on the target of a migration that has ended"
            yield migration.checked([counterexample(text, last, left[0])])
        elif last.vm not in record.copies:
            yield migration.not_checked(UNOBSERVED)
        elif copy and copy[-1].does != "gone":
            yield migration.not_checked(ENDED_TOO_SOON)
        else:
            yield migration.checked([])


def check_decided_once(record: Record) -> Iterator[Evidence]:
    """I9: an attempt is decided once, and its row, the event log and the source agree."""
    outcome_events = record.events(*OUTCOME_EVENTS)
    for migration in find_migrations(record):
        if (decided := migration.decided) is not None:
            events = [event for event in outcome_events if event.attempt == decided.attempt]
            yield migration.checked(_find_disagreements(record, migration, decided, events))


def _find_disagreements(
    record: Record, migration: Migration, decided: Attempt, events: Sequence[Event]
) -> Iterator[Counterexample]:
    name = migration.name
    rows = [line for line in record.lines_of(Attempt) if line.attempt == decided.attempt]
    for row in rows[rows.index(decided) :]:
        if row.decision != decided.decision:
            text = f"{name} changed from {decided.decision} to {row.decision}"
            yield counterexample(text, decided, row)
            break
    for event in events:
        if (event.id == EventId.MIGRATION_COMMITTED) != (decided.decision == "committed"):
            text = f"{name} was {decided.decision}, but event {event.id} reports the opposite"
            yield counterexample(text, decided, event)
    if not migration.is_committed:
        return
    # The row is seen late, and the guest may run only for a moment between two samples.
    committed_s = min([decided.at, *(event.at for event in events)])
    for line in source_copy(record, migration):
        starts_s = [span.began_s for span in line.spans or ()]
        if line.does == "runs":
            starts_s.append(line.since_s)
        still_runs = line.does == "runs" and (line.ran_s or 0.0) > decided.at
        if still_runs or any(at_s > committed_s for at_s in starts_s):
            text = f"{name} was committed, but the guest resumed on the source"
            yield counterexample(text, decided, line, at_s=max(starts_s))
            break


def check_guest_released(record: Record) -> Iterator[Evidence]:
    """I10: after a migration has ended, its guest is no longer paused or throttled for it."""
    migrations = find_migrations(record)
    for migration in migrations:
        last = migration.last
        if last.ended_s is None:
            continue
        copies = {last.source: source_copy(record, migration)}
        if migration.is_committed:
            copies[last.target] = target_copy(record, migration)
        members = [copy for node, copy in copies.items() if not was_removed(record, last, node)]
        later = [other.last.began_s for other in migrations if other.last.vm == last.vm]
        next_s = min((at_s for at_s in later if at_s > last.began_s), default=math.inf)
        due_s = last.ended_s + record.lab.late_s
        overdue = (line for copy in members for line in copy if due_s < line.at < next_s)
        if line := next(filter(_is_restrained, overdue), None):
            state = "paused" if line.held else f"throttled by {line.slowed:.0%}"
            text = f"{line.vm} is still {state} for a migration that has ended"
            yield migration.checked([counterexample(text, last, line)])
        elif not members:
            continue
        elif not any(members):
            yield migration.not_checked(UNOBSERVED)
        elif next_s == math.inf and any(_is_restrained(copy[-1]) for copy in members if copy):
            yield migration.not_checked(ENDED_TOO_SOON)
        else:
            yield migration.checked([])


def _is_restrained(line: Guest) -> bool:
    return line.does != "gone" and bool(line.held or line.slowed)


def check_guest_continues(record: Record) -> Iterator[Evidence]:
    """I16: the guest on the target of a committed migration continues from the source's step
    count.
    """
    migrations = [migration for migration in find_migrations(record) if migration.is_committed]
    if not migrations:
        raise NotCheckable("no migration was committed")
    for migration in migrations:
        runs = (line for line in target_copy(record, migration) if line.does == "runs")
        on_target = next((line for line in runs if line.steps is not None), None)
        counts = [line for line in source_copy(record, migration) if line.steps is not None]
        before = [line for line in counts if on_target is None or line.at <= on_target.at]
        if not before:
            yield migration.not_checked(UNOBSERVED)
        elif on_target is None:
            reason = "the guest was not seen running on the target"
            yield migration.not_checked(reason, is_expected=_is_paused_by_user(record, migration))
        else:
            on_source = max(reversed(before), key=lambda line: line.steps or 0)
            yield migration.checked(_find_lost_steps(on_source, on_target))


def _is_paused_by_user(record: Record, migration: Migration) -> bool:
    """The guest may have been paused on an earlier node than the source."""
    copies = record.copies.get(migration.last.vm, ())
    spans = [span for copy in copies for line in copy for span in line.spans or ()]
    earlier = (span for span in spans if span.began_s < migration.last.began_s)
    last = max(earlier, key=lambda span: (span.ended_s, span.holds), default=None)
    return last is not None and "suspend" in last.holds


def _find_lost_steps(on_source: Guest, on_target: Guest) -> Iterator[Counterexample]:
    if (on_target.steps or 0) < (on_source.steps or 0):
        text = (
            f"{on_source.vm} reached step {on_source.steps} on {on_source.node} but continues "
            f"from step {on_target.steps} on {on_target.node}"
        )
        yield counterexample(text, on_source, on_target, at_s=on_target.since_s)


def awaits_cleanup(record: Record) -> bool:
    """Return whether a little more of the record would decide I5, I6 or I10 for a migration."""
    for last in {line.attempt: line for line in record.lines_of(Attempt)}.values():
        if last.ended_s is None:
            if last.decision == "committed":
                return True
            continue
        newest = (copy[-1] for copy in record.copies.get(last.vm, ()))
        due_s = last.ended_s + record.lab.late_s
        if any(_is_restrained(line) and line.at <= due_s for line in newest):
            return True
    return False
