"""The rule for every judge: a verdict follows from what was examined.

A judge never states a verdict. It reports its evidence on each VM, disk or migration, and the
verdict is derived, so that nothing can pass without having been examined.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from lab.verify.checker.finding import Counterexample, Verdict


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """What a judge has examined of one subject, such as a VM, a disk or a migration."""

    subject: str
    examined: int
    unit: str
    """What `examined` counts, in the plural."""

    violations: int = 0
    missing: str = ""
    """Why some or all of the subject could not be examined."""

    is_expected: bool = False
    """What is missing follows from what the user asked for, as when a revert discards writes."""

    is_pending: bool = False
    """The cluster does not match the model yet, and a longer record would decide."""

    counterexamples: tuple[Counterexample, ...] = ()
    """The violations, if a run record shows them."""

    @property
    def verdict(self) -> Verdict:
        if self.violations:
            return Verdict.VIOLATED
        if self.missing or self.examined <= 0:
            return Verdict.NOT_CHECKED
        return Verdict.HOLDS

    @property
    def reason(self) -> str:
        """Why the subject was not checked, or nothing if it was."""
        if self.verdict is not Verdict.NOT_CHECKED:
            return ""
        return self.missing or f"there were no {self.unit} to examine"

    def as_data(self) -> dict[str, Any]:
        return {
            "subject": self.subject,
            "verdict": self.verdict.value,
            "examined": self.examined,
            "unit": self.unit,
            "why": self.reason,
        }


def evidence_on(
    subject: str,
    examined: int,
    unit: str,
    violations: Iterable[Counterexample] = (),
    missing: str = "",
    *,
    is_expected: bool = False,
    is_pending: bool = False,
) -> Evidence:
    """Return the evidence of a rule that has found these violations in a run record."""
    counterexamples = tuple(violations)
    return Evidence(
        subject=subject,
        examined=examined,
        unit=unit,
        violations=len(counterexamples),
        missing=missing,
        is_expected=is_expected,
        is_pending=is_pending,
        counterexamples=counterexamples,
    )


def overall_verdict(evidence: Iterable[Evidence]) -> Verdict:
    """Return the verdict on all subjects. The evidence on one never vouches for another."""
    verdicts = {each.verdict for each in evidence}
    if Verdict.VIOLATED in verdicts:
        return Verdict.VIOLATED
    return Verdict.HOLDS if verdicts == {Verdict.HOLDS} else Verdict.NOT_CHECKED
