"""Each VM's account of its disruptions: pauses, restarts, disk stalls and clients' outages.

Times and kinds come from the guests' own timestamps, so they do not depend on when the recorder
looked. What the coordinator reports only names a cause, or shows that something went unobserved.
An empty account proves nothing about a VM that `find_unobserved` names.
"""

import bisect
import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Literal

from lab.verify.checker.identity import Vm, identify
from lab.verify.checker.record import (
    Access,
    Event,
    Guest,
    L,
    Program,
    Record,
    Settings,
    Span,
    Status,
    Wires,
)
from protocol.event_ids import EventId

WAIT_MIN_S = 0.1
"""A shorter wait for the processor, a disk or a reply is normal operation."""

HOLD_CAUSES = {
    "attempt": "migration",
    "suspend": "suspend",
    "operator": "save",
    "fault": "storage",
    "lease": "lease-expired",
}
RESTART_CAUSES = {
    EventId.VM_TURNED_OFF_FOR_CRITICAL_ERROR: "storage",
    EventId.RESOURCE_FAILED: "vm-failed",
    EventId.GROUP_GOING_OFFLINE: "stop",
    EventId.GROUP_OFFLINE: "stop",
}
"""By event id, the most specific first."""

VOLUME_EVENTS = (
    EventId.VOLUME_PAUSED,
    EventId.VOLUME_REDIRECTED,
    EventId.VOLUME_UNREACHABLE,
    EventId.DISK_MOVING,
    EventId.DISK_OWNER_LOST,
)
HOST_OVERLOAD = "host-overload"


@dataclass(frozen=True, slots=True)
class Disruption:
    """A time in which a VM did not serve. `at_s` is on the record's clock.

    `node` is where the VM ran when it began. If it has not ended, `length_s` is its length so far.
    """

    vm: str
    kind: Literal["pause", "restart", "disk-stall", "client-outage"]
    at_s: float
    length_s: float
    cause: str | None = None
    node: str | None = None
    has_ended: bool = True
    omits_boot: bool = False
    """The guest does not report when it is ready, so this restart ends where its boot begins."""

    @property
    def until_s(self) -> float:
        return self.at_s + self.length_s

    def overlap_s(self, other: "Disruption") -> float:
        return max(0.0, min(self.until_s, other.until_s) - max(self.at_s, other.at_s))


@dataclass(frozen=True, slots=True)
class _CopySpan:
    """A span, with all lines of the copy that ran in it."""

    span: Span
    lines: Sequence[Guest]
    follows_lost_spans: bool

    @property
    def copy(self) -> Guest:
        return self.lines[-1]

    @property
    def final_holds(self) -> set[str]:
        """The holds under which the copy stands or ended. Without any, it handed over no memory."""
        return set(self.copy.spans[-1].holds) if self.copy.spans else set()


def find_disruptions(
    record: Record, outages: Iterable[Disruption] = (), *, with_boots: bool = True
) -> list[Disruption]:
    """Return the disruptions of all VMs, oldest first, also those that have not ended.

    A record has no clients. Their `outages` join the account, with the cause and node of the
    disruption that explains them. Whoever judges the cluster alone turns `with_boots` off, and
    then gets neither a guest's boots nor its own reboots.
    """
    record, vms = identify(record)
    end_s = max((line.at for line in record.lines), default=0.0)
    account: list[Disruption] = []
    for vm in record.copies:
        account += _find_stops(record, vm, end_s, with_boots)
        account += _find_reboots(record, vm) if with_boots else ()
        account += _find_disk_stalls(record, vm)
    account = [_under_its_name(each, vms.with_id(each.vm)) for each in account]
    account += [_explain_outage(outage, account) for outage in outages]
    return sorted(account, key=lambda disruption: (disruption.at_s, disruption.vm))


def _under_its_name(disruption: Disruption, vm: Vm) -> Disruption:
    """Use the name that the VM had then. A deleted VM is down only until another has that name."""
    named = replace(disruption, vm=vm.name_at(disruption.at_s))
    if named.has_ended or not named.at_s < vm.succeeded_s < named.until_s:
        return named
    return replace(named, length_s=vm.succeeded_s - named.at_s, has_ended=True)


def find_unobserved(record: Record) -> dict[str, str]:
    """Return the VMs whose account may be incomplete, each with the reason."""
    record, vms = identify(record)
    online = {vm for line in record.lines_of(Status) for vm in line.vms if line.vms[vm] == "Online"}
    online |= {event.vm for event in _arrivals(record.lines_of(Event)) if event.vm}
    reasons = {}
    for vm in sorted(online | set(record.copies)):
        spans = _spans(record, vm)
        if any(lines[-1].spans is None for lines in record.copies.get(vm, ())):
            reasons[vm] = "the record does not have the spans in which it ran"
        elif vm in online and not spans:
            reasons[vm] = "it was never seen running, and an idle guest has no process to watch"
        elif missed := missed_arrivals(record, vm):
            reasons[vm] = f"the recorder did not find its process of epoch {missed[0].epoch}"
        elif any(each.follows_lost_spans and each.span.began_s > record.lab.at for each in spans):
            reasons[vm] = "it paused more often than the recorder could follow"
    return {name: reasons[vm] for vm in reasons for _, name in vms.with_id(vm).names}


def account_as_data(record: Record, outages: Iterable[Disruption] = ()) -> dict[str, Any]:
    return {
        "disruptions": [asdict(each) for each in find_disruptions(record, outages)],
        "unobserved": find_unobserved(record),
    }


def find_spans(record: Record) -> Iterator[tuple[Guest, Span]]:
    """Yield each span, by VM and time, with the first line that has it."""
    for vm in sorted(record.copies):
        for each in _spans(record, vm):
            number = each.span.number
            lines = (line for line in each.lines if line.spans and line.spans[-1].number >= number)
            yield next(lines, each.copy), each.span


def _spans(record: Record, vm: str) -> list[_CopySpan]:
    spans = []
    for lines in record.copies.get(vm, ()):
        newest = {span.number: span for line in lines for span in line.spans or ()}
        for number, span in newest.items():
            follows_lost_spans = number > 0 and number - 1 not in newest
            # A frozen worker that wakes only to pause its guest has not run it.
            if number == 0 or follows_lost_spans or span.ended_s > span.began_s or not span.holds:
                spans.append(_CopySpan(span, lines, follows_lost_spans))
    return sorted(spans, key=lambda each: each.span.began_s)


def _arrivals(events: Iterable[Event]) -> Iterator[Event]:
    ids = (EventId.GROUP_ONLINE, EventId.MIGRATION_COMMITTED)
    return (event for event in events if event.id in ids)


def missed_arrivals(record: Record, vm: str) -> list[Event]:
    """Return the events by which the VM ran at an epoch that no observed copy had."""
    copies = record.copies.get(vm, ())
    epochs = {line.epoch for lines in copies for line in lines}
    # A migration's target that has not resumed the guest may still have an earlier epoch.
    waiting = [lines for lines in copies if not lines[-1].spans and not lines[-1].booted]
    return [
        event
        for event in _arrivals(record.lines_about(vm, Event))
        if event.epoch is not None and event.epoch not in epochs
        if not any(
            lines[0].at <= event.at <= lines[-1].at + record.lab.late_s
            for lines in waiting
            if lines[0].node == event.node
        )
    ]


def _find_stops(record: Record, vm: str, end_s: float, with_boots: bool) -> Iterator[Disruption]:
    """Yield the pauses and restarts of a VM: the times between its spans, and after the last."""
    spans = _spans(record, vm)
    if not spans:
        return
    missed = missed_arrivals(record, vm)
    start_s = record.lab.at  # a worker's spans reach back before the record
    last = spans[0]
    for after in itertools.chain(spans[1:], [None]):
        stop = _final_stop(record, last, end_s) if after is None else _stop_between(last, after)
        if stop is not None and stop.until_s > start_s:
            may_have_run = any(
                (event.epoch or 0) > last.copy.epoch
                and (after is None or (event.epoch or 0) < after.copy.epoch)
                for event in missed
            )
            if stop.kind == "restart" or not may_have_run:
                at_s = max(stop.at_s, start_s)
                cause = _stop_cause(record, stop, last)
                if with_boots and stop.kind == "restart" and after is not None:
                    stop = _with_boot(stop, spans[spans.index(after) :])
                yield replace(stop, at_s=at_s, length_s=stop.until_s - at_s, cause=cause)
        # A copy that wakes for a moment after its VM has failed over does not end the new span.
        if after is not None and after.span.ended_s >= last.span.ended_s:
            last = after


def _find_reboots(record: Record, vm: str) -> Iterator[Disruption]:
    """Yield the restarts that a Linux guest has made by itself, within one copy."""
    for lines in record.copies[vm]:
        last_lines = {line.reset_s: line for line in lines if line.reset_s is not None}
        for reset_s, line in last_lines.items():
            reboot = _until_rebooted(record, reset_s, line)
            if reboot.until_s > record.lab.at:
                at_s = max(reset_s, record.lab.at)
                yield replace(reboot, at_s=at_s, length_s=reboot.until_s - at_s)


def _until_rebooted(record: Record, reset_s: float, last: Guest) -> Disruption:
    """`last` is the copy's last line of this reboot."""
    reboot = Disruption(last.vm, "restart", reset_s, 0.0, cause="reboot", node=last.node)
    if not last.reports_ready:
        return replace(reboot, omits_boot=True)
    if last.rebooted_s is not None:
        return replace(reboot, length_s=last.rebooted_s - reset_s)
    later = [
        each
        for each in _spans(record, last.vm)
        if each.copy.copy != last.copy and each.span.began_s > reset_s
    ]
    if later and not later[0].copy.booted:  # it has migrated meanwhile
        return _with_boot(reboot, later)
    return replace(reboot, length_s=last.at - reset_s, has_ended=last.does == "gone")


def _with_boot(restart: Disruption, later: Sequence[_CopySpan]) -> Disruption:
    """Extend a restart until its Linux guest is ready, or until the next restart begins."""
    last = first = later[0]
    if not first.copy.reports_ready:
        return replace(restart, omits_boot=first.copy.reports_ready is False)
    for each in later:  # it may migrate while it boots
        if each.copy.epoch < first.copy.epoch:
            continue  # the lost copy has woken for a moment
        if each.copy.booted and each.lines is not first.lines:
            return replace(restart, length_s=last.span.ended_s - restart.at_s)
        if each.copy.ready_s is not None:
            return replace(restart, length_s=each.copy.ready_s - restart.at_s)
        if not each.copy.reports_ready:
            return replace(restart, omits_boot=True)
        last = each
    has_ended = last.copy.does == "gone"
    return replace(restart, length_s=last.span.ended_s - restart.at_s, has_ended=has_ended)


def _stop_between(before: _CopySpan, after: _CopySpan) -> Disruption | None:
    at_s = before.span.ended_s
    length_s = max(0.0, after.span.began_s - at_s)
    if after.span.number == 0 and (after.copy.booted or not before.final_holds):
        return Disruption(before.copy.vm, "restart", at_s, length_s, node=before.copy.node)
    if after.follows_lost_spans or not length_s:
        return None
    return Disruption(before.copy.vm, "pause", at_s, length_s, node=before.copy.node)


def _final_stop(record: Record, last: _CopySpan, end_s: float) -> Disruption | None:
    """Return the pause or restart in which the record ends, if there is one."""
    copy = last.copy
    at_s = last.span.ended_s
    stop = Disruption(copy.vm, "pause", at_s, end_s - at_s, node=copy.node, has_ended=False)
    if copy.does != "gone":
        # Only until its last line: after that the recorder, not the guest, may have been silent.
        length_s = max(0.0, copy.at - at_s)
        is_stopped = last.span.holds or length_s > WAIT_MIN_S
        return replace(stop, length_s=length_s) if is_stopped else None
    is_off = any(
        line.is_off and line.at > at_s for line in record.lines_about(copy.vm, Settings)[-1:]
    )
    may_be_saved = last.final_holds & {"operator", "suspend"} and not is_off
    has_moved = last.final_holds and any(
        lines[-1].does != "gone" and not lines[-1].booted for lines in record.copies[copy.vm]
    )
    return stop if may_be_saved or has_moved else replace(stop, kind="restart")


def _stop_cause(record: Record, stop: Disruption, before: _CopySpan) -> str | None:
    held_for = _hold_cause(before.span)
    if not held_for and any(
        line.frozen and stop.at_s <= line.at <= stop.until_s for line in before.lines
    ):
        return "frozen"
    if stop.kind == "pause":
        return held_for or _cause_after_silence(stop, before)
    if held_for in ("lease-expired", "storage"):
        return held_for
    lost_s = min(before.copy.at, stop.until_s) + record.lab.late_s
    events = list(_during(record, record.lines_about(stop.vm, Event), stop))
    # A node that dies just after its guest was turned off is not the cause.
    was_turned_off = not held_for and any(
        event.id == EventId.GROUP_GOING_OFFLINE and event.epoch == before.copy.epoch
        for event in events
        if event.at <= before.copy.at
    )
    node_states = _program_states(record, before.copy.node, stop.at_s, lost_s)
    if "gone" in node_states and not was_turned_off:
        return "node-down"
    ids = {event.id for event in events}
    return next((cause for id_, cause in RESTART_CAUSES.items() if id_ in ids), held_for)


def _hold_cause(span: Span) -> str | None:
    return next((cause for hold, cause in HOLD_CAUSES.items() if hold in span.holds), None)


def _cause_after_silence(pause: Disruption, before: _CopySpan) -> str | None:
    """Explain a pause that began with a silent worker, by what took most of it.

    A worker that is late on a busy host may find a hold when it wakes. That leaves an empty span.
    """
    newest = {span.number: span for line in before.lines for span in line.spans or ()}
    held = newest.get(before.span.number + 1)
    is_starved = _was_starved(pause, before.lines)
    if held is None or held.began_s >= pause.until_s or held.ended_s > held.began_s:
        return HOST_OVERLOAD if is_starved else None
    is_mostly_silence = held.began_s - pause.at_s > pause.length_s / 2
    return HOST_OVERLOAD if is_starved and is_mostly_silence else _hold_cause(held)


def _was_starved(pause: Disruption, lines: Sequence[Guest]) -> bool:
    """Return whether the worker spent most of a pause waiting for one of the host's processors."""
    before = next((line for line in reversed(lines) if line.at <= pause.at_s), None)
    after = next((line for line in lines if line.at >= pause.until_s), lines[-1])
    starved_s = (after.starved_s or 0.0) - ((before.starved_s or 0.0) if before else 0.0)
    return starved_s > pause.length_s / 2


def _program_states(record: Record, name: str, from_s: float, until_s: float) -> set[str]:
    lines = [line for line in record.lines_of(Program) if line.name == name]
    return {line.does for line in _in_force(lines, from_s, until_s)}


def _in_force(lines: Sequence[L], from_s: float, until_s: float) -> list[L]:
    """Of lines that each replace the previous one, return those that applied in an interval."""
    earlier = [line for line in lines if line.at < from_s]
    return [*earlier[-1:], *(line for line in lines if from_s <= line.at <= until_s)]


def _during(record: Record, events: Iterable[Event], disruption: Disruption) -> Iterator[Event]:
    from_s = disruption.at_s - record.lab.late_s  # a request is logged before it takes effect
    return (event for event in events if from_s <= event.at <= disruption.until_s)


def _find_disk_stalls(record: Record, vm: str) -> Iterator[Disruption]:
    spans = _spans(record, vm)
    slow = [
        access
        for access in record.lines_about(vm, Access)
        if (access.ended_s or 0.0) - access.began_s > WAIT_MIN_S
    ]
    for lines in record.copies[vm]:
        for stall in _longest_waits(_disk_waits(lines, slow, record.lab.at)):
            # A frozen guest collects its completions late, however fast the disk was.
            ran_s = sum(
                max(0.0, min(each.span.ended_s, stall.until_s) - max(each.span.began_s, stall.at_s))
                for each in spans
                if each.lines is lines
            )
            if ran_s > WAIT_MIN_S:
                yield replace(stall, cause=_stall_cause(record, stall))


def _disk_waits(
    lines: Sequence[Guest], accesses: Iterable[Access], start_s: float
) -> Iterator[Disruption]:
    """Yield a copy's slow disk requests: those that completed, and those that were seen waiting."""
    last = lines[-1]
    waits = [(line.disk_since_s, line.at, line is not last) for line in lines]
    waits += [
        (each.began_s, each.ended_s or 0.0, True) for each in accesses if each.copy == last.copy
    ]
    for since_s, until_s, has_ended in waits:
        if since_s is None:
            continue
        at_s = max(since_s, start_s)
        length_s = until_s - at_s
        if length_s > WAIT_MIN_S:
            yield Disruption(
                last.vm, "disk-stall", at_s, length_s, node=last.node, has_ended=has_ended
            )


def _longest_waits(waits: Iterable[Disruption]) -> list[Disruption]:
    """Return one wait for each incident of a VM, in which many requests wait at once.

    A union would turn a slow but steady disk into one long stall.
    """
    kept: list[Disruption] = []
    for wait in sorted(waits, key=lambda wait: (-wait.length_s, wait.has_ended)):
        index = bisect.bisect(kept, wait.at_s, key=lambda other: other.at_s)
        neighbours = kept[max(0, index - 1) : index + 1]
        if all(wait.overlap_s(other) <= wait.length_s / 2 for other in neighbours):
            kept.insert(index, wait)
    return kept


def _stall_cause(record: Record, stall: Disruption) -> str | None:
    interval = (stall.at_s, stall.until_s)
    if _program_states(record, "san", *interval) - {"runs"}:
        return "san-down"
    if "frozen" in _program_states(record, stall.node or "", *interval):
        return "frozen"
    if any(event.id in VOLUME_EVENTS for event in _during(record, record.lines_of(Event), stall)):
        return "storage"
    if any(line.hurt for line in _in_force(record.lines_of(Wires), *interval)):
        return "link-fault"
    return None


def _explain_outage(outage: Disruption, account: Iterable[Disruption]) -> Disruption:
    during = [other for other in account if other.vm == outage.vm and outage.overlap_s(other)]
    if not during:
        return outage
    longest = max(during, key=outage.overlap_s)
    return replace(outage, cause=longest.cause, node=longest.node)
