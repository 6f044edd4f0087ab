"""Performance goals and their verdicts. Goal names appear in JSON results."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.bench.benchmark import goal_evidence, not_measured, outcome
from lab.bench.experiment.stats import Spread, format_number
from lab.verify.checker.evidence import Evidence


@dataclass(frozen=True, slots=True)
class Goal:
    """A goal. `limit` is a maximum, or a minimum with `at_least`."""

    name: str
    limit: float
    unit: str = "x"
    at_least: bool = False
    worst: bool = False
    """Every sample must meet the limit, not just the median."""

    @property
    def wanted(self) -> str:
        return (
            f"{'at least' if self.at_least else 'at most'} {format_number(self.limit)} {self.unit}"
        )


@dataclass(frozen=True, slots=True)
class GoalResult:
    """The samples for a goal, or in `missing` the reason why there are none."""

    goal: Goal
    figures: Sequence[float] = ()
    missing: str = ""
    beside: str = ""
    """Additional information that does not affect the verdict."""

    incomplete: str = ""
    """Why the samples do not cover the whole goal. They can then miss it, but not meet it."""

    @property
    def figure(self) -> float:
        spread = Spread.of(self.figures)
        if self.goal.worst:
            return spread.least if self.goal.at_least else spread.most
        return spread.median

    @property
    def evidence(self) -> Evidence:
        name = self.goal.name
        if not self.figures:
            return not_measured(name, self.missing)
        limit = self.goal.limit
        is_met = self.figure >= limit if self.goal.at_least else self.figure <= limit
        return goal_evidence(
            name, len(self.figures), "samples", is_met=is_met, missing=self.incomplete
        )

    @property
    def is_met(self) -> bool:
        return outcome(self.evidence) is True

    @property
    def verdict(self) -> str:
        if reason := self.evidence.reason:
            return f"not available: {reason}"
        if self.is_met:
            return "held"
        off = abs(self.figure - self.goal.limit)
        share = f", {off / self.goal.limit * 100:.0f} %" if self.goal.limit else ""
        return f"missed by {format_number(off)} {self.goal.unit}{share}"

    @property
    def cells(self) -> tuple[str, ...]:
        goal, count = self.goal, str(len(self.figures))
        measured = f"{Spread.of(self.figures)} {goal.unit}" if self.figures else ""
        return goal.name, goal.wanted, measured, count, self.verdict, self.beside

    def as_data(self) -> dict[str, Any]:
        return {
            "name": self.goal.name,
            "wanted": self.goal.wanted,
            "figures": list(self.figures),
            "held": self.is_met,
            "verdict": self.verdict,
            "beside": self.beside,
        }


def evidence_of(results: Sequence[GoalResult]) -> list[Evidence]:
    return [each.evidence for each in results]
