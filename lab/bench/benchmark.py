"""What every benchmark receives and returns."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.bench.experiment.labs import OWN_LAB, LabChoice
from lab.bench.experiment.stats import Note
from lab.report.page import Section, Table
from lab.verify.checker.evidence import Evidence, overall_verdict
from lab.verify.checker.finding import Verdict

DEFAULT_ROUNDS = 10


@dataclass(frozen=True, slots=True)
class Options:
    memory_bytes: int
    rounds: int
    folder: Path
    """A temporary folder for this benchmark alone."""

    note: Note
    has_chosen_rounds: bool = False
    lab: LabChoice = OWN_LAB
    save: "Callable[[PartResult, float], None]" = lambda result, share: None
    """Takes the result so far, and the share of the work that is done."""


@dataclass(frozen=True, slots=True)
class PartResult:
    """A benchmark's JSON data and terminal tables. Without `sections`, the report shows those."""

    data: Any
    tables: Sequence[Table]
    sections: Sequence[Section] = ()
    evidence: Sequence[Evidence] = ()
    """On each goal, and on each case that could not be measured."""

    conclusion: str = ""
    """Sentences for the top of the report, one on a line."""

    failure: str = ""
    """An error that makes the command fail once the other benchmarks have run."""

    @property
    def goals(self) -> dict[str, bool | None]:
        """The outcome by name. Of several goals with one name, the worst decides."""
        names = (each.subject for each in self.evidence)
        return {
            name: outcome(*(each for each in self.evidence if each.subject == name))
            for name in names
        }


@dataclass(frozen=True, slots=True)
class Benchmark:
    run: Callable[[Options], PartResult]
    about: str
    minutes: int
    """A rough time with the default options, on two processors."""

    needs: str = ""
    usual_rounds: int = DEFAULT_ROUNDS
    rounds_max: int | None = None
    experiment: str = ""
    """The built-in experiment that is the whole benchmark. Its file sets the memory."""

    missing_requirement: Callable[[], str | None] = lambda: None

    def estimate_s(self, rounds: int | None = None) -> float:
        rounds = rounds or self.usual_rounds
        most = self.rounds_max or max(rounds, self.usual_rounds)
        return 60 * self.minutes * min(rounds, most) / min(self.usual_rounds, most)


def goal_evidence(
    goal: str, examined: int, unit: str, *, is_met: bool, missing: str = ""
) -> Evidence:
    """Return the evidence on a goal. With nothing examined, `is_met` does not make it hold."""
    return Evidence(
        subject=goal, examined=examined, unit=unit, violations=int(not is_met), missing=missing
    )


def not_measured(goal: str, reason: str = "") -> Evidence:
    return Evidence(subject=goal, examined=0, unit="samples", missing=reason)


def outcome(*evidence: Evidence) -> bool | None:
    """Return whether a goal was met, or None if it was not checked."""
    return {Verdict.HOLDS: True, Verdict.VIOLATED: False}.get(overall_verdict(evidence))


def verdict_text(evidence: Evidence, met: str = "held", missed: str = "missed") -> str:
    return {True: met, False: missed, None: f"not checked: {evidence.reason}"}[outcome(evidence)]
