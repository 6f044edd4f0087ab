"""What every report says about a finding. Findings with one cure are explained as one."""

import functools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from cli.errors import CliError
from protocol.client.gaps import Gap
from windows.rehearsal.acceptances import option_to_accept
from windows.rehearsal.advice import (
    ADVICE,
    NEEDS_THE_FAULTS_ADVICE,
    advise,
    is_terminating,
    shared_edit,
)
from windows.rehearsal.faults.case import Case
from windows.rehearsal.findings import Code, Cure, CureKey, Finding
from windows.rehearsal.results import Evidence, Results
from windows.rehearsal.run import Run, describe_place
from windows.rehearsal.subject import Subject, load_script
from windows.rehearsal.writes import Effect, has_effect, is_move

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
        if self.finding.recovery:
            yield "after", self.finding.recovery
        for other in self.related:
            yield "also", f"{other.finding.name}, when {other.fault}: {other.finding.consequence}"
        for advice in self.advice:
            yield "mend", advice
        first_gaps: dict[str, Gap] = {}  # a script may meet one gap on dozens of lines
        for gap in self.evidence.run.gaps:
            if gap.kind != "not-on-windows":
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
    cures = _cures(results, leader)
    edits = {_shared_edit(results, finding) for finding, _ in cures.values()} - {""}
    return all(
        key in cures or _shared_edit(results, finding) in edits
        for key, (finding, _) in _cures(results, evidence).items()
    )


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
    cures = _cures(results, evidence)
    all_cures = {
        key: cure for each in related for key, cure in _cures(results, each).items()
    } | cures
    edits = [_shared_edit(results, finding) for finding, _ in all_cures.values()]
    advice = []
    for finding, case in cures.values():
        edit = _shared_edit(results, finding)
        advice.append(
            edit if edit and edits.count(edit) > 1 else advice_for(results, finding, case)
        )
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
    if _should_go_on(results, finding):
        return ADVICE[Cure.GO_ON]
    source = _source_of(results, finding)
    advice = advise(finding, source, results.personality)
    if case is None or finding.cure not in NEEDS_THE_FAULTS_ADVICE:
        return advice
    is_followed = (
        "-ErrorAction Stop" in case.advice and case.call and is_terminating(case.call, source)
    )
    return advice if is_followed else f"{case.advice} {advice}"


def _shared_edit(results: Results, finding: Finding) -> str:
    if _should_go_on(results, finding):
        return ADVICE[Cure.GO_ON]
    return shared_edit(finding, _source_of(results, finding))


def _should_go_on(results: Results, finding: Finding) -> bool:
    """To stop at the first error would leave the other VMs running, or without a backup."""
    is_only_silent = finding.code is Code.FALSE_SUCCESS and finding.cure is Cure.STOP_ON_ERROR
    return is_only_silent and results.clean is not None and _is_shutdown_or_backup(results.clean)


def _is_shutdown_or_backup(clean: Run) -> bool:
    """Of several VMs or hosts. A script that empties a node first must stop if that fails."""
    if any(is_move(call) or has_effect(call, Effect.PAUSE_NODE) for call in clean.changes):
        return False
    targets = {
        name.lower()
        for name, vm in clean.before.vms.items()
        if vm.is_running and not clean.after.vms.get(name, vm).is_running
    }
    for call in clean.changes:
        if has_effect(call, Effect.EXPORT, Effect.CHECKPOINT, Effect.POWER_OFF_NODE):
            targets.update(name.lower() for name in (*call.vms, *call.nodes))
    return len(targets) > 1


def _source_of(results: Results, finding: Finding) -> str:
    place = finding.ignored.place if finding.ignored else finding.place
    if place.script == results.subject.path:
        return results.subject.text
    return "\n".join([results.subject.text, *source_lines(results.subject, place.script)])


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
