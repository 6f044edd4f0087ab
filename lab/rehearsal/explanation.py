"""What every report says about a finding. Findings with one cure are explained as one."""

import functools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from cli.errors import CliError
from hvlab.gaps import Gap
from lab.rehearsal.acceptances import option_to_accept
from lab.rehearsal.advice import NEEDS_THE_FAULTS_ADVICE, advise
from lab.rehearsal.faults.case import Case
from lab.rehearsal.findings import CureKey, Finding
from lab.rehearsal.results import Evidence, Results
from lab.rehearsal.run import describe_place
from lab.rehearsal.subject import Subject, load_script

SOURCE_CHARACTERS_MAX = 200
CASES_NAMED_MAX = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class Explanation:
    evidence: Evidence
    source: str
    """The text of the finding's line, or ""."""

    advice: Sequence[str]
    """One for each cure: a line may do the same harm for several reasons."""

    related: Sequence[Evidence]
    """The lesser findings that this advice cures too."""

    other_cases: Sequence[str]
    repeat: str
    acceptance: str
    """The user's reason for accepting the finding, or ""."""

    @property
    def finding(self) -> Finding:
        return self.evidence.finding

    @property
    def title(self) -> str:
        remark = " (accepted)" if self.acceptance else " (warning)" * self.finding.is_warning
        return f"{self.finding.code}{remark} at {describe_place(self.finding.place)}"

    @property
    def heading(self) -> str:
        return f"{self.title}: {self.source}" if self.source else self.title

    @property
    def accept(self) -> str:
        """The options that accept this finding and the related ones, or "" if none is needed."""
        findings = [each.finding for each in (self.evidence, *self.related)]
        names = [finding.name for finding in findings if not finding.is_warning]
        return "" if self.acceptance else " ".join(map(option_to_accept, names))

    def rows(self) -> Iterator[tuple[str, str]]:
        """Yield a label and a text for each fact."""
        yield "when", self.evidence.fault
        if self.finding.ignored:
            yield "ignored", str(self.finding.ignored)
        yield "then", self.finding.consequence
        for other in self.related:
            yield "also", f"{other.finding.name}, when {other.fault}: {other.finding.consequence}"
        for advice in self.advice:
            yield "mend", advice
        first_gaps: dict[str, Gap] = {}  # a script may meet one gap on dozens of lines
        for gap in self.evidence.run.gaps:
            first_gaps.setdefault(gap.name, gap)
        for gap in first_gaps.values():
            yield "gap", f"this may depend on a gap of hvlab: {gap}"
        if others := self.other_cases:
            rest = len(others) - CASES_NAMED_MAX
            yield "also in", ", ".join(others[:CASES_NAMED_MAX]) + f" and {rest} more" * (rest > 0)
        yield "repeat", self.repeat
        if self.accept:
            yield "accept", self.accept
        if self.acceptance:
            yield "reason", self.acceptance


def explain(results: Results) -> list[Explanation]:
    """Return one explanation for each finding that no graver one's advice cures."""
    groups: list[list[Evidence]] = []
    for evidence in results.findings:
        leader = next(
            (group for group in groups if _is_cured_by(results, evidence, group[0])), None
        )
        if leader is None:
            groups.append([evidence])
        else:
            leader.append(evidence)
    return [_explain(results, group[0], group[1:]) for group in groups]


def _is_cured_by(results: Results, evidence: Evidence, leader: Evidence) -> bool:
    if results.acceptance_of(evidence.finding) or results.acceptance_of(leader.finding):
        return False
    return _cures(results, evidence).keys() <= _cures(results, leader).keys()


def _cures(results: Results, evidence: Evidence) -> dict[CureKey, tuple[Finding, Case | None]]:
    """Return each cure that a finding needs in some case, with the first such case."""
    cures = {evidence.finding.cure_key: (evidence.finding, evidence.case)}
    for result in results.cases:
        for finding in result.findings:
            if finding.key == evidence.finding.key:
                cures.setdefault(finding.cure_key, (finding, result.case))
    return cures


def _explain(results: Results, evidence: Evidence, related: list[Evidence]) -> Explanation:
    place = evidence.finding.place
    lines = source_lines(results.subject, place.script)
    source = lines[place.line - 1].strip() if 0 < place.line <= len(lines) else ""
    keys = {each.finding.key for each in (evidence, *related)}
    advice = [advice_for(results, *cure) for cure in _cures(results, evidence).values()]
    return Explanation(
        evidence=evidence,
        source=source[:SOURCE_CHARACTERS_MAX],
        advice=list(dict.fromkeys(advice)),
        related=related,
        other_cases=[
            result.case.name
            for result in results.cases
            if result.case is not evidence.case
            and any(finding.key in keys for finding in result.findings)
        ],
        repeat=results.repeat_command(evidence.case_name),
        acceptance=results.acceptance_of(evidence.finding),
    )


def advice_for(results: Results, finding: Finding, case: Case | None) -> str:
    place = finding.ignored.place if finding.ignored else finding.place
    source = "\n".join([results.subject.text, *source_lines(results.subject, place.script)])
    advice = advise(finding, source, results.personality)
    if case is not None and finding.cure in NEEDS_THE_FAULTS_ADVICE:
        return f"{case.advice} {advice}"
    return advice


def source_lines(subject: Subject, script: str) -> list[str]:
    """Return the lines of the script, or of a module or another file that it has run."""
    if not script:
        return []
    return subject.lines if script == subject.path else _read_lines(script)


@functools.cache
def _read_lines(script: str) -> list[str]:
    """A file on a lab's drive has gone with its lab."""
    try:
        return load_script(script, ()).lines if Path(script).is_file() else []
    except CliError:
        return []
