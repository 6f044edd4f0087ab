"""Rules on the resources and termination of migrations: I12, I13 and L4."""

from collections.abc import Iterator

from lab.checker.finding import Contradiction, Unjudged, against
from lab.checker.migrations import moves_of
from lab.checker.record import Attempt, Networks, Record

ROUNDING_S = 0.01
"""A tolerance, because a migration may start at the instant at which another ends."""

CLOSED_WITHIN_S = 60.0
"""Both nodes of a decided attempt clean up, or leave the view, well within this time."""


def places_are_kept(record: Record) -> Iterator[Contradiction]:
    """I12: no node is the source or target of more concurrent migrations than it has slots."""
    busy: dict[str, list[Attempt]] = {}
    for move in sorted(moves_of(record), key=lambda move: move.last.began_s):
        new = move.last
        for node in (new.source, new.target):
            going = [
                old
                for old in busy.get(node, ())
                if old.ended_s is None or old.ended_s > new.began_s + ROUNDING_S
            ]
            busy[node] = [*going, new]
            if len(going) >= record.lab.places:
                count = len(busy[node])
                yield against(f"{node} takes part in {count} migrations at once", *busy[node])


def networks_are_allowed(record: Record) -> Iterator[Contradiction]:
    """I13: pages travel over a network that is enabled for live migration."""
    orders = record.of(Networks)
    moves = [move.last for move in moves_of(record) if move.last.network is not None]
    if not orders or not moves:
        raise Unjudged(
            "the record lacks the enabled migration networks or a migration that used one"
        )
    for line in moves:
        # The enabled networks may have changed during the migration.
        until_s = line.at if line.ended_s is None else line.ended_s
        before = [order for order in orders if order.at <= line.began_s][-1:] or [orders[0]]
        known = [*before, *(order for order in orders if line.began_s < order.at <= until_s)]
        if all(line.network not in order.names for order in known):
            text = (
                f"{line.vm} migrated over {line.network}, which is not enabled for live migration"
            )
            yield against(text, known[-1], line)


def migrations_end(record: Record) -> Iterator[Contradiction]:
    """L4: both nodes clean up after an attempt is decided. An open attempt may still be copying."""
    moves = moves_of(record)
    decided = [move.decided for move in moves if move.decided is not None]
    if not decided:
        raise Unjudged("no migration was decided")
    end_s = record.lines[-1].at
    for move in moves:
        since = move.decided
        if since and move.last.ended_s is None and end_s > since.at + CLOSED_WITHIN_S:
            text = f"migration {since.attempt} of {since.vm} was {since.decision} but never ended"
            yield against(text, since, record.lines[-1])
