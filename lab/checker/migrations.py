"""Rules on the outcome of a migration: I5, I6, I9, I10 and I16."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.checker.finding import Contradiction, Unjudged, against
from lab.checker.record import Attempt, Event, Guest, Record

COMMITTED, ABORTED = (20418,), (21502, 9040)
"""The ids of events that report a migration's outcome."""

REMOVED = 1135
"""The event id for a node that was removed from the cluster."""


@dataclass(frozen=True, slots=True)
class Move:
    """One attempt: the first line that shows its decision, and its last line."""

    decided: Attempt | None
    last: Attempt

    @property
    def is_committed(self) -> bool:
        return self.last.decision == "committed"


def moves_of(record: Record) -> list[Move]:
    """Return the attempts that started, in order of appearance.

    Raises NotCheckable if there are none.
    """
    found: dict[int, Move] = {}
    for line in record.of(Attempt):
        before = found.get(line.attempt)
        decided = None if before is None else before.decided
        if decided is None and line.decision != "open":
            decided = line
        found[line.attempt] = Move(decided, line)
    begun = [move for move in found.values() if move.last.ended_s != move.last.began_s]
    if not begun:
        raise Unjudged("the record has no migrations")
    return begun


def copies_on(record: Record, vm: str, node: str) -> list[list[Guest]]:
    """Return the lines of each copy of a VM on a node."""
    return [copy for copy in record.copies.get(vm, ()) if copy[0].node == node]


def made_for(record: Record, move: Move) -> Sequence[Guest]:
    """Return the lines of the copy that the target created for this attempt, if any.

    A copy that starts there after the attempt has ended does not count, even if the end was
    recorded later.
    """
    until_s = (move.decided or move.last).at
    if move.last.ended_s is not None:
        until_s = min(until_s, move.last.ended_s)
    for copy in copies_on(record, move.last.vm, move.last.target):
        if move.last.began_s <= copy[0].since_s <= until_s:
            return copy
    return ()


def moved_from(record: Record, move: Move) -> Sequence[Guest]:
    """Return the lines of the copy that was on the source when the attempt started, if any."""
    began_s = move.last.began_s
    for copy in copies_on(record, move.last.vm, move.last.source):
        if copy[0].since_s < began_s and (copy[-1].does != "gone" or copy[-1].since_s > began_s):
            return copy
    return ()


def was_sent_away(record: Record, last: Attempt, node: str) -> bool:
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
        for event in record.of(Event)
    )


def memory_is_the_same(record: Record) -> Iterator[Contradiction]:
    """I5: memory that was verified at switchover was identical on source and target."""
    compared = [move.last for move in moves_of(record) if move.last.verified is not None]
    if not compared:
        raise Unjudged("no migration verified its memory")
    for line in compared:
        if line.decision == "committed" and not line.verified:
            yield against(
                f"{line.vm} was handed over although its memory failed verification", line
            )


def nothing_is_left(record: Record) -> Iterator[Contradiction]:
    """I6: an aborted attempt runs nothing on its target and leaves nothing there."""
    late_s = record.lab.late_s
    aborted = [move for move in moves_of(record) if move.last.decision == "aborted"]
    if not aborted:
        raise Unjudged("no migration was aborted")
    for move in aborted:
        ended_s = move.last.ended_s
        if was_sent_away(record, move.last, move.last.target):
            continue
        for line in made_for(record, move):
            if line.does == "runs":
                yield against(f"{line.vm} runs on the target of an aborted migration", line)
                break
            if ended_s is not None and line.does != "gone" and line.at > ended_s + late_s:
                text = f"{line.vm} is still on the target of a migration that has ended"
                yield against(text, move.last, line)
                break


def decided_once(record: Record) -> Iterator[Contradiction]:
    """I9: an attempt is decided once, and its row, the event log and the source agree."""
    said = [event for event in record.of(Event) if event.id in (*COMMITTED, *ABORTED)]
    for move in moves_of(record):
        if move.decided is None:
            continue
        name = f"migration {move.last.attempt} of {move.last.vm}"
        rows = [line for line in record.of(Attempt) if line.attempt == move.last.attempt]
        for line in rows[rows.index(move.decided) :]:
            if line.decision != move.decided.decision:
                text = f"{name} changed from {move.decided.decision} to {line.decision}"
                yield against(text, move.decided, line)
                break
        for event in said:
            if event.attempt == move.last.attempt and (
                (event.id in COMMITTED) != (move.decided.decision == "committed")
            ):
                text = (
                    f"{name} was {move.decided.decision}, but event {event.id} reports the opposite"
                )
                yield against(text, move.decided, event)
        yield from _runs_on(record, move, name)


def _runs_on(record: Record, move: Move, name: str) -> Iterator[Contradiction]:
    """Find a source that resumes its guest after the migration was committed."""
    if not move.is_committed or move.decided is None:
        return
    for line in moved_from(record, move):
        if line.does == "runs" and line.since_s > move.decided.at:
            yield against(
                f"{name} was committed, but the guest resumed on the source", move.decided, line
            )
            break


def source_is_free(record: Record) -> Iterator[Contradiction]:
    """I10: after a migration has ended, its guest is no longer paused or throttled for it."""
    late_s = record.lab.late_s
    moves = moves_of(record)
    for move in moves:
        ended_s = move.last.ended_s
        if ended_s is None or was_sent_away(record, move.last, move.last.source):
            continue
        later = [m.last.began_s for m in moves if m.last.vm == move.last.vm]
        next_s = min((s for s in later if s > move.last.began_s), default=float("inf"))
        for line in moved_from(record, move):
            is_over = ended_s + late_s < line.at < next_s and line.does != "gone"
            if is_over and (line.held or line.slowed):
                what = "paused" if line.held else f"throttled by {line.slowed:.0%}"
                text = f"{line.vm} is still {what} for a migration that has ended"
                yield against(text, move.last, line)
                break


def work_goes_on(record: Record) -> Iterator[Contradiction]:
    """I16: the guest on the target of a committed migration continues from the source's step
    count.
    """
    moves = [move for move in moves_of(record) if move.is_committed]
    if not moves:
        raise Unjudged("no migration was committed")
    for move in moves:
        runs = (line for line in made_for(record, move) if line.does == "runs")
        there = next((line for line in runs if line.steps is not None), None)
        if there is None or there.steps is None:
            continue
        before = [
            (line.steps, line.number, line)
            for line in moved_from(record, move)
            if line.steps is not None and line.at <= there.at
        ]
        steps, _, most = max(before, default=(0, 0, there))
        if there.steps < steps:
            yield against(
                f"{move.last.vm} reached step {steps} on {most.node} but continues from step "
                f"{there.steps} on {there.node}",
                most,
                there,
            )
