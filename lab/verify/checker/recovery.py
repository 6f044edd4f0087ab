"""Liveness rules: L1, L2, L3, L5 and L6.

They apply only while no other fault is active, so that nothing else can explain a delay.
"""

import itertools
import math
from collections.abc import Iterator
from dataclasses import dataclass

from lab.verify.checker.causes import Interval
from lab.verify.checker.copies import find_runs
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import Counterexample, NotCheckable, counterexample
from lab.verify.checker.migrations import ROUNDING_S
from lab.verify.checker.outages import (
    LEADER_CHANGE_S,
    VM_START_S,
    Outage,
    failover_bound_s,
    find_outages,
    is_fault_free,
)
from lab.verify.checker.record import Attempt, Event, Leader, Line, Owner, Record, Settings, View
from lab.verify.checker.waits import last_wait
from protocol.event_ids import EventId

LEAVE_EVENTS = (EventId.NODE_EVICTED, EventId.NODE_STOPPED, EventId.NODE_LEFT)
"""The ids of events for a node that leaves at an operator's request."""

NO_RESTART_EVENTS = (EventId.GROUP_GOING_OFFLINE, EventId.GROUP_OFFLINE, EventId.GROUP_DELETED)
"""The ids of events for a group that should not be online."""

SAMPLING_SLACK_S = 0.5
"""A guest that ran within this time before its node was seen dead counts as lost with it."""

DEQUEUED_EVENTS = (
    EventId.MIGRATION_STARTED,
    EventId.MIGRATION_FAILED,
    EventId.MIGRATION_CANCELLED,
    # In the records of earlier versions, these two are a start and a refusal.
    EventId.MIGRATION_COMPLETED_WITH_LONG_BLACKOUT,
    EventId.MIGRATION_FAILED_SUMMARY,
)


@dataclass(frozen=True, slots=True)
class NodeLoss:
    """The death of a member while no other fault was active.

    `deadline_s` is when recovery is due.
    """

    outage: Outage
    deadline_s: float


def check_dead_nodes_removed(record: Record) -> Iterator[Evidence]:
    """L1: a view without a dead node is committed within the failover bound."""
    for loss in _find_losses(record, 0.0):
        name, since = loss.outage.name, loss.outage.line
        views = [v for v in record.lines_of(View) if v.holds and since.at < v.at <= loss.deadline_s]
        violations = []
        if all(name in view.members for view in views):
            text = f"{name} is still a member {loss.deadline_s - since.at:.1f} s after it died"
            violations.append(counterexample(text, since, record.view_at(loss.deadline_s) or since))
        yield evidence_on(name, 1, "failures", violations)


def check_failover(record: Record) -> Iterator[Evidence]:
    """L2: the VMs of a dead node start elsewhere in time, once their reason to wait has ended.

    The time that a guest takes to fill its memory does not count.
    """
    volumes_s = (
        LEADER_CHANGE_S if any(line.kind == "volume" for line in record.lines_of(Owner)) else 0.0
    )
    for loss in _find_losses(record, VM_START_S + volumes_s):
        node, since = loss.outage.name, loss.outage.line
        for vm, copies in record.copies.items():
            before = [run for run in find_runs(copies) if run.began_s < since.at]
            was_there = before and before[-1].first.node == node
            if not was_there or before[-1].ended_s < since.at - SAMPLING_SLACK_S:
                continue
            deadline_s = _start_deadline_s(record, vm, loss)
            if deadline_s is None:
                continue
            violations = []
            if not any(since.at < copy[0].since_s <= deadline_s for copy in copies):
                waited_s = deadline_s - since.at
                text = f"{vm} was lost with {node} and has not restarted {waited_s:.1f} s later"
                violations.append(counterexample(text, before[-1].last, since))
            yield evidence_on(vm, 1, "failovers", violations)


def _start_deadline_s(record: Record, vm: str, loss: NodeLoss) -> float | None:
    """Return when a lost VM is due, or None if that is not within a time without other faults."""
    if not all(line.starts_itself for line in record.lines_about(vm, Settings)):
        return None
    lost_s = loss.outage.line.at
    deadline_s = loss.deadline_s
    while wait := last_wait(record, vm, lost_s - VM_START_S, deadline_s):
        extended_s = wait.until_s + VM_START_S + record.lab.late_s
        if extended_s <= deadline_s:
            break
        deadline_s = extended_s
    if any(
        each.vm == vm and lost_s - VM_START_S <= each.at <= deadline_s
        for each in record.events(*NO_RESTART_EVENTS)
    ):
        return None
    is_quiet = is_fault_free(find_outages(record), lost_s, deadline_s, loss.outage.name)
    return (
        deadline_s
        if is_quiet and deadline_s <= min(loss.outage.until_s, record.lines[-1].at)
        else None
    )


def check_live_nodes_stay(record: Record) -> Iterator[Evidence]:
    """L3: no view removes a node that runs and is reachable."""
    outages = find_outages(record)
    views = [view for view in record.lines_of(View) if view.holds]
    if not views:
        raise NotCheckable("the record has no committed view")
    end_s = record.lines[-1].at
    stable_s = end_s - _failover_bound_s(record, views[-1])
    if views[-1].at < stable_s and is_fault_free(outages, stable_s, end_s):
        yield evidence_on("the last view", 1, "views")  # it has outlasted a failure detection
    removals: list[tuple[str, Line]] = [
        (name, after)
        for before, after in itertools.pairwise(views)
        for name in sorted({*before.members} - {*after.members})
    ]
    # A node that rejoins at once is in every view that the recorder sees.
    removals += [(event.node, event) for event in record.events(EventId.NODE_REMOVED) if event.node]
    violations: dict[str, Counterexample] = {}
    for name, line in removals:
        from_s = line.at - 2 * _failover_bound_s(record, record.view_at(line.at) or views[0])
        if record.lines[0].at > from_s or not is_fault_free(outages, from_s, line.at):
            continue
        if not any(
            each.node == name and from_s <= each.at for each in record.events(*LEAVE_EVENTS)
        ):
            text = f"{name} was removed although it was running and reachable"
            violations.setdefault(name, counterexample(text, line))
        else:
            yield evidence_on(name, 1, "removals")
    for name, example in violations.items():
        yield evidence_on(name, 1, "removals", [example])


def check_queue_progress(record: Record) -> Iterator[Evidence]:
    """L5: a queued migration starts when no other is running and no fault is active."""
    outages, end = find_outages(record), record.lines[-1]
    waiting = {event.attempt: event for event in record.events(EventId.MIGRATION_QUEUED)}
    if not waiting:
        raise NotCheckable("no migration was queued")
    began = {event.attempt for event in record.lines_of(Event) if event.id in DEQUEUED_EVENTS}
    newest = {line.attempt: line for line in record.lines_of(Attempt)}.values()
    began |= {line.attempt for line in newest}
    busy_s = max((line.ended_s or end.at for line in newest), default=0.0)
    elected_s = max((line.at for line in record.lines_of(Leader)), default=-math.inf)
    led_s = elected_s + LEADER_CHANGE_S + ROUNDING_S
    for attempt, event in waiting.items():
        since_s = max(event.at, busy_s, led_s)
        is_due = end.at > since_s + LEADER_CHANGE_S + record.lab.late_s
        name = f"migration {attempt} of {event.vm}"
        if attempt in began:
            yield evidence_on(name, 1, "migrations")
        elif is_due and is_fault_free(outages, since_s, end.at):
            text = f"{name} is still queued although no other is running"
            yield evidence_on(name, 1, "migrations", [counterexample(text, event, end)])
        else:
            yield evidence_on(name, 0, "migrations", missing="the record ends before it is due")


def check_no_stray_copies(record: Record) -> Iterator[Evidence]:
    """L6: after a long enough time without faults, a VM is on its owner's node or nowhere."""
    end = record.lines[-1]
    views = record.lines_of(View)
    quiet_s = (
        2 * (_failover_bound_s(record, views[-1]) if views else LEADER_CHANGE_S) + LEADER_CHANGE_S
    )
    if record.lines[0].at > end.at - quiet_s or not is_fault_free(
        find_outages(record), end.at - quiet_s, end.at
    ):
        raise NotCheckable(f"the record does not end with {quiet_s:.0f} s without faults")
    if views and not views[-1].holds:
        text = f"view {views[-1].view} is not committed at the end"
        yield evidence_on("the cluster", 1, "views", [counterexample(text, views[-1])])
    owners = {line.name: line for line in record.lines_of(Owner) if line.kind == "vm"}
    attempts = {line.attempt: line for line in record.lines_of(Attempt)}.values()
    moving = {line.vm for line in attempts if (line.ended_s or end.at) > end.at - LEADER_CHANGE_S}
    for vm, copies in record.copies.items():
        row = owners.get(vm)
        if row is None or vm in moving:
            reason = "its owner is not known" if row is None else "it migrates at the end"
            yield evidence_on(vm, 0, "copies", missing=reason)
            continue
        left = [copy[-1] for copy in copies if copy[-1].does != "gone"]
        violations = []
        if len(left) > 1 or any(line.node != row.node for line in left):
            text = f"{vm} is owned by {row.node} but has a stray copy"
            violations.append(counterexample(text, row, *left))
        yield evidence_on(vm, len(copies), "copies", violations)


def _find_losses(record: Record, start_s: float) -> list[NodeLoss]:
    """Return the deaths of members without which the others keep quorum.

    `start_s` extends the deadline.
    """
    outages, losses = find_outages(record), []
    for outage in outages:
        view = record.view_at(outage.line.at)
        if view is None or outage.name not in view.members or _is_frozen(outage):
            continue
        total = sum(view.votes.values()) + view.witness_votes
        left = total - view.votes.get(outage.name, 0)
        left -= sum(votes for name, votes in view.votes.items() if name not in view.members)
        died_s = outage.line.at
        deadline_s = died_s + _failover_bound_s(record, view, (died_s, died_s)) + start_s
        is_over = deadline_s > min(outage.until_s, record.lines[-1].at)
        before_s = outage.line.at - LEADER_CHANGE_S
        if (
            2 * left > total
            and not is_over
            and is_fault_free(outages, before_s, deadline_s, outage.name)
        ):
            losses.append(NodeLoss(outage, deadline_s))
    if not losses:
        raise NotCheckable("no member was dead for long enough while no other fault was active")
    return losses


def _is_frozen(outage: Outage) -> bool:
    return getattr(outage.line, "does", "") != "gone"


def _failover_bound_s(
    record: Record, view: View, during: Interval = (-math.inf, math.inf)
) -> float:
    return failover_bound_s(record, len(view.votes), view.witness_votes > 0, during)
