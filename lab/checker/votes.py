"""Rules that recount votes from the state stored by nodes and the witness: I7 and I18."""

from collections.abc import Iterator

from lab.checker.finding import Contradiction, Unjudged, against
from lab.checker.record import Line, Program, Record, View, Witness

State = dict[str, Program | Witness]
"""The last observed stored state of each node and witness."""


def views_have_quorum(record: Record) -> Iterator[Contradiction]:
    """I7: a view is committed only with a majority in its own vote configuration and in the
    previous one.
    """
    before: View | None = None
    for view in _held(record):
        disks = _disks(record, view.at + record.lab.late_s)
        for config in (view,) if before is None or before.votes == view.votes else (view, before):
            have, total = _votes(config, disks, view.view)
            if not config.forced and 2 * have <= total:
                text = f"view {view.view} was committed with {have} of {total} votes"
                yield against(text, view, *disks.values())
        before = view


def nobody_forgets_a_view(record: Record) -> Iterator[Contradiction]:
    """I18: the nodes whose stored view is older than the newest committed one never form a quorum.

    A node that has lost its state does not count: it has no view and must ask for one.
    """
    held = {view.number: view for view in _held(record)}
    disks: State = {}
    newest: View | None = None
    told = 0
    for line in record.lines:
        newest = held.get(line.number, newest)
        if isinstance(line, Program) and line.view is not None:
            disks[line.name] = line
        if newest is None or line.at <= newest.at + record.lab.late_s or told == newest.view:
            continue
        behind = {name: seen for name, seen in disks.items() if 0 < (seen.view or 0) < newest.view}
        total = sum(newest.votes.values()) + newest.witness_votes
        if 2 * sum(newest.votes.get(name, 0) for name in behind) > total:
            told = newest.view
            names = ", ".join(sorted(behind))
            text = f"{names} could form a quorum with views older than {newest.view}"
            yield against(text, newest, *behind.values())


def _held(record: Record) -> list[View]:
    """Return each view's first committed line.

    Raises NotCheckable without views or stored node state.
    """
    found: dict[int, View] = {}
    for view in record.of(View):
        if view.holds and view.votes:
            found.setdefault(view.view, view)
    if not found:
        raise Unjudged("the record has no committed view with its votes")
    if all(program.view is None for program in record.of(Program)):
        raise Unjudged("the record lacks the stored state of nodes")
    return list(found.values())


def _disks(record: Record, until_s: float) -> State:
    """Return the newest stored state of each node and witness at that time."""
    found: State = {}
    seen: list[Line] = [*record.of(Program), *record.of(Witness)]
    for line in seen:
        if line.at > until_s:
            continue
        if isinstance(line, Program | Witness) and line.view is not None:
            found[line.name] = line
    return found


def _votes(config: View, disks: State, number: int) -> tuple[int, int]:
    """Return the votes of those that have stored view `number` or a later one, and the total."""
    knows = {name for name, seen in disks.items() if (seen.view or 0) >= number}
    have = sum(votes for node, votes in config.votes.items() if node in knows)
    # A witness that could not be observed is assumed to have voted for the view.
    witness = 0 if config.witness in disks.keys() - knows else config.witness_votes
    return have + witness, sum(config.votes.values()) + config.witness_votes
