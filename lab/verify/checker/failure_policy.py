"""A VM that fails on a healthy node leaves it only as often as its settings allow."""

import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from lab.verify.checker.finding import Counterexample, counterexample
from lab.verify.checker.identity import CREATION_EVENTS
from lab.verify.checker.model.known import SKEW_S, known_of
from lab.verify.checker.move_causes import judged_moves
from lab.verify.checker.moves import Kind, Move, whereabouts_of
from lab.verify.checker.outside import describe_origin
from lab.verify.checker.record import Record
from lab.verify.checker.requests import accepted_requests
from lab.verify.checker.waits import DEFAULT, FAILS_OVER
from protocol.event_ids import EventId

HOUR_S = 3600


def forbidden_failovers(record: Record) -> Iterator[Counterexample]:
    """Any request may reset the count, so only the failovers since the last one are counted."""
    requests = accepted_requests(record)
    created_s = {event.vm: event.at for event in record.events(*CREATION_EVENTS)}
    earlier: defaultdict[str, list[Move]] = defaultdict(list)
    arrived = 0
    quiet_since_s = -math.inf
    for move in judged_moves(record):
        while arrived < len(requests) and requests[arrived].began_s <= move.during[1] + SKEW_S:
            quiet_since_s = max(quiet_since_s, requests[arrived].ended_s or math.inf)
            arrived += 1
        if move.kind is not Kind.RESTART:
            earlier[move.vm].clear()
        elif _is_failover(record, move):
            counted = [each for each in (*earlier[move.vm], move) if each.during[0] > quiet_since_s]
            earlier[move.vm] = counted
            if counted:
                yield from _judge(record, counted, created_s.get(move.vm, -math.inf))


def _is_failover(record: Record, move: Move) -> bool:
    events = whereabouts_of(record).events(move.vm, move.during)
    is_logged = any(event.id == EventId.GROUP_FAILING_OVER for event in events)
    return is_logged and move.source not in (None, move.target)


def _judge(record: Record, failovers: list[Move], created_s: float) -> Iterator[Counterexample]:
    """A period begins with its first failover, so one of an older VM may end at any time."""
    known = known_of(record)
    move = failovers[-1]
    vm = move.vm
    during = (failovers[0].during[0], move.during[1])
    action = known.setting("vm", vm, "machine.restartaction", during)
    other_action = known.number("vm", vm, "configuration.restartaction", during)
    threshold = known.setting("vm", vm, "group.failoverthreshold", during)
    period_h = known.number("vm", vm, "group.failoverperiod", during) or 0
    if action is not None and action.value != FAILS_OVER and other_action not in (None, FAILS_OVER):
        limit = action
        reason = f"its RestartAction is {action.value}"
    elif threshold is not None and during[1] - created_s < period_h * HOUR_S:
        limit = threshold
        most = len(known.objects("node", during)) - 1 if limit.value == DEFAULT else limit.value
        if not isinstance(most, int) or len(failovers) <= most:
            return
        reason = f"that is failover {len(failovers)}, and its FailoverThreshold allows {most}"
    else:
        return
    text = f"{move}, although {reason}: {describe_origin(record, limit.since)}"
    yield replace(counterexample(text, limit.since, move.line, at_s=move.during[1]), vm=vm)
