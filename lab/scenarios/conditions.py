"""Conditions on a cluster, which triggers wait for and expectations assert."""

import enum
import operator
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.scenarios.standing import Places
from lab.topology.marked_yaml import did_you_mean
from protocol.names import Outcome, Step
from protocol.units import parse_seconds

COMPARE: Mapping[str, Callable[[float, float], bool]] = {
    "<": operator.lt,
    "<=": operator.le,
    "=": operator.eq,
    "==": operator.eq,
    ">=": operator.ge,
    ">": operator.gt,
}
OUTCOMES = tuple(outcome.value for outcome in Outcome)
STEPS = tuple(step.value for step in Step)


class Unit(enum.Enum):
    """The unit of a metric. The value describes its syntax for error messages."""

    COUNT = "a number, such as 3"
    SHARE = "a percentage, such as 40%"
    TIME = "a duration, such as 200ms or 30s"


Figures = Mapping[str, Unit]
"""The metrics that may be compared, and the unit of each."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """A metric compared with a bound, as in `blackout < 200ms`.

    Times are in seconds and fractions range from 0 to 1.
    """

    figure: str
    how: str
    bound: float


@dataclass(frozen=True, slots=True)
class Logged:
    """The event log has an event with this id, or one whose text contains this string."""

    what: int | str

    def is_told_by(self, event: Mapping[str, Any]) -> bool:
        if isinstance(self.what, int):
            return bool(event["id"] == self.what)
        return self.what.lower() in str(event["text"]).lower()


@dataclass(frozen=True, slots=True)
class RunsOn:
    """The guest of a VM is running on this node."""

    vm: str
    node: str


@dataclass(frozen=True, slots=True)
class Ended:
    """A migration attempt has ended with this outcome."""

    attempt: int
    outcome: str


@dataclass(frozen=True, slots=True)
class Reached:
    """A migration attempt is at this step (a value of `Step`)."""

    attempt: int
    step: str


Condition = Comparison | Logged | RunsOn | Ended | Reached


@dataclass(frozen=True, slots=True)
class Sight:
    """The cluster state against which conditions are evaluated.

    Metrics that could not be measured are absent.
    """

    figures: Mapping[str, float]
    runs: Places
    events: Sequence[Mapping[str, Any]]
    outcomes: Mapping[int, str | None]
    steps: Mapping[int, Collection[str]] = field(default_factory=dict)
    """The current step of each attempt or, for a whole run, all steps that it has reached."""


def holds(condition: Condition, sight: Sight) -> bool | None:
    """Evaluate a condition. Return None if its metric was not measured."""
    match condition:
        case Comparison(figure, how, bound):
            value = sight.figures.get(figure)
            return None if value is None else COMPARE[how](value, bound)
        case Logged():
            return any(map(condition.is_told_by, sight.events))
        case RunsOn(vm, node):
            return node in sight.runs.get(vm, ())
        case Ended(attempt, outcome):
            return sight.outcomes.get(attempt) == outcome
        case Reached(attempt, step):
            return step in sight.steps.get(attempt, ())


def read_conditions(words: Sequence[str], figures: Figures) -> tuple[tuple[Condition, ...], int]:
    """Parse conditions joined by `and`. Return them and the number of tokens consumed.

    Raises ValueError on invalid syntax.
    """
    found: list[Condition] = []
    at = 0
    while True:
        condition, taken = _condition(words[at:], figures)
        found.append(condition)
        at += taken
        if at == len(words) or words[at] != "and":
            return tuple(found), at
        at += 1


def _condition(words: Sequence[str], figures: Figures) -> tuple[Condition, int]:
    match words:
        case ["event", what, *_]:
            return Logged(int(what) if what.isdecimal() else what), 2
        case ["attempt", number, "at", step, *_] if number.isdecimal():
            if step not in STEPS:
                raise ValueError(f"unknown migration step {step!r}: {did_you_mean(step, STEPS)}")
            return Reached(int(number), step), 4
        case ["attempt", number, outcome, *_] if number.isdecimal():
            if outcome not in OUTCOMES:
                raise ValueError(
                    f"unknown migration outcome {outcome!r}: {did_you_mean(outcome, OUTCOMES)}"
                )
            return Ended(int(number), outcome), 3
        case [vm, "on", node, *_]:
            return RunsOn(vm, node), 3
        case [figure, how, bound, *_] if how in COMPARE:
            if figure not in figures:
                raise ValueError(f"unknown metric {figure!r}: {did_you_mean(figure, figures)}")
            return Comparison(figure, how, bound_of(bound, figures[figure])), 3
    said = " ".join(words[:3]) or "nothing"
    raise ValueError(
        f"invalid condition {said!r}: expected one such as {next(iter(figures))} < 3, sql01 on "
        "node1, event 1135 or attempt 1 completed"
    )


def bound_of(word: str, unit: Unit) -> float:
    """Parse a bound in the given unit. Raises ValueError on invalid syntax."""
    try:
        match unit:
            case Unit.COUNT if re.fullmatch("[0-9]{1,9}", word):
                return float(word)
            case Unit.SHARE if re.fullmatch(r"[0-9]{1,3}(\.[0-9]+)?%", word):
                return float(word.removesuffix("%")) / 100
            case Unit.TIME:
                return parse_seconds(word)
    except ValueError:
        pass
    raise ValueError(f"invalid bound {word!r}: expected {unit.value}")


def said(value: float, unit: Unit) -> str:
    """Format the value of a metric for display."""
    match unit:
        case Unit.COUNT:
            return f"{value:g}"
        case Unit.SHARE:
            return f"{value:.0%}"
        case Unit.TIME:
            return f"{value * 1000:.0f} ms" if value < 1 else f"{value:.1f} s"
