"""What a rule can report: violations, or that the record cannot be checked."""

import enum
from dataclasses import dataclass

from lab.verify.checker.record import Access, Attempt, Guest, Line, Memory


class Verdict(enum.Enum):
    """The verdict on one invariant. The values appear in `hvlab check --json`."""

    HOLDS = "holds"
    VIOLATED = "violated"
    NOT_CHECKED = "not-checked"


class NotCheckable(Exception):
    """The record lacks the evidence for this invariant. The message says what is missing."""


@dataclass(frozen=True, slots=True)
class Counterexample:
    """A violation: its description, and the numbers of the record lines that show it.

    It happened at `at_s`. If that is only the earliest possible time, `found_s` is the latest.
    """

    text: str
    lines: tuple[int, ...]
    at_s: float
    vm: str | None = None
    found_s: float | None = None


def counterexample(
    text: str, *lines: Line, at_s: float | None = None, found_s: float | None = None
) -> Counterexample:
    """By default, the violation happened at the time of the latest line."""
    return Counterexample(
        text=text,
        lines=tuple(sorted({line.number for line in lines})),
        at_s=max(line.at for line in lines) if at_s is None else at_s,
        vm=next(
            (line.vm for line in lines if isinstance(line, Guest | Attempt | Access | Memory)), None
        ),
        found_s=found_s,
    )
