"""The HTML report of `hvlab play`: one self-contained file with a timeline of each run."""

from collections import Counter
from collections.abc import Sequence

from lab.report.page import TONES, Machine, Page, Section, Summary, Table, render_page
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.results import ScenarioResult, worst_verdict
from lab.verify.scenarios.time_line import render_time_line
from protocol.units import plural


def render_report(machine: Machine, command: str, results: Sequence[ScenarioResult]) -> str:
    """Return the complete HTML document. The scenarios that did not pass come first."""
    ordered = sorted(results, key=lambda result: result.verdict is Verdict.PASS)
    page = Page(
        kind="Scenarios",
        title="Scenario results",
        summary=_summary(results),
        sections=[_section(result) for result in ordered],
        details=machine.details(command),
        has_time_lines=True,
    )
    return render_page(page)


def _summary(results: Sequence[ScenarioResult]) -> Summary:
    counts = Counter(result.verdict for result in results)
    verdict = worst_verdict(counts)
    verdicts = ", ".join(f"{counts[each]} {each.value}" for each in Verdict if counts[each])
    lines = [f"{plural(len(results), 'scenario')}: {verdicts or 'none has ended'}."]
    return Summary(TONES[verdict.value], verdict.value.capitalize(), lines)


def _section(result: ScenarioResult) -> Section:
    rows = [
        (expectation.text, expectation.verdict.value, expectation.observed)
        for expectation in result.expectations
    ]
    figures = [] if result.history is None else [(render_time_line(result.history), "")]
    about = (
        f"{result.script.description} Fabric: {result.fabric}. Duration: {result.seconds:.1f} s."
    )
    return Section(
        result.name,
        about,
        [Table("", ("expected", "verdict", "found"), rows)],
        figures,
        tone=TONES[result.verdict.value],
    )
