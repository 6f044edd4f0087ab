"""I46: a VM changes its node only for a cause, and each object is where a request has put it."""

import math
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace

from lab.verify.checker.causes import Interval
from lab.verify.checker.constraints import Question, obstacle
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.model.known import known_of
from lab.verify.checker.model.node_states import PAUSED, STOPPED, node_states_of
from lab.verify.checker.move_causes import causes_of_moves, judged_moves, may_fail_back
from lab.verify.checker.moves import Kind, Move, whereabouts_of
from lab.verify.checker.outside import describe_origin, overload_during
from lab.verify.checker.quiet import disturbance, is_calm
from lab.verify.checker.record import (
    Line,
    Networks,
    Owner,
    Record,
    Request,
    Status,
    once_per_record,
)
from lab.verify.checker.requests import accepted_requests
from lab.verify.checker.waits import BOUNDS_S
from protocol.event_ids import EventId

Result = tuple[str, Counterexample | None]
"""A subject that was examined, and what is wrong with it."""

ABOUT_VMS_ONLY = ("Vm", "Group", "Checkpoint", "Checkpoints", "Adapter", "Vhd", "estimateDrain")
"""The endings of the operations that cannot move a volume."""


def check_whereabouts(record: Record) -> Iterator[Evidence]:
    if not known_of(record).readings:
        raise NotCheckable("the record has no readings of the cluster's objects")
    examined = Counter[str]()
    violations: defaultdict[str, list[Counterexample]] = defaultdict(list)
    for rule in (
        _moves,
        _accepted_moves,
        _completed_drains,
        _failed_drains,
        _moved_volumes,
        _stopped_nodes,
    ):
        for subject, violation in rule(record):
            examined[subject] += 1
            violations[subject] += [violation] if violation else []
    for subject, count in examined.items():
        yield evidence_on(subject, count, "moves", violations[subject])


def _moves(record: Record) -> Iterator[Result]:
    for move in judged_moves(record):
        if move.kind in (Kind.LIVE, Kind.COLD, Kind.AT_REST):
            yield move.vm, _wrong_move(record, move)


def _wrong_move(record: Record, move: Move) -> Counterexample | None:
    causes = causes_of_moves(record)[move]
    if any(cause.target in (None, move.target) for cause in causes):
        return None
    lines: list[Line] = [move.line]
    text = f"{move}, although no request, fault or setting calls for that"
    for cause in causes:
        assert cause.request is not None, cause
        assert cause.target is not None, cause
        # A VM that has stopped for a move goes elsewhere if its target can no longer take it.
        named = Question(record, move.vm, cause.target, move.during, move.position)
        if move.kind is Kind.COLD and (obstacle(named) or not is_calm(record, move)):
            return None
        text = f"{move}, but should be on {cause.target}: {describe_origin(record, cause.request)}"
        lines = [move.line, cause.request]
    return replace(counterexample(text, *lines, at_s=move.during[1]), vm=move.vm)


@once_per_record
def _busy_until_s(record: Record) -> tuple[list[float], list[float]]:
    """Return when each request arrived, and when it and all before it had been answered."""
    requests = accepted_requests(record)
    ends_s = [-math.inf]
    for request in requests:
        ends_s.append(max(ends_s[-1], request.ended_s or math.inf))
    return [request.began_s for request in requests], ends_s


def _next_request_s(record: Record, after_s: float) -> float:
    """Return when the next request arrived, or that time if one was in progress."""
    began_s, ends_s = _busy_until_s(record)
    index = bisect_right(began_s, after_s)
    if ends_s[index] > after_s:
        return after_s
    return began_s[index] if index < len(began_s) else math.inf


def _done(record: Record, *operations: str) -> Iterator[tuple[Request, str, float]]:
    """Yield the accepted requests that name a target, with that node and the time of the reply."""
    nodes = node_states_of(record).nodes
    for request in accepted_requests(record):
        body = request.body or {}
        target = nodes.get(str(body.get("to")).casefold())
        is_accepted = request.is_done and request.began_s > record.lab.at
        is_own = request.cluster is None
        if request.operation in operations and is_accepted and is_own and target is not None:
            yield request, target, request.ended_s or math.inf


def _accepted_moves(record: Record) -> Iterator[Result]:
    """The next reading shows a VM on the node to which it was sent, or on its way."""
    known = known_of(record)
    for request, target, ended_s in _done(record, "moveGroup", "moveStoppedVm"):
        reading = known.read_after(ended_s)
        vm = request.vm
        if reading is None or vm is None or _next_request_s(record, ended_s) < reading.at:
            continue
        during = (request.began_s, reading.at)
        lines = known.shown("vm", vm, (reading.at, reading.at))[:1]
        if not lines or lines[0].is_busy or not known.is_named(vm, during[0]):
            continue
        node = str(lines[0].facts.get("node"))
        ids = {event.id for event in whereabouts_of(record).events(vm, during)}
        may_have_left = any(node_states_of(record).during(target, during)) or (
            node != target and may_fail_back(record, vm, target, node, during)
        )
        if ids - {EventId.GROUP_MOVING} or may_have_left or disturbance(record, during):
            continue
        text = f"{vm} is on {node}, but should be on {target}: {describe_origin(record, request)}"
        example = counterexample(text, request, lines[0], reading, at_s=reading.at)
        yield vm, None if node == target else replace(example, vm=vm)


def _completed_drains(record: Record) -> Iterator[Result]:
    """A node whose drain has completed owns no clustered VM."""
    known = known_of(record)
    for event in record.events(EventId.DRAIN_COMPLETED):
        reading = known.read_after(event.at + record.lab.late_s / 20)
        node = str(event.node)
        if reading is None or not reading.continues:
            continue
        during = (event.at, reading.at)
        periods = node_states_of(record).during(node, during)
        pause = next((each for each in periods if each.state == PAUSED), None)
        if pause is None or not pause.covers((reading.began_s, reading.at)):
            continue
        if _next_request_s(record, event.at + record.lab.late_s / 20) < reading.at:
            continue
        violation = None
        for vm in known.objects("vm", (reading.at, reading.at)):
            for line in known.shown("vm", vm, (reading.at, reading.at))[:1]:
                is_settled = known.value("vm", vm, "clustered", during) and not line.is_busy
                if line.owner == node and line.at <= reading.at and is_settled:
                    origin = describe_origin(record, pause.line)
                    text = f"{vm} is still on {node}, whose drain has completed: {origin}"
                    violation = counterexample(text, pause.line, event, line, at_s=reading.at)
        yield node, violation


def _failed_drains(record: Record) -> Iterator[Result]:
    """A drain leaves a running VM behind without a word only if no node could clearly take it."""
    known = known_of(record)
    whereabouts = whereabouts_of(record)
    for event in record.events(EventId.GROUP_NOT_DRAINED):
        vm = str(event.vm)
        position = whereabouts.position_of(event) if event.vm else 0
        node = str(whereabouts.runs_on(vm, position))
        pause = next(node_states_of(record).during(node, (event.at, event.at)), None)
        if pause is None or pause.state != PAUSED or not isinstance(pause.line, Request):
            continue
        during = (pause.line.began_s, event.at)
        has_tried = any(each.id != event.id for each in whereabouts.events(vm, during))
        is_busy = any(line.is_busy for line in known.shown("vm", vm, (event.at, event.at)))
        networks = record.lines_of(Networks)
        may_migrate = known.value("node", node, "migration_enabled", during) and all(
            line.names for line in networks
        )
        move = Move(vm, Kind.LIVE, node, node, during, event, position)
        if has_tried or is_busy or not may_migrate or disturbance(record, during):
            continue
        named = (pause.line.body or {}).get("to")
        for other in known.objects("node", during):
            question = Question(record, vm, other, during, position, is_live=True)
            if other == node or named not in (None, other) or obstacle(question):
                continue
            if is_calm(record, move):
                origin = describe_origin(record, pause.line)
                text = f"{vm} was not drained from {node}, although {other} could take it: {origin}"
                yield vm, replace(counterexample(text, pause.line, event), vm=vm)
            break


def _moved_volumes(record: Record) -> Iterator[Result]:
    """A volume that was moved by hand stays there until a node or a disk changes."""
    changes_s = [
        request.began_s
        for request in accepted_requests(record)
        if not request.operation.endswith(ABOUT_VMS_ONLY)
    ]
    changes_s += [each.at for each in record.events(EventId.NODE_JOINED, EventId.NODE_REMOVED)]
    changes_s.sort()
    owners: defaultdict[str, list[Owner]] = defaultdict(list)
    for line in record.lines_of(Owner):
        if line.kind == "volume":
            owners[line.name.casefold()].append(line)
    for request, target, ended_s in _done(record, "moveVolume"):
        index = bisect_right(changes_s, request.began_s)
        until_s = min([record.lines[-1].at, *changes_s[index : index + 1]])
        during = (ended_s, until_s)
        lines = owners[request.subject.casefold()]
        first = bisect_right(lines, request.began_s, key=lambda line: line.at)
        last = bisect_right(lines, until_s, key=lambda line: line.at)
        if not last or disturbance(record, during) or overload_during(record, during):
            continue
        has_arrived = any(line.node == target for line in lines[first:last])
        if not (has_arrived or _is_overdue(during)) or _may_give_up(record, target, during):
            continue
        owner = lines[last - 1]
        text = (
            f"{owner.name} is on {owner.node}, but should be on {target}: "
            f"{describe_origin(record, request)}"
        )
        yield owner.name, None if owner.node == target else counterexample(text, request, owner)


def _is_overdue(during: Interval) -> bool:
    return during[1] - during[0] > BOUNDS_S["volume"]


def _may_give_up(record: Record, node: str, during: Interval) -> bool:
    return any(node_states_of(record).during(node, during))


def _stopped_nodes(record: Record) -> Iterator[Result]:
    """A node whose cluster service was stopped does not join again by itself."""
    statuses = record.lines_of(Status)
    for node, periods in node_states_of(record).periods.items():
        for period in periods:
            from_s, until_s = period.certainly
            if period.state != STOPPED or from_s >= until_s:
                continue
            first = bisect_right(statuses, from_s + record.lab.late_s, key=lambda line: line.at) - 1
            last = bisect_right(statuses, until_s, key=lambda line: line.at)
            has_left = False
            violation = None
            for line in statuses[max(first, 0) : last]:
                state = line.nodes.get(node) if line.has_quorum else None
                has_left = has_left or state == "Down"
                if has_left and state == "Up" and not disturbance(record, (from_s, line.at)):
                    origin = describe_origin(record, period.line)
                    text = f"{node} is Up, but should be stopped: {origin}"
                    violation = violation or counterexample(text, period.line, line)
            yield node, violation
