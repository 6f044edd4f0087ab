"""Liveness rules: L1, L2, L3, L5 and L6.

They apply only while no other fault is active, so that nothing else can explain a delay.
"""

import itertools
from collections.abc import Iterator
from dataclasses import dataclass

from lab.checker.copies import runs_of
from lab.checker.finding import Contradiction, Unjudged, against
from lab.checker.record import Attempt, Event, Owner, Record, View
from lab.checker.troubles import (
    ANEW_S,
    START_S,
    Trouble,
    is_calm,
    lost_within_s,
    troubles_of,
)

LEFT = (1011, 9022, 9024)
"""The ids of events for a node that leaves at an operator's request."""

EXCUSED = (1203, 1204, 1205, 1254, 9031)
"""The ids of events for a group that should not be online or cannot be placed."""

SEEN_S = 0.5
"""A guest that ran within this time before its node was seen dead counts as lost with it."""

WAITS, TURNS = 9041, (20417, 21111, 21502, 9040)
"""The ids of events for a migration that is queued, and for one that has left the queue."""


@dataclass(frozen=True, slots=True)
class Loss:
    """The death of a member while no other fault was active.

    `deadline_s` is when recovery is due.
    """

    trouble: Trouble
    out_s: float


def the_dead_are_missed(record: Record) -> Iterator[Contradiction]:
    """L1: a view without a dead node is committed within the failover bound."""
    for loss in _losses(record, 0.0):
        name, since = loss.trouble.name, loss.trouble.line
        views = [v for v in record.of(View) if v.holds and since.at < v.at <= loss.out_s]
        if all(name in view.members for view in views):
            text = f"{name} is still a member {loss.out_s - since.at:.1f} s after it died"
            yield against(text, since, record.view_at(loss.out_s) or since)


def lost_guests_start_again(record: Record) -> Iterator[Contradiction]:
    """L2: the VMs of a dead node start elsewhere in time, unless the event log says why not.

    The time that a guest takes to fill its memory does not count.
    """
    volumes_s = ANEW_S if any(line.kind == "volume" for line in record.of(Owner)) else 0.0
    for loss in _losses(record, START_S + volumes_s):
        node, since = loss.trouble.name, loss.trouble.line
        excused = {
            event.vm
            for event in record.of(Event)
            if event.id in EXCUSED and since.at - START_S <= event.at <= loss.out_s
        }
        for vm, copies in record.copies.items():
            before = [run for run in runs_of(copies) if run.began_s < since.at]
            was_there = before and before[-1].first.node == node
            if not was_there or before[-1].ended_s < since.at - SEEN_S or vm in excused:
                continue
            if not any(since.at < copy[0].since_s <= loss.out_s for copy in copies):
                waited_s = loss.out_s - since.at
                text = f"{vm} was lost with {node} and has not restarted {waited_s:.1f} s later"
                yield against(text, before[-1].last, since)


def the_living_stay(record: Record) -> Iterator[Contradiction]:
    """L3: no view removes a node that runs and is reachable."""
    troubles = troubles_of(record)
    views = [view for view in record.of(View) if view.holds]
    if len(views) < 2:
        raise Unjudged("the membership never changed")
    for before, after in itertools.pairwise(views):
        from_s = after.at - 2 * _bound_s(record, after)
        if record.lines[0].at > from_s or not is_calm(troubles, from_s, after.at):
            continue
        left = {e.node for e in record.of(Event) if e.id in LEFT and from_s <= e.at}
        for name in sorted({*before.members} - {*after.members} - left):
            yield against(
                f"{name} was removed although it was running and reachable", before, after
            )


def queues_move(record: Record) -> Iterator[Contradiction]:
    """L5: a queued migration starts when no other is running and no fault is active."""
    troubles, end = troubles_of(record), record.lines[-1]
    waiting = {event.attempt: event for event in record.of(Event) if event.id == WAITS}
    if not waiting:
        raise Unjudged("no migration was queued")
    began = {event.attempt for event in record.of(Event) if event.id in TURNS}
    newest = {line.attempt: line for line in record.of(Attempt)}.values()
    busy_s = max((line.ended_s or end.at for line in newest), default=0.0)
    for attempt, event in waiting.items():
        since_s = max(event.at, busy_s)
        is_due = end.at > since_s + ANEW_S + record.lab.late_s
        if attempt not in began and is_due and is_calm(troubles, since_s, end.at):
            text = f"migration {attempt} of {event.vm} is still queued although no other is running"
            yield against(text, event, end)


def nothing_is_left_over(record: Record) -> Iterator[Contradiction]:
    """L6: after a long enough time without faults, a VM is on its owner's node or nowhere."""
    end = record.lines[-1]
    views = record.of(View)
    quiet_s = 2 * (_bound_s(record, views[-1]) if views else ANEW_S) + ANEW_S
    if record.lines[0].at > end.at - quiet_s or not is_calm(
        troubles_of(record), end.at - quiet_s, end.at
    ):
        raise Unjudged(f"the record does not end with {quiet_s:.0f} s without faults")
    if views and not views[-1].holds:
        yield against(f"view {views[-1].view} is not committed at the end", views[-1])
    owners = {line.name: line for line in record.of(Owner) if line.kind == "vm"}
    moving = {line.vm for line in record.of(Attempt) if (line.ended_s or end.at) > end.at - ANEW_S}
    for vm, copies in record.copies.items():
        left = [copy[-1] for copy in copies if copy[-1].does != "gone"]
        row = owners.get(vm)
        lost = [line for line in left if row is not None and line.node != row.node]
        if vm not in moving and row is not None and (lost or len(left) > 1):
            yield against(f"{vm} is owned by {row.node} but has a stray copy", row, *left)


def _losses(record: Record, start_s: float) -> list[Loss]:
    """Return the deaths of members without which the others keep quorum.

    `start_s` extends the deadline.
    """
    troubles, found = troubles_of(record), []
    for trouble in troubles:
        view = record.view_at(trouble.line.at)
        if view is None or trouble.name not in view.members or _is_frozen(trouble):
            continue
        total = sum(view.votes.values()) + view.witness_votes
        left = total - view.votes.get(trouble.name, 0)
        left -= sum(votes for name, votes in view.votes.items() if name not in view.members)
        out_s = trouble.line.at + _bound_s(record, view) + start_s
        is_over = out_s > min(trouble.until_s, record.lines[-1].at)
        before_s = trouble.line.at - ANEW_S
        if 2 * left > total and not is_over and is_calm(troubles, before_s, out_s, trouble.name):
            found.append(Loss(trouble, out_s))
    if not found:
        raise Unjudged("no member was dead for long enough while no other fault was active")
    return found


def _is_frozen(trouble: Trouble) -> bool:
    return getattr(trouble.line, "does", "") != "gone"


def _bound_s(record: Record, view: View) -> float:
    return lost_within_s(record.lab, len(view.votes), view.witness_votes > 0)
