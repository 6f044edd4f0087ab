"""What explains a time or an end: causes with their evidence, the weightiest first."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

Record = Mapping[str, Any]
"""An attempt, a VM or a line of the event log, in the words of the HTTP API."""

NOTICED_S = 0.0005
"""What took less is no cause of anything."""


@dataclass(frozen=True, slots=True)
class Evidence:
    """What the records say; `at` and `event` are the time and the id of a line of the log."""

    text: str
    at: float | None = None
    event: int | None = None


@dataclass(frozen=True, slots=True)
class Cause:
    """`seconds`: so much of the time in question; None where the question is no time.

    `share` is of the whole time, and set by `weighed`.
    """

    code: str
    sentence: str
    seconds: float | None = None
    evidence: tuple[Evidence, ...] = ()
    share: float | None = None


@dataclass(frozen=True, slots=True)
class Answer:
    """`about` is what was asked, such as `blackout`. `unrecorded`: what one would like to know
    besides, and no record tells.
    """

    about: str
    sentence: str
    causes: tuple[Cause, ...]
    seconds: float | None = None
    unrecorded: tuple[str, ...] = ()


def weighed(
    about: str,
    message: str,
    seconds: float,
    causes: Iterable[Cause],
    unrecorded: tuple[str, ...] = (),
) -> Answer:
    """The answer for a time of so many `seconds`. The shares of its causes add up to 1: what they
    leave of the time is a cause of its own.
    """
    found = [cause for cause in causes if (cause.seconds or 0.0) >= NOTICED_S]
    known_s = sum(cause.seconds or 0.0 for cause in found)
    if seconds - known_s >= NOTICED_S:
        rest = "What took the rest was not recorded."
        found.append(Cause("unrecorded", rest, seconds - known_s))
    # The clocks of several machines went into this, so the parts may be more than the whole.
    whole_s = sum(cause.seconds or 0.0 for cause in found)
    shared = [replace(cause, share=(cause.seconds or 0.0) / whole_s) for cause in found]
    ranked = sorted(shared, key=lambda cause: -(cause.seconds or 0.0))
    return Answer(about, message, tuple(ranked), seconds, unrecorded)


def sentence(text: str) -> str:
    """A reason as it stands in a record, which may be a part of a sentence."""
    return f"{text[:1].upper()}{text[1:].removesuffix('.')}."
