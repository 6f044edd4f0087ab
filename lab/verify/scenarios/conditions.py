"""Conditions on a cluster, which triggers wait for and expectations assert."""

import enum
import operator
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.topology.marked_yaml import did_you_mean
from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.lab_state import Placement
from protocol.names import STEPS_BY_NAME, Outcome, Step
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


MetricUnits = Mapping[str, Unit]
"""The metrics that may be compared, and the unit of each."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """A metric compared with a bound, as in `blackout < 200ms`.

    Times are in seconds and fractions range from 0 to 1.
    """

    metric: str
    operator: str
    bound: float


@dataclass(frozen=True, slots=True)
class EventLogged:
    """The event log has an event with this id, or one whose text contains this string."""

    pattern: int | str

    def matches(self, event: Mapping[str, Any]) -> bool:
        if isinstance(self.pattern, int):
            return bool(event["id"] == self.pattern)
        return self.pattern.lower() in str(event["text"]).lower()


@dataclass(frozen=True, slots=True)
class RunsOn:
    """The guest of a VM is running on this node."""

    vm: str
    node: str


@dataclass(frozen=True, slots=True)
class AttemptEnded:
    """A migration attempt has ended with this outcome."""

    attempt: int
    outcome: str


@dataclass(frozen=True, slots=True)
class StepReached:
    """A migration attempt is at this step (a value of `Step`)."""

    attempt: int
    step: str


Condition = Comparison | EventLogged | RunsOn | AttemptEnded | StepReached


@dataclass(frozen=True, slots=True)
class Sample:
    """A metric's value for one subject. It is only a lower bound if evidence is missing."""

    evidence: Evidence
    value: float


@dataclass(frozen=True, slots=True)
class Observation:
    """The cluster state against which conditions are evaluated.

    Metrics that could not be measured are absent.
    """

    metrics: Mapping[str, float]
    running_on: Placement
    events: Sequence[Mapping[str, Any]]
    outcomes: Mapping[int, str | None]
    steps: Mapping[int, Collection[str]] = field(default_factory=dict)
    """The current step of each attempt or, for a whole run, all steps that it has reached."""

    isolation_waits: tuple[str, ...] = ()
    """Sentences about the VMs that still waited for an isolated node at the end of the run."""

    samples: Mapping[str, Sequence[Sample]] = field(default_factory=dict)
    """What each metric was computed from. Like the fields below, only for a whole run."""

    events_read: int = 0
    vms: Collection[str] = ()


def evaluate(condition: Condition, observation: Observation) -> bool | None:
    """Evaluate a condition. Return None if its metric was not measured."""
    match condition:
        case Comparison(metric, comparator, bound):
            value = observation.metrics.get(metric)
            return None if value is None else COMPARE[comparator](value, bound)
        case EventLogged():
            return any(map(condition.matches, observation.events))
        case RunsOn(vm, node):
            return node in observation.running_on.get(vm, ())
        case AttemptEnded(attempt, outcome):
            return observation.outcomes.get(attempt) == outcome
        case StepReached(attempt, step):
            return step in observation.steps.get(attempt, ())


def parse_conditions(
    tokens: Sequence[str], metrics: MetricUnits
) -> tuple[tuple[Condition, ...], int]:
    """Parse conditions joined by `and`. Return them and the number of tokens consumed.

    Raises ValueError on invalid syntax.
    """
    conditions: list[Condition] = []
    position = 0
    while True:
        condition, consumed = _parse_condition(tokens[position:], metrics)
        conditions.append(condition)
        position += consumed
        if position == len(tokens) or tokens[position] != "and":
            return tuple(conditions), position
        position += 1


def _parse_condition(tokens: Sequence[str], metrics: MetricUnits) -> tuple[Condition, int]:
    match tokens:
        case ["event", pattern, *_]:
            return EventLogged(int(pattern) if pattern.isdecimal() else pattern), 2
        case ["attempt", number, "at", step, *_] if number.isdecimal():
            step = STEPS_BY_NAME[step].value if step in STEPS_BY_NAME else step
            if step not in STEPS:
                raise ValueError(f"unknown migration step {step!r}: {did_you_mean(step, STEPS)}")
            return StepReached(int(number), step), 4
        case ["attempt", number, outcome, *_] if number.isdecimal():
            if outcome not in OUTCOMES:
                raise ValueError(
                    f"unknown migration outcome {outcome!r}: {did_you_mean(outcome, OUTCOMES)}"
                )
            return AttemptEnded(int(number), outcome), 3
        case [vm, "on", node, *_]:
            return RunsOn(vm, node), 3
        case [metric, comparator, bound, *_] if comparator in COMPARE:
            if metric not in metrics:
                raise ValueError(f"unknown metric {metric!r}: {did_you_mean(metric, metrics)}")
            return Comparison(metric, comparator, parse_bound(bound, metrics[metric])), 3
    text = " ".join(tokens[:3]) or "nothing"
    raise ValueError(
        f"invalid condition {text!r}: expected one such as {next(iter(metrics))} < 3, sql01 on "
        "node1, event 1135 or attempt 1 completed"
    )


def parse_bound(token: str, unit: Unit) -> float:
    """Parse a bound in the given unit. Raises ValueError on invalid syntax."""
    try:
        match unit:
            case Unit.COUNT if re.fullmatch("[0-9]{1,9}", token):
                return float(token)
            case Unit.SHARE if re.fullmatch(r"[0-9]{1,3}(\.[0-9]+)?%", token):
                return float(token.removesuffix("%")) / 100
            case Unit.TIME:
                return parse_seconds(token)
    except ValueError:
        pass
    raise ValueError(f"invalid bound {token!r}: expected {unit.value}")


def format_metric(value: float, unit: Unit) -> str:
    """Format the value of a metric for display."""
    match unit:
        case Unit.COUNT:
            return f"{value:g}"
        case Unit.SHARE:
            return f"{value:.0%}"
        case Unit.TIME:
            return f"{value * 1000:.0f} ms" if value < 1 else f"{value:.1f} s"
