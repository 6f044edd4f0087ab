"""The report of `hvlab whatif` as one HTML page, for a reader who has never seen hvlab."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date

from lab.report.templating import render
from lab.scenarios.expectations import Verdict
from lab.scenarios.results import worst_verdict
from lab.scenarios.whatif import report, summary
from lab.scenarios.whatif.answers import Answer
from lab.scenarios.whatif.cases import Scope
from lab.scenarios.whatif.memory import gib
from lab.scenarios.whatif.unknowns import describe
from lab.topology.memory import usable_bytes
from lab.topology.topology import Topology
from protocol.windows.personalities import Personality

VERDICTS = {Verdict.PASS: "Passes", Verdict.FAIL: "Fails", Verdict.INCONCLUSIVE: "Unknown"}


@dataclass(frozen=True, slots=True)
class Bar:
    """One node's memory, in bytes."""

    total: int
    usable: int
    demand: int
    state: str
    """Empty for a node that is in service."""


@dataclass(frozen=True, slots=True)
class Chart:
    """Each member's memory before and after one case."""

    answer: Answer
    bars: dict[str, tuple[Bar, Bar]]

    @property
    def scale(self) -> int:
        sizes = [max(bar.total, bar.demand) for pair in self.bars.values() for bar in pair]
        return max([*sizes, self.answer.memory_down])


@dataclass(frozen=True, slots=True)
class Section:
    """The answer, the fixes and the chart of one scope."""

    title: str
    text: str
    verdict: Verdict
    fixes: list[report.Fix]
    chart: Chart | None


def render_html(topology: Topology, answers: Sequence[Answer], today: date) -> str:
    """Return the complete HTML document."""
    return render(
        "scenarios/whatif/report.html",
        name=topology.name,
        release=Personality(topology.personality).release.title,
        today=today,
        sections=_sections(topology, answers),
        verdicts=VERDICTS,
        gib=gib,
        answers=answers,
        overview=report.overview(answers),
        vm_rows=_vm_rows,
        times=report.TIMES,
        not_simulated=report.not_modelled(topology, answers),
        not_carried_over=list(map(describe, topology.not_carried_over)),
    )


def _sections(topology: Topology, answers: Sequence[Answer]) -> list[Section]:
    fixes = report.fixes(topology, answers)
    sections: list[Section] = []
    for scope, text in summary.paragraphs(topology, answers).items():
        of_scope = summary.within(answers, scope)
        listed = fixes[scope]
        if not sections and scope is not Scope.SINGLE:
            listed = fixes[Scope.SINGLE] + listed  # what is broken now
        shown = None if scope is Scope.STORAGE else summary.example(of_scope)
        if shown is None and scope is Scope.SINGLE:
            shown = _tightest(topology, of_scope)
        verdict = worst_verdict(answer.verdict for answer in of_scope)
        chart = None if shown is None else Chart(shown, _bars(topology, shown))
        sections.append(Section(report.TITLES[scope], text, verdict, listed, chart))
    return sections


def _tightest(topology: Topology, answers: Sequence[Answer]) -> Answer | None:
    """Return the case that leaves the fullest node, if possible the failure of a node."""

    def tightness(answer: Answer) -> tuple[bool, float]:
        shares = (
            demand / max(1, usable_bytes(topology.nodes[node]))
            for node, demand in answer.memory_after.items()
        )
        return bool(answer.case.failed_nodes), max(shares, default=0.0)

    return max((answer for answer in answers if answer.memory_before), key=tightness, default=None)


def _bars(topology: Topology, answer: Answer) -> dict[str, tuple[Bar, Bar]]:
    condition, case, bars = topology.condition, answer.case, {}
    before = dict.fromkeys(condition.down, "down") | dict.fromkeys(condition.paused, "paused")
    after = before | {case.drained: "drained"}
    after |= {node: "stopped" for node in topology.members_up if node not in answer.members}
    after |= dict.fromkeys(case.failed_nodes, "failed")
    for name in topology.members:
        total, usable = topology.nodes[name].memory, usable_bytes(topology.nodes[name])
        bars[name] = (
            Bar(total, usable, answer.memory_before.get(name, 0), before.get(name, "")),
            Bar(total, usable, answer.memory_after.get(name, 0), after.get(name, "")),
        )
    return bars


def _vm_rows(answer: Answer) -> list[tuple[str, str, str, str]]:
    """Return the name, target, downtime and findings of each VM that the case concerns."""
    causes: dict[str, list[str]] = {}
    for finding in answer.findings:
        if finding.vm:
            causes.setdefault(finding.vm, []).append(finding.cause)
    downtimes = {vm: report.format_down(seconds) for vm, seconds in answer.down_s.items()}
    downtimes |= dict.fromkeys(answer.stay_down, "stays down")
    return [
        (vm, answer.moved_to.get(vm, "-"), downtimes.get(vm, "-"), " ".join(causes.get(vm, ())))
        for vm in sorted({*answer.moved_to, *downtimes, *causes})
    ]
