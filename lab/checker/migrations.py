"""Rules on the outcome of a migration: I5, I6, I9, I10 and I16."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.checker.finding import Counterexample, NotCheckable, counterexample
from lab.checker.record import Attempt, Event, Guest, Record

COMMITTED, ABORTED = (20418,), (21502, 9040)
"""The ids of events that report a migration's outcome."""

REMOVED = 1135
"""The event id for a node that was removed from the cluster."""


@dataclass(frozen=True, slots=True)
class Migration:
    """One attempt: the first line that shows its decision, and its last line."""

    decided: Attempt | None
    last: Attempt

    @property
    def is_committed(self) -> bool:
        return self.last.decision == "committed"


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
        event.id == REMOVED and event.node == node and last.began_s <= event.at <= late_s
        for event in record.lines_of(Event)
    )


def check_memory_verified(record: Record) -> Iterator[Counterexample]:
    """I5: memory that was compared was identical on source and target.

    A difference counts even if it aborted the migration: no fault excuses it.
    """
    compared = [
        migration.last
        for migration in find_migrations(record)
        if migration.last.verified is not None
    ]
    if not compared:
        raise NotCheckable("no migration verified its memory")
    for line in compared:
        if line.decision == "committed" and not line.verified:
            yield counterexample(
                f"{line.vm} was handed over although its memory failed verification", line
            )
        elif not line.verified:
            text = f"migration {line.attempt} of {line.vm} was aborted because the memory differed"
            yield counterexample(text, line)


def check_abort_cleanup(record: Record) -> Iterator[Counterexample]:
    """I6: an aborted attempt runs nothing on its target and leaves nothing there."""
    late_s = record.lab.late_s
    aborted = [
        migration for migration in find_migrations(record) if migration.last.decision == "aborted"
    ]
    if not aborted:
        raise NotCheckable("no migration was aborted")
    for migration in aborted:
        ended_s = migration.last.ended_s
        if was_removed(record, migration.last, migration.last.target):
            continue
        for line in target_copy(record, migration):
            if line.does == "runs":
                yield counterexample(f"{line.vm} runs on the target of an aborted migration", line)
                break
            if ended_s is not None and line.does != "gone" and line.at > ended_s + late_s:
                text = f"{line.vm} is still on the target of a migration that has ended"
                yield counterexample(text, migration.last, line)
                break


def check_decided_once(record: Record) -> Iterator[Counterexample]:
    """I9: an attempt is decided once, and its row, the event log and the source agree."""
    outcome_events = [
        event for event in record.lines_of(Event) if event.id in (*COMMITTED, *ABORTED)
    ]
    for migration in find_migrations(record):
        if migration.decided is None:
            continue
        name = f"migration {migration.last.attempt} of {migration.last.vm}"
        rows = [line for line in record.lines_of(Attempt) if line.attempt == migration.last.attempt]
        for line in rows[rows.index(migration.decided) :]:
            if line.decision != migration.decided.decision:
                text = f"{name} changed from {migration.decided.decision} to {line.decision}"
                yield counterexample(text, migration.decided, line)
                break
        for event in outcome_events:
            if event.attempt == migration.last.attempt and (
                (event.id in COMMITTED) != (migration.decided.decision == "committed")
            ):
                text = (
                    f"{name} was {migration.decided.decision}, but event {event.id} reports the "
                    "opposite"
                )
                yield counterexample(text, migration.decided, event)
        yield from _check_source_stopped(record, migration, name)


def _check_source_stopped(
    record: Record, migration: Migration, name: str
) -> Iterator[Counterexample]:
    """Find a source that resumes its guest after the migration was committed."""
    if not migration.is_committed or migration.decided is None:
        return
    for line in source_copy(record, migration):
        if line.does == "runs" and line.since_s > migration.decided.at:
            yield counterexample(
                f"{name} was committed, but the guest resumed on the source",
                migration.decided,
                line,
            )
            break


def check_guest_released(record: Record) -> Iterator[Counterexample]:
    """I10: after a migration has ended, its guest is no longer paused or throttled for it."""
    late_s = record.lab.late_s
    migrations = find_migrations(record)
    for migration in migrations:
        ended_s = migration.last.ended_s
        if ended_s is None or was_removed(record, migration.last, migration.last.source):
            continue
        later = [m.last.began_s for m in migrations if m.last.vm == migration.last.vm]
        next_s = min((s for s in later if s > migration.last.began_s), default=float("inf"))
        for line in source_copy(record, migration):
            is_over = ended_s + late_s < line.at < next_s and line.does != "gone"
            if is_over and (line.held or line.slowed):
                state = "paused" if line.held else f"throttled by {line.slowed:.0%}"
                text = f"{line.vm} is still {state} for a migration that has ended"
                yield counterexample(text, migration.last, line)
                break


def check_guest_continues(record: Record) -> Iterator[Counterexample]:
    """I16: the guest on the target of a committed migration continues from the source's step
    count.
    """
    migrations = [migration for migration in find_migrations(record) if migration.is_committed]
    if not migrations:
        raise NotCheckable("no migration was committed")
    for migration in migrations:
        runs = (line for line in target_copy(record, migration) if line.does == "runs")
        on_target = next((line for line in runs if line.steps is not None), None)
        if on_target is None or on_target.steps is None:
            continue
        before = [
            (line.steps, line.number, line)
            for line in source_copy(record, migration)
            if line.steps is not None and line.at <= on_target.at
        ]
        steps, _, on_source = max(before, default=(0, 0, on_target))
        if on_target.steps < steps:
            yield counterexample(
                f"{migration.last.vm} reached step {steps} on {on_source.node} but continues from "
                f"step {on_target.steps} on {on_target.node}",
                on_source,
                on_target,
            )
