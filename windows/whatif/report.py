"""What both reports of `hvlab whatif` say, and the report as text."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from lab.report.page import Table
from lab.topology.topology import Topology
from lab.verify.simulation.topology.model import left_out, name_list
from protocol.units import plural
from windows.whatif import summary
from windows.whatif.answers import Answer
from windows.whatif.cases import SAMPLES, Case, Scope, all_cases, cases_of
from windows.whatif.findings import condition_findings
from windows.whatif.remedies import Finding, Level, Remedy
from windows.whatif.unknowns import describe

TIMES = (
    "A VM is down from its last step to the start of its new copy. That includes detecting the "
    "failure, the wait for an isolated node, the volumes' recovery and start delays. It does not "
    "include the guest's boot, or the time to copy or save memory. Live migrations count as 0."
)
ALWAYS_LEFT_OUT = (
    "A failed node loses power and does not return. Retries after several minutes are not awaited.",
    "A file share or cloud witness is reached over the networks with a gateway or with clients, "
    "and is at none of the sites. The adapters of a team lead to different physical switches.",
    "A drained node keeps running, and keeps its vote. A failed volume is taken offline.",
    "Not tried: other pairs of failures, a cut between sites, parts that are slow, a lack of "
    "processor time, and failures of Active Directory, DNS or a file server.",
)
CAUSES_SHOWN = 8
TITLES = {
    Scope.SINGLE: "One failure or drain",
    Scope.MULTIPLE: "Several parts out at once",
    Scope.STORAGE: "The loss of storage",
}


def not_tried(topology: Topology, answers: Sequence[Answer]) -> list[Case]:
    tried = {answer.case.name for answer in answers}
    return [case for case in all_cases(topology) if case.name not in tried]


def not_modelled(topology: Topology, answers: Sequence[Answer]) -> list[str]:
    usual = {case.name for case in cases_of(topology)}
    by_reason: dict[str, list[str]] = {}
    for case in not_tried(topology, answers):
        reason = "Only some cases were asked for" if case.name in usual else SAMPLES[case.kind]
        by_reason.setdefault(reason, []).append(case.name)
    lines = [f"{reason}. Not tried: {name_list(names)}." for reason, names in by_reason.items()]
    if len(topology.members_up) == 2:
        lines.append("Not tried: a failure while the other node is drained, which leaves no node.")
    if not topology.sites:
        lines.append("Not tried: the failure of a site, because the topology names none.")
    return [*lines, *left_out(topology), *ALWAYS_LEFT_OUT]


@dataclass(slots=True)
class Fix:
    """The findings of one scope with one level and remedy. Today's condition has no case."""

    level: Level
    code: str
    remedy: Remedy
    scope: Scope
    findings: list[tuple[Case | None, Finding]] = field(default_factory=list)

    @property
    def cases(self) -> list[Case]:
        return list({case.name: case for case, _ in self.findings if case}.values())

    @property
    def commands(self) -> list[str]:
        return list(filter(None, dict.fromkeys(finding.command for _, finding in self.findings)))

    @property
    def is_urgent(self) -> bool:
        """Whether it is broken now, or fails a case."""
        return self.level is Level.FAIL or not self.cases

    @property
    def label(self) -> str:
        return "Remedy" if self.remedy.is_cure else "Advice"

    @property
    def rank(self) -> tuple[bool, int, bool, bool, bool, int]:
        """What is broken now, then by level, by how common the event is, and by the damage."""
        return (
            bool(self.cases),
            list(Level).index(self.level),
            not any(case.is_everyday for case in self.cases),
            self.code != "no-quorum",
            self.code == "short-of-memory",  # such a VM still runs
            -len({finding.vm for _, finding in self.findings}),
        )

    def causes(self, *, with_cases: bool) -> list[str]:
        """Return a line for each cause, with the VMs that it concerns."""
        by_cause: dict[str, list[tuple[Case | None, Finding]]] = {}
        for case, finding in self.findings:
            by_cause.setdefault(finding.cause, []).append((case, finding))
        lines = []
        for cause, pairs in by_cause.items():
            cases = name_list(dict.fromkeys(case.name for case, _ in pairs if case and with_cases))
            vms = name_list(dict.fromkeys(finding.vm for _, finding in pairs if finding.vm))
            subject = f"{vms} ({cases})" if vms and cases else vms or cases
            lines.append(f"{subject}: {cause}" if subject else cause)
        return lines


def fixes(topology: Topology, answers: Sequence[Answer]) -> dict[Scope, list[Fix]]:
    """Return what to do in each scope, the most important first.

    What a single failure has shown is not repeated for several at once.
    """
    groups: dict[tuple[Scope, Level, str, Remedy], Fix] = {}
    first_scopes: dict[tuple[Level, str, Remedy, str | None], Scope] = {}
    pairs: list[tuple[Case | None, Finding]] = [
        (None, finding) for finding in condition_findings(topology)
    ]
    for answer in sorted(answers, key=lambda answer: answer.case.scope):
        pairs += [(answer.case, finding) for finding in answer.findings]
    for case, finding in pairs:
        scope = case.scope if case else Scope.SINGLE
        key = (finding.level, finding.code, finding.remedy)
        if first_scopes.setdefault((*key, finding.vm), scope) is scope:
            groups.setdefault((scope, *key), Fix(*key, scope)).findings.append((case, finding))
    ranked = sorted(groups.values(), key=lambda fix: fix.rank)
    return {scope: [fix for fix in ranked if fix.scope is scope] for scope in Scope}


def overview(answers: Sequence[Answer]) -> Table:
    columns = ("Case", "Verdict", "Quorum", "Moved", "Interrupted", "Longest", "Stay down")
    rows = [
        (
            answer.case.name,
            answer.verdict.value,
            {True: "holds", False: "lost", None: "unknown"}[answer.has_quorum],
            *(
                ("-",) * 4
                if answer.has_quorum is None
                else (
                    str(len(answer.moved_to)),
                    str(len(answer.down_s)),
                    format_down(max(answer.down_s.values())) if answer.down_s else "-",
                    str(len(answer.stay_down)),
                )
            ),
        )
        for answer in answers
    ]
    return Table("", columns, rows)


def format_down(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds >= 10 else f"{seconds:.1f} s"


def totals(topology: Topology, answers: Sequence[Answer]) -> str:
    counts = Counter(answer.verdict.value for answer in answers)
    verdicts = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
    return (
        f"{topology.name} under {topology.personality}, {plural(len(answers), 'case')}: {verdicts}"
    )


def _table_lines(table: Table) -> Iterator[str]:
    rows = (table.columns, *table.rows)
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  ".join(map(str.ljust, row, widths)).rstrip()


def _fix_lines(fix: Fix) -> Iterator[str]:
    lines = fix.causes(with_cases=True)
    yield f"\n{fix.level}: {fix.code} ({fix.remedy.heading})"
    yield from (f"  {line}" for line in lines[:CAUSES_SHOWN])
    if len(lines) > CAUSES_SHOWN:
        yield f"  and {len(lines) - CAUSES_SHOWN} more: see --json or --html"
    yield f"  {fix.label}: {fix.remedy.text}"
    yield from (f"  For example: {command}" for command in fix.commands[:1])


def text_lines(topology: Topology, answers: Sequence[Answer]) -> Iterator[str]:
    yield from summary.paragraphs(topology, answers).values()
    for scope, listed in fixes(topology, answers).items():
        of_scope = summary.within(answers, scope)
        if of_scope:
            yield f"\n{TITLES[scope]}:"
            yield from _table_lines(overview(of_scope))
        if scope is Scope.MULTIPLE and of_scope and summary.within(answers, Scope.SINGLE):
            yield "Causes that are listed above are not repeated."
        for fix in listed:
            yield from _fix_lines(fix)
    yield f"\n{TIMES}\n\nNot simulated:"
    yield from (f"  {line}" for line in not_modelled(topology, answers))
    if topology.not_carried_over:
        yield "\nNot carried over from the real cluster:"
        yield from (f"  {describe(difference)}" for difference in topology.not_carried_over)
    yield f"\n{totals(topology, answers)}"
