"""What a script says of a cluster: conditions, which triggers wait for and expectations demand."""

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
    """How the bound of a figure is written."""

    COUNT = "a number, such as 3"
    SHARE = "a share, such as 40%"
    TIME = "a time, such as 200ms or 30s"


Figures = Mapping[str, Unit]
"""Which figures may be compared, and how their bounds are written."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """A figure beside a bound, as in `blackout < 200ms`; times in seconds, shares from 0 to 1."""

    figure: str
    how: str
    bound: float


@dataclass(frozen=True, slots=True)
class Logged:
    """An event of the log, by its id or by words of its text."""

    what: int | str

    def is_told_by(self, event: Mapping[str, Any]) -> bool:
        if isinstance(self.what, int):
            return bool(event["id"] == self.what)
        return self.what.lower() in str(event["text"]).lower()


@dataclass(frozen=True, slots=True)
class RunsOn:
    """The guest of a VM makes steps on a node."""

    vm: str
    node: str


@dataclass(frozen=True, slots=True)
class Ended:
    """An attempt of a migration has this outcome."""

    attempt: int
    outcome: str


@dataclass(frozen=True, slots=True)
class Reached:
    """An attempt of a migration is at this step, one of S1 to S14."""

    attempt: int
    step: str


Condition = Comparison | Logged | RunsOn | Ended | Reached


@dataclass(frozen=True, slots=True)
class Sight:
    """What is seen of a cluster at one look; a figure that nobody could measure is not there."""

    figures: Mapping[str, float]
    runs: Places
    events: Sequence[Mapping[str, Any]]
    outcomes: Mapping[int, str | None]
    steps: Mapping[int, Collection[str]] = field(default_factory=dict)
    """Where each attempt is; of a whole run, where it has been."""


def holds(condition: Condition, sight: Sight) -> bool | None:
    """Whether it is so; None if that cannot be told."""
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
    """Conditions joined by `and`, and how many of the words they take; ValueError names what is
    none.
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
                raise ValueError(f"no attempt is at {step!r}: {did_you_mean(step, STEPS)}")
            return Reached(int(number), step), 4
        case ["attempt", number, outcome, *_] if number.isdecimal():
            if outcome not in OUTCOMES:
                raise ValueError(f"no attempt is {outcome!r}: {did_you_mean(outcome, OUTCOMES)}")
            return Ended(int(number), outcome), 3
        case [vm, "on", node, *_]:
            return RunsOn(vm, node), 3
        case [figure, how, bound, *_] if how in COMPARE:
            if figure not in figures:
                raise ValueError(f"there is no figure {figure!r}: {did_you_mean(figure, figures)}")
            return Comparison(figure, how, bound_of(bound, figures[figure])), 3
    said = " ".join(words[:3]) or "nothing"
    raise ValueError(
        f"{said!r} is no condition: write one like {next(iter(figures))} < 3, sql01 on node1,"
        " event 1135 or attempt 1 completed"
    )


def bound_of(word: str, unit: Unit) -> float:
    """The bound as a number; ValueError says how one of this unit is written."""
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
    raise ValueError(f"{word!r} is no bound here: write {unit.value}")


def said(value: float, unit: Unit) -> str:
    """A figure as people read it."""
    match unit:
        case Unit.COUNT:
            return f"{value:g}"
        case Unit.SHARE:
            return f"{value:.0%}"
        case Unit.TIME:
            return f"{value * 1000:.0f} ms" if value < 1 else f"{value:.1f} s"
