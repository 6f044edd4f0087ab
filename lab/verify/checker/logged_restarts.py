"""The parts of I41 that start from the event log.

An isolation can reach a guest, but may cost its memory only after the resiliency period. Saves and
quick migrations are judged here only in a record without requests, such as one of an older release.
Both rules skip an operation during which anything else happened to the VM.
"""

from collections.abc import Iterator

from lab.verify.checker.copies import first_running_lines
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import counterexample
from lab.verify.checker.record import Attempt, Event, Guest, Program, Record, Settings, Storage
from protocol.event_ids import EventId

USUAL_EVENTS = (
    EventId.GROUP_COMING_ONLINE,
    EventId.GROUP_ONLINE,
    EventId.GROUP_OFFLINE,
    EventId.SAVE_COMPLETED,
    EventId.SAVED_STATE_RESTORED,
    EventId.GROUP_WAITING,
)
"""The ids of events between a save and the start that resumes it."""

OVERRIDING_EVENTS = (
    EventId.NODE_EVICTED,
    EventId.CLUSTER_REMOVED,
    EventId.QUORUM_FORCED,
    EventId.DATABASE_RESTORED,
    EventId.NODE_STOPPED,
    EventId.NODE_LEFT,
    EventId.CLUSTER_STOPPED,
    EventId.NODE_CLEARED,
)
"""The ids of events for a node or a cluster that was stopped, removed, forced or restored."""


def check_saved_guests_resume(record: Record) -> Iterator[Evidence]:
    for event in record.events(EventId.SAVE_COMPLETED, EventId.GROUP_MOVING):
        starts = first_running_lines(record.copies.get(event.vm or "", ()))
        new = next((line for line in starts if line.since_s > event.at), None)
        if new is None or new.booted is None:
            continue
        if event.id == EventId.GROUP_MOVING and not _is_quick_migration(record, event):
            continue
        ids = [each.id for each in _events_between(record, event.vm, event.at, new.since_s)]
        if ids.count(EventId.GROUP_COMING_ONLINE) != 1 or not set(ids).issubset(USUAL_EVENTS):
            continue
        operation = "quick migration" if event.id == EventId.GROUP_MOVING else "save"
        violations = []
        if new.booted:
            text = f"{new.vm} has lost its memory in a {operation}, and boots on {new.node}"
            violations.append(counterexample(text, event, new))
        yield evidence_on(f"the {operation} of {new.vm}", 1, "operations", violations)


def _is_quick_migration(record: Record, move: Event) -> bool:
    """Return whether a guest that had finished starting was to be saved, and had a place for it."""
    storage = [line for line in record.lines_of(Storage) if line.vm == move.vm]
    has_home = bool(storage) and all(line.has_home for line in storage)
    events = [
        event
        for event in record.events(EventId.GROUP_COMING_ONLINE, EventId.GROUP_ONLINE)
        if event.vm == move.vm
    ]
    last_id = next(
        (event.id for event in reversed(events) if event.at < move.at), EventId.GROUP_ONLINE
    )
    return move.move_type == "Quick" and has_home and last_id == EventId.GROUP_ONLINE


def check_kept_guests_resume(record: Record) -> Iterator[Evidence]:
    """Until its period ends, a VM waits for an isolated node that still has its guest."""
    waits: dict[str | None, Event] = {}
    for event in record.events(EventId.VM_UNMONITORED, EventId.VM_MONITORED_AGAIN):
        if event.id == EventId.VM_UNMONITORED:
            waits[event.vm] = event
            continue
        wait = waits.pop(event.vm, None)
        if wait is None or (guest := _kept_guest(record, wait, event)) is None:
            continue
        waited_s = event.at - wait.at
        violations = []
        period_s = _period_s(record, event)
        if waited_s + record.lab.late_s < period_s:
            text = (
                f"{guest.vm} was given up after {waited_s:.1f} of {period_s:g} s, although "
                f"{guest.node} had kept its guest"
            )
            violations.append(counterexample(text, wait, guest, event, at_s=event.at))
        yield evidence_on(f"the isolation of {guest.vm}", 1, "operations", violations)


def _period_s(record: Record, end: Event) -> float:
    """Return how long a VM that was given up had to be waited for, or 0 if it has resumed."""
    if end.period_s is None:
        return 0.0
    periods_s = [line.resiliency_s for line in record.lines_about(end.vm or "", Settings)]
    return max(end.period_s, min(periods_s, default=0.0))


def _kept_guest(record: Record, wait: Event, end: Event) -> Guest | None:
    """Return a line of the guest if it was there until the wait's end, and could have gone on."""
    late_s = record.lab.late_s
    from_s = min(wait.at, wait.since or wait.at)
    states = [line for line in record.lines_of(Program) if line.name == wait.node]
    if any(line.does == "gone" and from_s < line.at < end.at + late_s for line in states):
        return None
    attempts = {line.attempt: line for line in record.lines_of(Attempt) if line.vm == wait.vm}
    if any(
        line.began_s < end.at and (line.ended_s or end.at) > from_s for line in attempts.values()
    ):
        return None
    if any(each is not wait for each in _events_between(record, wait.vm, from_s, end.at)):
        return None
    for copy in record.copies.get(wait.vm or "", ()):
        has_lasted = copy[-1].does != "gone" or copy[-1].since_s > end.at - late_s
        if copy[0].node == wait.node and copy[0].at < wait.at and has_lasted:
            return copy[-1]
    return None


def _events_between(record: Record, vm: str | None, from_s: float, until_s: float) -> list[Event]:
    """Return the events that concern a VM, without its own that begin and end the interval."""
    own = [each for each in record.lines_of(Event) if each.vm == vm and from_s < each.at < until_s]
    others = [each for each in record.events(*OVERRIDING_EVENTS) if from_s <= each.at <= until_s]
    return [*own, *others]
