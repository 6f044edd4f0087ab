"""The report of `hvlab whatif` as one HTML page, for a reader who has never seen hvlab."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date

from lab.report.page import TONES, Page, Summary, Tone, render_page
from lab.topology.memory import usable_bytes
from lab.topology.topology import Topology
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.results import worst_verdict
from protocol.units import plural
from protocol.version import VERSION
from protocol.windows.personalities import Personality
from windows.whatif import report, summary
from windows.whatif.answers import Answer, overall_verdict
from windows.whatif.cases import Scope
from windows.whatif.memory import gib
from windows.whatif.unknowns import describe

VERDICTS = {Tone.GOOD: "Passes", Tone.WARN: "Warning", Tone.BAD: "Fails", Tone.UNKNOWN: "Unknown"}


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
    fixes: list[report.Fix]
    chart: Chart | None


def render_html(topology: Topology, answers: Sequence[Answer], today: date) -> str:
    """Return the complete HTML document."""
    sections = _sections(topology, answers)
    release = Personality(topology.personality).release.title
    page = Page(
        kind="What if",
        title=f"What if a part of {topology.name} fails?",
        subtitle=f"Simulated as Windows Server {release}. Nothing was tried on the real cluster.",
        summary=_summary(answers, sections),
        details={"Date": str(today), "Simulated by": f"hvlab {VERSION}"},
    )
    return render_page(
        page,
        "windows/whatif/report.html",
        sections=sections,
        verdicts=VERDICTS,
        tones=TONES,
        tone_of=lambda answer: _tone([answer], []),
        gib=gib,
        answers=answers,
        overview=report.overview(answers),
        vm_rows=_vm_rows,
        times=report.TIMES,
        not_simulated=report.not_modelled(topology, answers),
        not_carried_over=list(map(describe, topology.not_carried_over)),
    )


def _tone(answers: Sequence[Answer], fixes: Sequence[report.Fix]) -> Tone:
    """Cases that pass are green only if there is no warning about them, and nothing to fix."""
    verdict = worst_verdict(answer.verdict for answer in answers)
    if verdict is Verdict.PASS and (fixes or any(answer.findings for answer in answers)):
        return Tone.WARN
    return TONES[verdict.value]


def _summary(answers: Sequence[Answer], sections: Sequence[Section]) -> Summary:
    """The verdict is that of the exit code, so it leaves out the loss of storage."""
    judged = [answer for answer in answers if not answer.case.is_informational]
    lines = [section.text for section in sections]
    if not judged:
        return Summary(Tone.INFO, "No case was judged", lines)
    cases = plural(len(answers), "case")
    survived = cases if len(judged) == len(answers) else f"{len(judged)} of {cases}"
    count = sum(answer.verdict is overall_verdict(answers) for answer in judged)
    present_faults = [fix for section in sections for fix in section.fixes if not fix.cases]
    tone = _tone(judged, present_faults)
    titles = {
        Tone.BAD: f"Fail in {count} of {cases}",
        Tone.UNKNOWN: f"Inconclusive: {count} of {cases} cannot be judged",
        Tone.WARN: f"Pass with warnings: the cluster survives {survived}",
        Tone.GOOD: f"Pass: the cluster survives {survived}",
    }
    title = titles[tone]
    if unjudged := len(answers) - len(judged):
        title += f" ({unjudged} for information only)"
    return Summary(tone, title, lines)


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
        chart = None if shown is None else Chart(shown, _bars(topology, shown))
        sections.append(Section(report.TITLES[scope], text, listed, chart))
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
