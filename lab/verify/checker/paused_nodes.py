"""I43: a node that a user has paused takes no VM from another node."""

import itertools
import math
from collections.abc import Iterator

from lab.verify.checker.causes import Interval
from lab.verify.checker.copies import copies_that_ran, first_step_s
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, counterexample
from lab.verify.checker.record import Attempt, Program, Record, Request
from lab.verify.checker.requests import DROPS_CLUSTER, DROPS_NODE, accepted_requests, may_name_node
from protocol.event_ids import EventId

ENDS_PAUSE = ("resumeNode", *DROPS_NODE)


def check_paused_nodes(record: Record) -> Iterator[Evidence]:
    nodes = {line.name.casefold(): line.name for line in record.lines_of(Program)}
    for pause in accepted_requests(record):
        node = nodes.get(pause.subject.casefold())
        if pause.operation != "pauseNode" or not pause.is_done or node is None:
            continue
        during = (pause.ended_s or math.inf, _end_s(record, pause, node))
        if record.lab.at <= pause.began_s and during[0] < during[1]:
            violations = [
                *_find_migrations(record, pause, node, during),
                *_find_starts(record, pause, node, during),
            ]
            yield evidence_on(f"the pause of {node}", 1, "pauses", violations)


def _end_s(record: Record, pause: Request, node: str) -> float:
    """A shutdown and a quarantine pause a node too, and resume it when they are over."""
    ends_s = [math.inf]
    for request in accepted_requests(record):
        is_later = (request.ended_s or math.inf) > pause.began_s
        may_resume = request.operation == "shutDownNode" or (
            is_later and request.operation in ENDS_PAUSE
        )
        if (may_resume and may_name_node(record, request, [node])) or (
            is_later and request.operation in DROPS_CLUSTER
        ):
            ends_s.append(request.began_s)
    for event in record.events(EventId.QUARANTINE_ENDED, EventId.DATABASE_RESTORED):
        if event.at > pause.began_s and (
            event.node == node or event.id == EventId.DATABASE_RESTORED
        ):
            ends_s.append(event.at)
    return min(ends_s)


def _find_migrations(
    record: Record, pause: Request, node: str, during: Interval
) -> Iterator[Counterexample]:
    """A migration that was under way or queued when the node was paused may still arrive."""
    queued_s = {event.attempt: event.at for event in record.events(EventId.MIGRATION_QUEUED)}
    for line in {line.attempt: line for line in record.lines_of(Attempt)}.values():
        asked_s = queued_s.get(line.attempt, line.began_s)
        is_during = during[0] < asked_s and line.began_s < during[1]
        if line.target == node and line.decision == "committed" and is_during:
            text = f"{line.vm} has migrated to {node}, which is paused"
            yield counterexample(text, pause, line, at_s=line.began_s)


def _find_starts(
    record: Record, pause: Request, node: str, during: Interval
) -> Iterator[Counterexample]:
    """Find the moves and failovers of guests that still ran elsewhere after the pause."""
    for vm in record.copies:
        starts = [
            event
            for event in record.events(EventId.GROUP_COMING_ONLINE)
            if event.vm == vm and event.node == node and during[0] < event.at < during[1]
        ]
        for old, new in itertools.pairwise(copies_that_ran(record, vm)):
            ran_s = old[-1].spans[-1].ended_s if old[-1].spans else 0.0
            has_arrived = old[0].node != node == new[0].node and any(
                ran_s < event.at < first_step_s(new) for event in starts
            )
            if has_arrived and ran_s > during[0] + record.lab.late_s:
                text = f"{vm} has left {old[0].node} for {node}, which is paused"
                yield counterexample(text, pause, new[0], at_s=first_step_s(new))
