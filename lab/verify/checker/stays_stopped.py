"""I42: a guest that was turned off, saved or paused makes no step until a request allows it."""

import math
from collections import defaultdict
from collections.abc import Iterator

from lab.verify.checker.copies import UNOBSERVED
from lab.verify.checker.disruptions import find_spans
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import NotCheckable, counterexample
from lab.verify.checker.model.known import SKEW_S
from lab.verify.checker.model.wishes import State, Wish, find_wishes
from lab.verify.checker.outages import find_outages, is_fault_free
from lab.verify.checker.outside import latest_faults, overload_during
from lab.verify.checker.record import Event, Guest, Outside, Program, Record, Settings, Span
from protocol.event_ids import EventId

DELIVERY_S = 10.0
"""Without a fault, a node has carried out a stop or a pause well within this time."""

STEP_S = 0.1
"""A guest that is being ended may finish its step."""

PAUSE_ENDINGS = (
    EventId.GROUP_COMING_ONLINE,
    EventId.GROUP_OFFLINE,
    EventId.VM_UNMONITORED,
)
"""A pause survives a live migration, but not a save, a failover or a restart."""


def check_guests_stay_stopped(record: Record) -> Iterator[Evidence]:
    if not record.lines_of(Outside):
        raise NotCheckable("the record has no faults and requests")
    spans = defaultdict(list)
    for guest, span in find_spans(record):
        spans[guest.vm].append((guest, span))
    # The record has neither settings nor events of a VM in another cluster of the same lab.
    for vm in sorted({line.vm for line in record.lines_of(Settings)}):
        own = spans[vm]
        is_pause_pending = False
        for wish in find_wishes(record, vm):
            if wish.state not in (State.OFF, State.HELD):
                continue
            # An earlier pause and its end may still be on their way to the node.
            is_in_doubt = wish.state is State.HELD and is_pause_pending
            if wish.is_certain and wish.since_s < wish.until_s and not is_in_doubt:
                yield _judge(record, vm, wish, own)
            is_pause_pending = wish.state is State.HELD and not any(
                "suspend" in span.holds and wish.asked_s < span.ended_s < wish.until_s
                for _, span in own
            )


def _judge(record: Record, vm: str, wish: Wish, spans: list[tuple[Guest, Span]]) -> Evidence:
    subject = f"{vm} after {wish.origin} at {wish.since_s - record.lab.at:.1f} s"
    events = _later_events(record, vm, wish)
    until_s = min(wish.until_s, _start_action_s(record, vm, wish))
    if wish.state is State.HELD:
        endings = (each for each in record.lines_about(vm, Event) if each.id in PAUSE_ENDINGS)
        until_s = min([until_s, *(each.at for each in endings if each.at > wish.asked_s)])
    during = [
        (line, span)
        for line, span in spans
        if wish.asked_s < span.ended_s and (span.began_s < span.ended_s or not span.holds)
        # A worker's own times are inexact if its node's clock has changed its rate since.
        if min(line.at, span.began_s + record.lab.late_s) < until_s
    ]
    if wish.state is State.HELD:  # a boot ends a pause, and I41 judges whether it had a cause
        boots_s = [span.began_s for line, span in during if line.booted and span.number == 0]
        until_s = min([until_s, *(at_s for at_s in boots_s if at_s > wish.since_s)])
        during = [(line, span) for line, span in during if span.began_s < until_s]
    effect_s = _took_effect_s(wish, events, [span for _, span in during])
    for line, span in during:
        ran_s = min(span.ended_s, until_s)
        if ran_s > effect_s + (STEP_S if span.began_s < effect_s else 0.0):
            text = f"{vm} runs on {line.node}, although {_describe(wish)}"
            at_s = max(span.began_s, effect_s)
        elif ran_s > wish.since_s + DELIVERY_S and not _may_take_long(wish, line):
            if reason := _delay(record, wish.since_s, ran_s):
                return evidence_on(subject, 0, "requests", missing=reason)
            text = f"{vm} still runs {ran_s - wish.since_s:.1f} s after {wish.origin}"
            at_s = wish.since_s + DELIVERY_S
        else:
            continue
        return evidence_on(
            subject, 1, "requests", [counterexample(text, wish.line, line, at_s=at_s)]
        )
    has_started = any(
        event.id == EventId.GROUP_ONLINE and effect_s < event.at < until_s for event in events
    )
    if has_started and wish.state is State.OFF:
        starts = (each for each in events if each.id == EventId.GROUP_COMING_ONLINE)
        for start in starts:
            if wish.since_s + SKEW_S < start.at < until_s - SKEW_S:
                text = f"{vm} is started on {start.node}, although {_describe(wish)}"
                return evidence_on(subject, 1, "requests", [counterexample(text, wish.line, start)])
        return evidence_on(subject, 0, "requests", missing=f"it came online, but {UNOBSERVED}")
    is_pending = until_s == math.inf and _is_on_its_way(record, vm, wish)
    return evidence_on(subject, 1, "requests", is_pending=is_pending)


def _is_on_its_way(record: Record, vm: str, wish: Wish) -> bool:
    """Whether the guest still runs at the end, and may yet be late."""
    end_s = record.lines[-1].at
    lines = [copy[-1] for copy in record.copies.get(vm, ()) if copy[-1].does == "runs"]
    if not lines or _may_take_long(wish, lines[-1]) or end_s > wish.since_s + 2 * DELIVERY_S:
        return False
    return not _delay(record, wish.since_s, end_s)


def _start_action_s(record: Record, vm: str, wish: Wish) -> float:
    """Return the time from which a VM with the start action Start may have started with a node."""
    if not any(line.starts_with_node for line in record.lines_about(vm, Settings)):
        return math.inf
    restarts_s = (
        outage.line.at
        for outage in find_outages(record)
        if isinstance(outage.line, Program)
        and wish.asked_s - DELIVERY_S < outage.until_s < math.inf
    )
    return min(restarts_s, default=math.inf)


def _later_events(record: Record, vm: str, wish: Wish) -> list[Event]:
    """Return the VM's events since the request was stored, which may be well before its reply."""
    events = record.lines_about(vm, Event)
    stored_s = max(
        (
            event.at
            for event in events
            if event.id == EventId.GROUP_GOING_OFFLINE and wish.asked_s <= event.at <= wish.since_s
        ),
        default=wish.since_s,
    )
    return [event for event in events if event.at >= stored_s]


def _describe(wish: Wish) -> str:
    if isinstance(wish.line, Settings):
        return "it was off when the record began, and no request has started it"
    if wish.operation == "startCluster":
        return "its priority of 0 forbids a start with the cluster"
    if wish.operation:
        return f"{wish.origin} has asked it not to"
    return "its priority of 0 forbids a start after the loss of its node"


def _took_effect_s(wish: Wish, later_events: list[Event], spans: list[Span]) -> float:
    """Return the time from which no step can be one that was under way when the request came."""
    if wish.state is State.HELD:
        return min((span.ended_s for span in spans if "suspend" in span.holds), default=math.inf)
    if wish.operation in ("createVm", "startCluster", ""):  # it had no guest at that time
        return wish.asked_s
    # The cluster has reported the end of the guest, or has decided to start another.
    ids = (EventId.GROUP_OFFLINE, EventId.GROUP_COMING_ONLINE)
    return min((event.at for event in later_events if event.id in ids), default=math.inf)


def _may_take_long(wish: Wish, guest: Guest) -> bool:
    """Linux shuts down in its own time."""
    is_linux = guest.reports_ready is not None
    return is_linux and wish.operation not in ("stopVm", "pauseVm", "saveVm")


def _delay(record: Record, from_s: float, until_s: float) -> str:
    """Return what may have kept a request from reaching the guest, if anything."""
    has_fault = any(
        fault.began_s < until_s and (fault.ended_s or math.inf) > from_s - DELIVERY_S
        for fault in latest_faults(record)
    )
    if has_fault or not is_fault_free(find_outages(record), from_s - DELIVERY_S, until_s):
        return "it ran on for a while, but a fault may have held the request up"
    overload = overload_during(record, (from_s, until_s))
    return overload and f"it ran on for a while, but {overload}"
