"""The results of a rehearsal, from which all its reports are made."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, field

from lab.rehearsal.faults.case import Case
from lab.rehearsal.judge import Code, Finding
from lab.rehearsal.plan import rank
from lab.rehearsal.run import Place, Run
from lab.rehearsal.subject import Subject
from lab.scenarios.expectations import Verdict
from lab.scenarios.results import worst_verdict


@dataclass(frozen=True, slots=True, kw_only=True)
class CaseResult:
    case: Case
    findings: Sequence[Finding] = ()
    reason: str = ""
    """Why the case is inconclusive."""

    exit_code: int | None = None
    seconds: float = 0.0

    @property
    def verdict(self) -> Verdict:
        if any(not finding.is_warning for finding in self.findings):
            return Verdict.FAIL
        return Verdict.INCONCLUSIVE if self.reason else Verdict.PASS

    @property
    def outcome(self) -> str:
        if self.findings:
            return ", ".join(finding.code for finding in self.findings)
        return self.reason or ("succeeded" if self.exit_code == 0 else "stopped and said so")


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """A finding that has repeated, with the case and the run that showed it."""

    finding: Finding
    case: Case
    run: Run


@dataclass(kw_only=True)
class Results:
    """Only the runs of distinct findings are kept, so memory does not grow with the cases."""

    subject: Subject
    options: Sequence[str] = ()
    """The options that a command needs to repeat a case."""

    clean: Run | None = None
    reason: str = "the rehearsal was stopped before its end"
    """Why the rehearsal as a whole cannot pass."""

    cases: list[CaseResult] = field(default_factory=list)
    evidence: dict[tuple[Code, Place], Evidence] = field(default_factory=dict)
    seconds: float = 0.0

    @property
    def verdict(self) -> Verdict:
        if self.clean is None or self.clean.gaps:  # a gap may be the cause of a finding
            return Verdict.INCONCLUSIVE
        own = Verdict.INCONCLUSIVE if self.reason else Verdict.PASS
        return worst_verdict([own, *(result.verdict for result in self.cases)])

    @property
    def findings(self) -> list[Evidence]:
        """The gravest first."""

        def order(evidence: Evidence) -> tuple[int, int]:
            return list(Code).index(evidence.finding.code), rank(evidence.case)

        return sorted(self.evidence.values(), key=order)

    def other_cases(self, evidence: Evidence) -> list[str]:
        """Return the names of the other cases that have the same finding on the same line."""
        return [
            result.case.name
            for result in self.cases
            if result.case is not evidence.case
            and any(finding.key == evidence.finding.key for finding in result.findings)
        ]

    def repeat_command(self, case: Case) -> str:
        arguments = ["--", *self.subject.arguments] if self.subject.arguments else []
        options = [*self.options, "--case", case.name]
        return shlex.join(["hvlab", "rehearse", self.subject.name, *options, *arguments])
