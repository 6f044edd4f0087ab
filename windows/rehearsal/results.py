"""The results of a rehearsal, from which all its reports are made."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, field

from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.results import worst_verdict
from protocol.windows.personalities import Personality
from windows.rehearsal.acceptances import Acceptances
from windows.rehearsal.diagnosis import Diagnosis, merge_options
from windows.rehearsal.faults.case import Case, NotTried
from windows.rehearsal.findings import Code, Finding, Key
from windows.rehearsal.history import describe_history
from windows.rehearsal.outline import Command, Outline, Reached
from windows.rehearsal.plan import rank
from windows.rehearsal.run import Run
from windows.rehearsal.stubs import Stubs
from windows.rehearsal.subject import Subject

CLEAN = "clean"
"""The name of the clean run, where a case has its name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CaseResult:
    case: Case
    findings: Sequence[Finding] = ()
    reason: str = ""
    """Why the case is inconclusive."""

    exit_code: int | None = None
    seconds: float = 0.0

    @property
    def outcome(self) -> str:
        if self.findings:
            return ", ".join(dict.fromkeys(finding.code for finding in self.findings))
        return self.reason or ("succeeded" if self.exit_code == 0 else "stopped and said so")


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """A finding that has repeated, with the case and the run that showed it."""

    finding: Finding
    case: Case | None
    """None for harm in the clean run."""

    run: Run

    @property
    def case_name(self) -> str:
        return self.case.name if self.case else CLEAN

    @property
    def fault(self) -> str:
        if self.case is not None:
            return self.case.description
        nights = self.run.earlier_nights
        return "the cluster is healthy" + (f", {describe_history(nights)}" if nights else "")


@dataclass(kw_only=True)
class Results:
    """Only the runs of distinct findings are kept, so memory does not grow with the cases."""

    subject: Subject
    personality: Personality
    topology: str
    """The file or the built-in name, as the user gave it."""

    is_strict: bool = False
    options: Sequence[str] = ()
    """The options that a command needs to repeat a case."""

    stubs: Stubs = field(default_factory=Stubs)
    acceptances: Acceptances = field(default_factory=Acceptances)

    outline: Outline = field(default_factory=Outline)
    reached: set[Reached] = field(default_factory=set)
    """By any run."""

    clean: Run | None = None
    diagnosis: Diagnosis | None = None
    """Why the clean run was refused."""

    reason: str = "the rehearsal was stopped before its end"
    """Why the rehearsal as a whole cannot pass."""

    cases: list[CaseResult] = field(default_factory=list)
    evidence: dict[Key, Evidence] = field(default_factory=dict)
    not_tried: list[NotTried] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    """Sentences about how the rehearsal ran, for every report."""

    seconds: float = 0.0

    @property
    def windows(self) -> str:
        return f"Windows Server {self.personality.release.title}"

    @property
    def lab(self) -> str:
        strictness = " (strict)" if self.is_strict else ""
        return f"{self.windows}{strictness}, topology {self.topology}"

    @property
    def verdict(self) -> Verdict:
        """Harm that is known outweighs whatever is still unknown."""
        if any(self.is_failure(evidence.finding) for evidence in self.evidence.values()):
            return Verdict.FAIL
        own = Verdict.INCONCLUSIVE if self.reason or self.clean is None else Verdict.PASS
        return worst_verdict([own, *map(self.verdict_of, self.cases)])

    def verdict_of(self, result: CaseResult) -> Verdict:
        if any(map(self.is_failure, result.findings)):
            return Verdict.FAIL
        return Verdict.INCONCLUSIVE if result.reason else Verdict.PASS

    def is_failure(self, finding: Finding) -> bool:
        return not finding.is_warning and not self.acceptance_of(finding)

    def acceptance_of(self, finding: Finding) -> str:
        """Return the user's reason for accepting a finding, or ""."""
        return self.acceptances.reason_for(finding.name)

    @property
    def findings(self) -> list[Evidence]:
        """The gravest first, and among those the likeliest."""

        def order(evidence: Evidence) -> tuple[int, int, int]:
            likelihood = rank(evidence.case) if evidence.case else -1
            return list(Code).index(evidence.finding.code), likelihood, evidence.finding.place.line

        return sorted(self.evidence.values(), key=order)

    @property
    def never_ran(self) -> list[Command]:
        """The changing commands that no run has reached."""
        return [command for command in self.outline.commands if not command.is_among(self.reached)]

    def repeat_command(self, case_name: str) -> str:
        return self._command(["--case", case_name])

    @property
    def next_command(self) -> str:
        """What to try after a clean run that was refused, or ""."""
        diagnosis = self.diagnosis
        if diagnosis is None:
            return ""
        if self._lacks_nodes_in_topology:
            return self._command([])
        if diagnosis.suggests_static_check and not self.subject.is_program:
            return shlex.join(["hvlab", "shell", "--check", self.subject.path])
        return self._command(diagnosis.options, diagnosis.arguments)

    @property
    def preparation(self) -> str:
        """What the user must do before `next_command`, or ""."""
        if self._lacks_nodes_in_topology:
            return "give --topology a file that has the script's nodes"
        return self.diagnosis.preparation if self.diagnosis else ""

    @property
    def _lacks_nodes_in_topology(self) -> bool:
        """`--node-names` is only for the default topology."""
        options = self.diagnosis.options if self.diagnosis else ()
        return "--node-names" in options and "--topology" in self.options

    def _command(self, options: Sequence[str], arguments: Sequence[str] = ()) -> str:
        words = ["hvlab", "rehearse", self.subject.name, *merge_options(self.options, options)]
        if arguments := [*self.subject.arguments, *arguments]:
            words += ["--", *arguments]
        return shlex.join(words)
