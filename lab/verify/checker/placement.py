"""I43 and I45: the constraints that a user has set hold wherever the cluster has put a VM."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace

from lab.verify.checker import constraints
from lab.verify.checker.constraints import Bar, Question, obstacle
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.failure_policy import forbidden_failovers
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.model.known import known_of
from lab.verify.checker.model.node_states import PAUSED, node_states_of
from lab.verify.checker.move_causes import STARTS, causes_of_moves, judged_moves
from lab.verify.checker.moves import Kind, Move, whereabouts_of
from lab.verify.checker.outside import describe_origin
from lab.verify.checker.quiet import is_calm
from lab.verify.checker.record import Event, Line, Record, Request
from lab.verify.checker.start_order import unready_provider
from protocol.event_ids import EventId

CERTAIN = (
    constraints.is_a_possible_owner,
    constraints.keeps_hard_affinity,
    constraints.has_memory,
    constraints.can_migrate,
)
"""The constraints that can be shown to be broken, beside a node's state."""


def check_paused_nodes(record: Record) -> Iterator[Evidence]:
    """I43: a node that is paused, stopped or quarantined takes no VM, but restarts its own."""
    violations: defaultdict[Line, list[Counterexample]] = defaultdict(list)
    for move in judged_moves(record):
        if move.source in (move.target, None) and not _is_started_on_request(record, move):
            continue
        if move.kind is Kind.AT_REST and any(
            each.is_forced for each in causes_of_moves(record)[move]
        ):
            continue
        bar = next(constraints.is_in_service(_question(record, move)), None)
        if bar is not None and bar.since is not None:
            violations[bar.since].append(_violation(record, move, bar))
    for node, periods in node_states_of(record).periods.items():
        for period in periods:
            if period.certainly[0] < period.certainly[1]:
                subject = f"the pause of {node}" if period.state == PAUSED else node
                yield evidence_on(subject, 1, "pauses", violations[period.line])


def _is_started_on_request(record: Record, move: Move) -> bool:
    causes = causes_of_moves(record)[move]
    operations = {cause.request.operation if cause.request else "" for cause in causes}
    return move.kind is Kind.START and bool(causes) and operations <= {*STARTS, "createVm"}


def check_constraints(record: Record) -> Iterator[Evidence]:
    """I45."""
    if not known_of(record).readings:
        raise NotCheckable("the record has no readings of the cluster's objects")
    examined = Counter[str]()
    violations: defaultdict[str, list[Counterexample]] = defaultdict(list)
    for move in judged_moves(record):
        examined[move.vm] += 1
        examples = [
            *_broken_limits(record, move),
            *_better_node(record, move),
            *_early(record, move),
        ]
        violations[move.vm] += examples[:1]
    for event in record.events(EventId.GROUP_PREEMPTED):
        examined[str(event.vm)] += 1
        violations[str(event.vm)] += _unjust_preemption(record, event)
    for example in forbidden_failovers(record):
        violations[str(example.vm)].append(example)
    for vm, count in examined.items():
        yield evidence_on(f"the placement of {vm}", count, "placements", violations[vm])


def _question(record: Record, move: Move) -> Question:
    """A start is decided at once, whereas a migration keeps the target that it was given."""
    is_prompt = move.kind not in (Kind.LIVE, Kind.AT_REST, Kind.UNLOGGED)
    return Question(
        record=record,
        vm=move.vm,
        node=move.target,
        during=(move.during[1], move.during[1]) if is_prompt else move.during,
        position=move.position,
        is_live=move.kind is Kind.LIVE,
        will_run=move.kind not in (Kind.AT_REST, Kind.UNLOGGED),
    )


def _violation(record: Record, move: Move, bar: Bar, remark: str = "") -> Counterexample:
    assert bar.since is not None, bar
    text = f"{move}, which {bar.text}{remark}: {describe_origin(record, bar.since)}"
    return replace(counterexample(text, bar.since, move.line, at_s=move.during[1]), vm=move.vm)


def _broken_limits(record: Record, move: Move) -> Iterator[Counterexample]:
    if move.kind is Kind.RESTART and move.source == move.target:
        return  # it keeps what it had
    if move.kind is Kind.AT_REST and any(each.is_forced for each in causes_of_moves(record)[move]):
        return
    question = _question(record, move)
    for constraint in CERTAIN:
        yield from (_violation(record, move, bar) for bar in constraint(question) if bar.since)


def _better_node(record: Record, move: Move) -> Iterator[Counterexample]:
    """A soft constraint is broken only if another node clearly satisfied everything."""
    causes = causes_of_moves(record)[move]
    is_chosen = bool(causes) and all(cause.picks_the_best for cause in causes)
    if not is_chosen or move.kind in (Kind.AT_REST, Kind.UNLOGGED) or move.source == move.target:
        return
    known = known_of(record)
    question = replace(_question(record, move), during=move.during)
    preferred = known.setting("vm", move.vm, "group.preferredowners", move.during)
    breach = next((bar for bar in constraints.keeps_soft_affinity(question) if bar.since), None)
    if breach is not None:
        rivals = known.objects("node", move.during)
    elif preferred is not None and isinstance(preferred.value, tuple) and preferred.value:
        order = [*preferred.value, move.target]
        rivals = order[: order.index(move.target)]
        breach = Bar(
            f"is not the first of its preferred owners ({', '.join(preferred.value)})",
            preferred.since,
        )
    else:
        return
    if not is_calm(record, move):
        return
    for node in rivals:
        rival = replace(question, node=node)
        if node in (move.source, move.target) or obstacle(rival):
            continue
        if not any(constraints.keeps_soft_affinity(rival)) and not _has_followers(rival, breach):
            yield _violation(record, move, breach, f", although {node} could take it")


def _has_followers(question: Question, breach: Bar) -> bool:
    """Among nodes that break no rule, one with room for the VM's companions comes first."""
    rules = [rule for rule in constraints.affinities(question) if rule.keeps_together]
    return any(len(rule.peers) > 1 or rule.since is not breach.since for rule in rules)


def _early(record: Record, move: Move) -> Iterator[Counterexample]:
    """The start order does not hold for a move, a restart or a new VM."""
    causes = causes_of_moves(record)[move]
    if causes and all(cause.awaits_providers for cause in causes):
        bar = unready_provider(_question(record, move))
        if bar is not None and bar.since is not None:
            text = f"{move}, although it {bar.text}: {describe_origin(record, bar.since)}"
            yield replace(counterexample(text, bar.since, move.line, at_s=move.line.at), vm=move.vm)


def _unjust_preemption(record: Record, event: Event) -> Iterator[Counterexample]:
    """A VM gives way only to one of a higher priority that does not run."""
    known = known_of(record)
    vm = str(event.vm)
    during = (event.at, event.at)
    own = known.setting("vm", vm, "group.priority", during)
    if own is None or not isinstance(own.value, int) or known.read_after(event.at) is None:
        return
    safe = known.number("cluster", "", "minimumneverpreemptpriority", during)
    least = max(own.value + 1, known.number("cluster", "", "minimumpreemptorpriority", during) or 0)
    whereabouts = whereabouts_of(record)
    position = whereabouts.position_of(event)
    priorities = [
        known.number("vm", other, "group.priority", during)
        for other in known.objects("vm", during)
        if other != vm and whereabouts.runs_on(other, position) is None
    ]
    if safe is not None and own.value >= safe:
        reason = f"MinimumNeverPreemptPriority is {safe}"
    elif all(each is not None and each < least for each in priorities):
        reason = "no VM that may pre-empt it waits for memory"
    else:
        return
    text = f"{vm} was pre-empted with the priority {own.value}, although {reason}"
    if isinstance(own.since, Request):
        text += f": {describe_origin(record, own.since)}"
    yield replace(counterexample(text, own.since, event, at_s=event.at), vm=vm)
