"""What may have brought a VM to a node: a request, a fault, or a setting that applies."""

import math
from collections import defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass

from lab.verify.checker.causes import AFTERMATH_S, Interval
from lab.verify.checker.constraints import Question, affinities
from lab.verify.checker.model.known import SKEW_S, known_of
from lab.verify.checker.model.node_states import PAUSED, node_states_of
from lab.verify.checker.model.wishes import wish_at
from lab.verify.checker.moves import Kind, Move, whereabouts_of
from lab.verify.checker.quiet import disturbance
from lab.verify.checker.record import Event, Record, Request, Status, once_per_record
from lab.verify.checker.requests import accepted_requests
from protocol.event_ids import EventId

MOVES = ("migrateVm", "moveGroup", "moveStoppedVm")
STARTS = ("startVm", "startGroup", "startResource")
MAY_MOVE = ("applyCheckpoint", "moveStorage", "failResource", "importVm", "createVm")
"""These leave the choice of a node open."""

CORE_GROUPS = ("cluster group", "available storage")
BALANCER_LIMITS = {1: 0.8, 2: 0.7, 3: 0.6}
"""The share of a node's memory above which it is overloaded, by AutoBalancerLevel."""


@dataclass(frozen=True, slots=True)
class Cause:
    request: Request | None = None
    target: str | None = None
    """The node that the request names."""

    picks_the_best: bool = False
    """The cluster chooses by preferred owners and soft affinity."""

    awaits_providers: bool = False
    is_forced: bool = False
    """A VM that is off may get an owner that cannot run it."""


UNKNOWN = Cause(is_forced=True)


@once_per_record
def judged_moves(record: Record) -> list[Move]:
    """A restored database makes later events hard to place."""
    restores_s = [event.at for event in record.events(EventId.DATABASE_RESTORED)]
    until_s = min(restores_s, default=math.inf)
    moves = (move for move in whereabouts_of(record).moves if move.during[1] < until_s)
    return sorted(moves, key=lambda move: move.during[1])


@once_per_record
def causes_of_moves(record: Record) -> dict[Move, list[Cause]]:
    """A request that names a VM is the cause of at most one move."""
    coming: defaultdict[str | None, deque[Request]] = defaultdict(deque)
    for request in accepted_requests(record):
        if request.operation in (*MOVES, *STARTS, *MAY_MOVE):
            coming[request.vm].append(request)
    unused: defaultdict[str, list[Request]] = defaultdict(list)
    causes = {}
    for move in judged_moves(record):
        waiting = coming[move.vm]
        while waiting and waiting[0].began_s <= move.during[1] + SKEW_S:
            unused[move.vm].append(waiting.popleft())
        requested = [_requested(record, each, move) for each in unused[move.vm]]
        requested_causes = [cause for cause in requested if cause is not None]
        causes[move] = [*requested_causes, *_other_causes(record, move)]
        if any(_may_be_for(request, move) for request in coming[None]):
            causes[move].append(UNKNOWN)
        unused[move.vm] = _without_used(unused[move.vm], requested_causes, move)
    return causes


def _may_be_for(request: Request, move: Move) -> bool:
    """A request whose VM is not known may name this one by an id that the record lacks."""
    is_recent = move.during[0] < (request.ended_s or math.inf) + AFTERMATH_S
    is_for_a_vm = request.subject.casefold() not in CORE_GROUPS
    return is_for_a_vm and is_recent and request.began_s <= move.during[1]


def _requested(record: Record, request: Request, move: Move) -> Cause | None:
    operation = request.operation
    if operation in MAY_MOVE:
        is_recent = move.during[0] < (request.ended_s or math.inf) + AFTERMATH_S
        may_apply = operation == "moveStorage" or move.kind not in (Kind.LIVE, Kind.COLD)
        return (
            Cause(request, is_forced=True)
            if may_apply and (is_recent or _is_job(request))
            else None
        )
    if operation in STARTS and move.kind is Kind.AT_REST:  # it was placed, and stopped again
        return Cause(request)
    if operation in STARTS:
        return Cause(request, awaits_providers=True) if move.kind is Kind.START else None
    if move.kind is Kind.LIVE and operation != "migrateVm":
        return None
    if move.kind is not Kind.LIVE and operation == "migrateVm":
        return None
    if request.body is None or not _has_bodies(record):
        return Cause(request)
    if "to" not in request.body:
        return Cause(request, picks_the_best=move.kind in (Kind.LIVE, Kind.COLD))
    return Cause(request, node_states_of(record).nodes.get(str(request.body["to"]).casefold()))


def _is_job(request: Request) -> bool:
    return request.operation in ("applyCheckpoint", "moveStorage", "importVm")


def _without_used(
    requests: list[Request], requested_causes: list[Cause], move: Move
) -> list[Request]:
    """One that has had no effect stays a possible cause, unless the VM has started anew since."""
    fitting = [
        cause.request
        for cause in requested_causes
        if cause.request is not None and cause.request.began_s <= move.during[0] + SKEW_S
        if cause.target in (None, move.target)
    ]
    if move.kind in (
        Kind.AT_REST,
        Kind.UNLOGGED,
    ):  # the next reading may show the move of a request in progress
        return [each for each in requests if (each.ended_s or math.inf) > move.during[0]]
    is_new_guest = move.kind is not Kind.LIVE
    return [
        each
        for each in requests
        if each not in fitting[-1:] or not each.is_done
        if not (is_new_guest and each.is_done and (each.ended_s or 0) < move.during[0] - SKEW_S)
        or each.operation == "migrateVm"
    ]


@once_per_record
def _has_bodies(record: Record) -> bool:
    """The records that have no facts lack the targets of moves too."""
    known = known_of(record)
    always = (-math.inf, math.inf)
    nodes = known.objects("node", always)
    return any(known.facts("node", node, "equipment", always) != {None} for node in nodes)


def _other_causes(record: Record, move: Move) -> Iterator[Cause]:
    known = known_of(record)
    from_s, at_s = move.during
    has_gap = any(gap[0] < at_s and from_s < gap[1] + 3 * AFTERMATH_S for gap in known.gaps)
    if has_gap or not _has_bodies(record) or not known.is_named(move.vm, from_s):
        yield UNKNOWN
    if move.kind is Kind.FAILOVER:
        yield Cause(picks_the_best=True, awaits_providers=True)
        return
    if move.kind in (Kind.START, Kind.RESTART, Kind.UNLOGGED):
        if move.kind is not Kind.START or not _was_off(record, move):
            yield Cause()
        return
    yield from _drains(record, move)
    if move.kind is Kind.AT_REST and (disturbance(record, move.during) or _was_lost(record, move)):
        yield UNKNOWN
    if move.kind is Kind.COLD:
        return
    is_automatic = (
        _returns_after_a_drain(record, move)
        or may_fail_back(record, move.vm, move.source, move.target, move.during)
        or _has_lost_its_network(record, move)
        or (
            move.kind is Kind.LIVE and (_follows_a_peer(record, move) or _is_balanced(record, move))
        )
    )
    if is_automatic:
        yield Cause()


def _was_lost(record: Record, move: Move) -> bool:
    return any(
        event.node == move.source and event.at <= move.during[1]
        for event in record.events(EventId.NODE_REMOVED)
    )


def _was_off(record: Record, move: Move) -> bool:
    """Whether only a request can have started it."""
    event = whereabouts_of(record).stay(move.vm, move.position).event
    wish = wish_at(record, move.vm, move.during[1])
    is_asked = wish is not None and (event is None or wish.asked_s > event.at - AFTERMATH_S)
    ids = (EventId.GROUP_OFFLINE, EventId.GROUP_WAITING, EventId.GROUP_CREATED)
    return is_asked and (event is None or event.id in ids)


def _drains(record: Record, move: Move) -> Iterator[Cause]:
    """A pause without a drain moves no VM."""
    states = node_states_of(record)
    during = (move.during[0] - SKEW_S, move.during[1] + SKEW_S)
    for period in states.during(str(move.source), during):
        request = period.line
        if not isinstance(request, Request) or period.state != PAUSED:
            yield Cause(is_forced=True)
        elif "drain" in request.options:
            named = str((request.body or {}).get("to", ""))
            target = None if move.kind is Kind.AT_REST else states.nodes.get(named.casefold())
            is_forced = "force" in request.options
            yield Cause(request, target, picks_the_best=not named, is_forced=is_forced)
    first = next((line.nodes for line in record.lines_of(Status) if line.nodes), {})
    if first.get(str(move.source)) != "Up":  # for a reason from before the record
        yield UNKNOWN


def _returns_after_a_drain(record: Record, move: Move) -> bool:
    may_by_policy = known_of(record).value("vm", move.vm, "group.autofailbacktype", move.during)
    states = node_states_of(record)
    for request in _resumes_with_failback(record):
        is_for_target = states.named_by(request) in (move.target, None)
        is_allowed = (request.body or {}).get("failback") != "Policy" or may_by_policy != 0
        if request.began_s <= move.during[1] and is_for_target and is_allowed:
            return True
    return False


@once_per_record
def _resumes_with_failback(record: Record) -> list[Request]:
    resumes = {
        (request.subject, (request.body or {}).get("failback")): request
        for request in reversed(accepted_requests(record))
        if request.operation == "resumeNode"
    }
    return [request for (_, mode), request in resumes.items() if mode not in (None, "NoFailback")]


def may_fail_back(
    record: Record, vm: str, source: str | None, target: str, during: Interval
) -> bool:
    """A VM returns only to a better preferred owner, and only to one that has joined again."""
    known = known_of(record)
    preferred = known.names("vm", vm, "group.preferredowners", during)
    if known.value("vm", vm, "group.autofailbacktype", during) == 0:
        return False
    if preferred is not None:
        order = [*preferred, source]
        if target not in order[: order.index(source)]:
            return False
    arrived_s = whereabouts_of(record).stay_at(vm, during[0]).started_s
    has_joined = any(
        event.node == target and event.at > arrived_s - AFTERMATH_S
        for event in record.events(EventId.NODE_JOINED, EventId.NODE_STARTED, EventId.NODE_ADDED)
    )
    return has_joined or arrived_s == -math.inf or bool(disturbance(record, (arrived_s, during[1])))


def _has_lost_its_network(record: Record, move: Move) -> bool:
    return any(
        event.id == EventId.PROTECTED_NETWORK_DOWN and event.node == move.source
        for event in _losses_of_networks(record)
        if event.vm == move.vm and event.at <= move.during[1]
    )


@once_per_record
def _losses_of_networks(record: Record) -> list[Event]:
    return record.events(EventId.PROTECTED_NETWORK_DOWN)


def _follows_a_peer(record: Record, move: Move) -> bool:
    question = Question(record, move.vm, move.target, move.during, move.position)
    return any(rule.keeps_together or rule.since is None for rule in affinities(question))


def _is_balanced(record: Record, move: Move) -> bool:
    """Node fairness takes VMs only from a node that is overloaded."""
    known = known_of(record)
    during = move.during
    source = str(move.source)
    if known.value("cluster", "", "autobalancermode", during) == 0:
        return False
    limit = BALANCER_LIMITS.get(known.number("cluster", "", "autobalancerlevel", during) or 3, 0.0)
    load_bytes = 0.0
    for vm in {move.vm, *known.objects("vm", during)}:
        if vm == move.vm or whereabouts_of(record).may_be_on(vm, source, during):
            is_fixed = known.value("vm", vm, "dynamic_memory", during) is False
            size = known.number("vm", vm, "memory_bytes", during) if is_fixed else None
            load_bytes += size or math.inf
    sizes = known.facts("node", source, "memory_bytes", during)
    return any(not isinstance(size, int) or load_bytes >= limit * size for size in sizes)
