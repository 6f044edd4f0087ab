"""Answers, causes and evidence. Their field names appear in the API."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from protocol.event_ids import EventId

MEMBERSHIP_EVENTS = (EventId.NODE_JOINED, EventId.NODE_REMOVED)

Record = Mapping[str, Any]
"""An attempt, a VM or an event, as the HTTP API returns it."""

MIN_CAUSE_S = 0.0005
"""Causes that took less time are omitted."""


@dataclass(frozen=True, slots=True)
class Evidence:
    """A recorded fact. For an event, `at` and `event` are its time and id."""

    text: str
    at: float | None = None
    event: int | None = None


@dataclass(frozen=True, slots=True)
class Cause:
    """One cause. `seconds` is the time attributed to it, or None if the answer is not about a
    duration.

    `share` is its fraction of the total, set by `rank_causes`.
    """

    code: str
    message: str
    seconds: float | None = None
    evidence: tuple[Evidence, ...] = ()
    share: float | None = None


@dataclass(frozen=True, slots=True)
class Answer:
    """The answer on one topic (`about`), such as `blackout`.

    `unrecorded` lists what the records lack.
    """

    about: str
    message: str
    causes: tuple[Cause, ...]
    seconds: float | None = None
    unrecorded: tuple[str, ...] = ()


def rank_causes(
    about: str,
    message: str,
    seconds: float,
    causes: Iterable[Cause],
    unrecorded: tuple[str, ...] = (),
) -> Answer:
    """Build the answer for a duration, with the largest cause first.

    Unexplained time becomes an extra cause, so the shares add up to 1.
    """
    significant = [cause for cause in causes if (cause.seconds or 0.0) >= MIN_CAUSE_S]
    known_s = sum(cause.seconds or 0.0 for cause in significant)
    if seconds - known_s >= MIN_CAUSE_S:
        rest = "The remaining time is not covered by the records."
        significant.append(Cause("unrecorded", rest, seconds - known_s))
    # The parts come from several machines' clocks, so their sum may exceed the total.
    total_s = sum(cause.seconds or 0.0 for cause in significant)
    shared = [replace(cause, share=(cause.seconds or 0.0) / total_s) for cause in significant]
    ranked = sorted(shared, key=lambda cause: -(cause.seconds or 0.0))
    return Answer(about, message, tuple(ranked), seconds, unrecorded)


def as_sentence(text: str) -> str:
    """Turn a recorded reason, which may be a fragment, into a full sentence."""
    return f"{text[:1].upper()}{text[1:].removesuffix('.')}."


def to_evidence(event: Record) -> Evidence:
    return Evidence(event["text"], event["at"], event["id"])
