"""Rules that recount votes from the state stored by nodes and the witness: I7 and I18."""

import itertools
import math
from collections.abc import Callable, Iterator

from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.record import Line, Program, Record, View, Witness
from protocol.event_ids import EventId

StoredStates = dict[str, Program | Witness]
"""The last observed stored state of each node and witness."""


def check_view_quorum(record: Record) -> Iterator[Evidence]:
    """I7: a view is committed only with a majority in its own vote configuration and in the
    previous one, unless it was forced.
    """
    return _in_each_cluster(record, _check_view_quorum)


def _check_view_quorum(record: Record) -> Iterator[Evidence]:
    before: View | None = None
    for view in _committed_views(record):
        disks = _stored_states(record, view.at + record.lab.late_s)
        violations = _lack_of_votes(view, view, disks)
        missing = ""
        if before is not None and before.votes != view.votes:
            in_previous = _lack_of_votes(view, before, disks)
            if before.view + 1 == view.view:
                violations += in_previous
            elif in_previous:  # a view between the two may have changed the votes
                missing = f"the record does not show whether view {view.view - 1} was committed"
        if not view.forced:
            yield evidence_on(f"view {view.view}", 1, "views", violations, missing)
        before = view


def _lack_of_votes(view: View, config: View, disks: StoredStates) -> list[Counterexample]:
    have, total = _count_votes(config, disks, view.view)
    if config.forced or 2 * have > total:
        return []
    text = f"view {view.view} was committed with {have} of {total} votes"
    return [counterexample(text, view, *disks.values(), at_s=view.at)]


def check_views_remembered(record: Record) -> Iterator[Evidence]:
    """I18: the nodes whose stored view is older than the newest committed one never form a quorum.

    A node that has lost its state does not count: it has no view and must ask for one.
    """
    return _in_each_cluster(record, _check_views_remembered)


def _check_views_remembered(record: Record) -> Iterator[Evidence]:
    committed = {view.number: view for view in _committed_views(record)}
    disks: StoredStates = {}
    newest: View | None = None
    examined = set[int]()
    violations: dict[int, Counterexample] = {}
    has_changed = False
    for line in record.lines:
        if line.number in committed:
            newest = committed[line.number]
            has_changed = True
        if isinstance(line, Program) and line.view is not None:
            disks[line.name] = line
            has_changed = True
        if not has_changed or newest is None:
            continue
        if line.at <= newest.at + record.lab.late_s or newest.view in violations:
            continue
        has_changed = False
        examined.add(newest.view)
        behind = {name: seen for name, seen in disks.items() if 0 < (seen.view or 0) < newest.view}
        total = sum(newest.votes.values()) + newest.witness_votes
        if 2 * sum(newest.votes.get(name, 0) for name in behind) > total:
            names = ", ".join(sorted(behind))
            text = f"{names} could form a quorum with views older than {newest.view}"
            violations[newest.view] = counterexample(text, newest, *behind.values())
    if examined:
        yield evidence_on("the cluster", len(examined), "views", violations.values())


def _in_each_cluster(
    record: Record, rule: Callable[[Record], Iterator[Evidence]]
) -> Iterator[Evidence]:
    """A cluster that is formed in the place of a removed one counts its views from 1 again."""
    formed_s = [event.at for event in record.events(EventId.CLUSTER_FORMED)]
    spans = list(itertools.pairwise([-math.inf, *formed_s, math.inf]))
    reasons = []
    for from_s, until_s in spans:
        lines = (each for each in record.lines if from_s <= each.at < until_s)
        try:
            yield from rule(Record((record.lab, *lines)))
        except NotCheckable as reason:
            reasons.append(reason)
    if len(reasons) == len(spans):
        raise reasons[-1]


def _committed_views(record: Record) -> list[View]:
    """Return each view's first committed line.

    Raises NotCheckable without views or stored node state.
    """
    views: dict[int, View] = {}
    for view in record.lines_of(View):
        if view.holds and view.votes:
            views.setdefault(view.view, view)
    if not views:
        raise NotCheckable("the record has no committed view with its votes")
    if all(program.view is None for program in record.lines_of(Program)):
        raise NotCheckable("the record lacks the stored state of nodes")
    return list(views.values())


def _stored_states(record: Record, until_s: float) -> StoredStates:
    """Return the newest stored state of each node and witness at that time."""
    states: StoredStates = {}
    seen: list[Line] = [*record.lines_of(Program), *record.lines_of(Witness)]
    for line in seen:
        if line.at > until_s:
            continue
        if isinstance(line, Program | Witness) and line.view is not None:
            states[line.name] = line
    return states


def _count_votes(config: View, disks: StoredStates, number: int) -> tuple[int, int]:
    """Return the votes of those that have stored view `number` or a later one, and the total."""
    knows = {name for name, seen in disks.items() if (seen.view or 0) >= number}
    have = sum(votes for node, votes in config.votes.items() if node in knows)
    # A witness that could not be observed is assumed to have voted for the view.
    witness = 0 if config.witness in disks.keys() - knows else config.witness_votes
    return have + witness, sum(config.votes.values()) + config.witness_votes
