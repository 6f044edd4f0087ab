"""Matches what a VM's client measured with the migrations and failures that caused it."""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from console.live.markup import Data
from protocol.api.attempts import Attempt
from protocol.event_ids import EventId

LIVE, QUICK, FAILOVER = "Live migration", "Quick migration", "Failover"
OTHER = "Other interruption"
NOTICEABLE_S = 0.5
"""A wait without a known cause is listed from this length."""

STOP_EVENTS = (
    EventId.RESOURCE_FAILED,
    EventId.GROUP_GOING_OFFLINE,
    EventId.GROUP_MOVING,
    EventId.SAVE_COMPLETED,
)


@dataclass(frozen=True, slots=True)
class Sample:
    """The client's work since the previous sample. `at` is a Unix time."""

    at: float
    replies: int
    wait_s: float
    """The longest wait for a reply, counted from its request. It may not have ended yet."""

    error: str = ""
    """Why the connection was lost, if it was."""


@dataclass(frozen=True, slots=True)
class Interruption:
    """Something that happened to the VM, and its effect. `ended_at` is None while it lasts."""

    kind: str
    at: float
    ended_at: float | None = None
    source: str = ""
    target: str = ""
    is_memory_lost: bool = False
    attempt: Attempt | None = None
    gap_s: float = 0.0
    error: str = ""


def interruptions(
    samples: Sequence[Sample], events: Iterable[Data], attempts: Iterable[Attempt]
) -> list[Interruption]:
    """Return the interruptions, oldest first. `events` and `attempts` are those of the VM."""
    gaps, explained = [], set[int]()
    for cause in (*_live_migrations(attempts), *_stops(events)):
        if samples and cause.at >= samples[0].at:
            span = _span(samples, cause.at, cause.ended_at)
            gaps.append(_measured(cause, samples, span))
            explained.update(span)
    for index, sample in enumerate(samples):
        if (sample.error or sample.wait_s >= NOTICEABLE_S) and index not in explained:
            span = _span(samples, sample.at, samples[max(index - 1, 0)].at)
            explained.update(span)
            other = Interruption(OTHER, sample.at - sample.wait_s, sample.at)
            if other.at >= samples[0].at:  # otherwise the client was waiting for its first reply
                gaps.append(_measured(other, samples, span))
    return sorted(gaps, key=lambda gap: gap.at)


def _live_migrations(attempts: Iterable[Attempt]) -> Iterator[Interruption]:
    for attempt in attempts:
        if attempt["target"] and attempt["outcome"] != "refused" and attempt["state"] != "Queued":
            kind = (
                LIVE
                if attempt["outcome"] in (None, "completed", "memory-lost")
                else f"{LIVE}, {attempt['outcome']}"
            )
            yield Interruption(
                kind=kind,
                at=attempt["asked_at"],
                ended_at=attempt["ended_at"],
                source=attempt["source"],
                target=attempt["target"],
                is_memory_lost=attempt["outcome"] == "memory-lost",
                attempt=attempt,
            )


def _stops(events: Iterable[Data]) -> Iterator[Interruption]:
    """Yield each period from a move, stop or failure until the VM was online again."""
    stop, ids = None, set[int]()
    for event in events:
        if stop is None and event["id"] in STOP_EVENTS and event.get("attempt") is None:
            stop, ids = Interruption("", event["at"], source=event["node"] or ""), set()
        if stop is not None:
            ids.add(event["id"])
            if event["id"] == EventId.GROUP_ONLINE:
                stop = replace(stop, ended_at=event["at"], target=event["node"])
                is_memory_lost = EventId.SAVED_STATE_RESTORED not in ids
                yield replace(stop, kind=_kind(stop, ids), is_memory_lost=is_memory_lost)
                stop = None
            elif event["id"] == EventId.SAVE_FAILED and not event.get("memory"):
                # The VM keeps running.
                yield replace(stop, kind="Failed save", ended_at=event["at"])
                stop = None
    if stop is not None:
        yield replace(stop, kind=_kind(stop, ids))


def _kind(stop: Interruption, ids: set[int]) -> str:
    if EventId.RESOURCE_FAILED in ids:
        return "Restart after a failure" if stop.source == stop.target else FAILOVER
    if EventId.GROUP_MOVING in ids:
        return QUICK if EventId.SAVE_COMPLETED in ids else "Move"
    return "Saved" if EventId.SAVE_COMPLETED in ids else "Stopped"


def _span(samples: Sequence[Sample], start: float, end: float | None) -> range:
    """Return the indexes from the last reply before `start` to the first one after `end`.

    The range goes beyond the samples if that reply has not come yet.
    """
    first = min(bisect_left(samples, start, key=lambda sample: sample.at), len(samples) - 1)
    while first > 0 and not (samples[first].replies and samples[first].wait_s < NOTICEABLE_S):
        first -= 1
    last = (
        len(samples) if end is None else bisect_left(samples, end, key=lambda sample: sample.at) + 1
    )
    while last < len(samples) and not samples[last].replies:
        last += 1
    return range(first, last + 1)


def _measured(cause: Interruption, samples: Sequence[Sample], span: range) -> Interruption:
    during = samples[span.start : span.stop]
    longest = max(during, key=lambda sample: sample.wait_s)
    return replace(
        cause,
        ended_at=cause.ended_at if span.stop <= len(samples) else None,
        at=min(cause.at, longest.at - longest.wait_s),  # a failure is logged once it is detected
        gap_s=longest.wait_s,
        error=next((sample.error for sample in during if sample.error), ""),
    )
