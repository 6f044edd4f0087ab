"""A rehearsal's HTML report: the verdict, each finding with its advice, and then all cases."""

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass

from lab.report.page import Machine, Page, Section, Summary, Table, Tone, render_page
from lab.report.time_line import render_lanes
from lab.verify.scenarios.expectations import Verdict
from protocol.units import plural
from windows.rehearsal.explanation import Explanation, explain, source_lines
from windows.rehearsal.report import healthy_run, never_ran, next_step, not_tried, printable
from windows.rehearsal.results import CaseResult, Results
from windows.rehearsal.run import Place, Run
from windows.rehearsal.time_line import build_lanes

CONTEXT_LINES = 6
"""How much of the script is shown on each side of a finding. The clean run shows all of it."""

CASE_VERDICTS = {
    "fail": "failed",
    "inconclusive": "inconclusive",
    "warning": "with a warning",
    "accepted": "with an accepted finding",
    "pass": "passed",
}
"""The verdicts of the table of cases, the gravest first, and their words in the summary."""

REASONS_SHOWN = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownRun:
    lines: Sequence[tuple[int, str]]
    blamed: int
    """The number of the line to mark, or 0."""

    never_ran: Set[int]
    time_line: str
    output_title: str
    output: str


@dataclass(frozen=True, slots=True)
class Fact:
    label: str
    parts: Sequence[tuple[str, bool]]
    """The pieces of its text, each with whether it is code."""

    is_advice: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownFinding:
    title: str
    tone: Tone
    consequence: str
    facts: Sequence[Fact]
    run: ShownRun


def as_html(results: Results, machine: Machine, command: str) -> str:
    explanations = explain(results)
    page = Page(
        kind="Rehearsal",
        title=results.subject.name,
        subtitle=f"Rehearsed on {results.lab}",
        summary=_summary(results, explanations),
        sections=[_cases(results)] if results.cases else [],
        details={"Duration": f"{results.seconds:.0f} s", **machine.details(command)},
        has_time_lines=True,
    )
    html = render_page(
        page,
        "windows/rehearsal/report.html",
        findings=[_shown_finding(results, explanation) for explanation in explanations],
        clean=results.clean and _shown_run(results, results.clean, Place()),
        healthy_run=healthy_run(results),
        not_tried=not_tried(results),
        notes=results.notes,
    )
    return printable(html)


def _summary(results: Results, explanations: Sequence[Explanation]) -> Summary:
    """A pass is green only if there is nothing to read: no warning, and no accepted finding."""
    failures = sum(results.is_failure(each.finding) for each in explanations)
    accepted = sum(bool(each.acceptance) for each in explanations)
    warnings = len(explanations) - failures - accepted
    counts = {"finding": failures, "warning": warnings, "accepted finding": accepted}
    tally = " and ".join(plural(count, noun) for noun, count in counts.items() if count)
    lines = list(_summary_lines(results))
    if results.verdict is Verdict.FAIL:
        return Summary(Tone.BAD, f"Fail: {tally}", lines)
    if results.verdict is Verdict.INCONCLUSIVE:
        return Summary(
            Tone.UNKNOWN, f"Inconclusive, with {tally}" if tally else "Inconclusive", lines
        )
    if tally:
        return Summary(Tone.WARN, f"Pass with {tally}", lines)
    return Summary(Tone.GOOD, "Pass: no findings", [*lines, healthy_run(results)])


def _summary_lines(results: Results) -> Iterator[str]:
    if results.reason:
        yield _sentence(results.reason)
    yield from filter(None, [next_step(results), never_ran(results)])
    if any(each.case is None and results.is_failure(each.finding) for each in results.findings):
        yield "The script does harm even on a healthy cluster, without any fault."
    if results.cases:
        counts = Counter(_case_verdict(results, result) for result in results.cases)
        verdicts = ", ".join(
            f"{counts[verdict]} {words}"
            for verdict, words in CASE_VERDICTS.items()
            if counts[verdict]
        )
        yield f"{plural(len(results.cases), 'case')}, each with one fault: {verdicts}."
    inconclusive = [result for result in results.cases if result.reason]
    for result in inconclusive[:REASONS_SHOWN]:
        yield _sentence(f"case {result.case.name} is inconclusive: {result.reason}")


def _sentence(text: str) -> str:
    """A text that begins with a name, such as that of a file or a node, keeps its spelling."""
    if text.partition(" ")[0].isalpha():
        text = text[0].upper() + text[1:]
    return text if text.endswith(".") else f"{text}."


def _case_verdict(results: Results, result: CaseResult) -> str:
    verdict = results.verdict_of(result)
    if verdict is not Verdict.PASS or not result.findings:
        return verdict.value
    return "accepted" if all(map(results.acceptance_of, result.findings)) else "warning"


def _cases(results: Results) -> Section:
    rows = [
        (result.case.name, result.case.description, _case_verdict(results, result), result.outcome)
        for result in results.cases
    ]
    rows.sort(key=lambda row: list(CASE_VERDICTS).index(row[2]))
    table = Table("", ("Case", "Fault", "Verdict", "Outcome"), rows)
    about = "Each case ran on a new lab, and was compared with the clean run."
    return Section("All cases", about, [table])


def _shown_finding(results: Results, explanation: Explanation) -> ShownFinding:
    finding = explanation.finding
    return ShownFinding(
        title=explanation.title,
        tone=Tone.BAD if results.is_failure(finding) else Tone.WARN,
        consequence=finding.consequence,
        facts=[_fact(explanation, label, text) for label, text in explanation.rows()],
        run=_shown_run(results, explanation.evidence.run, finding.place),
    )


def _fact(explanation: Explanation, label: str, text: str) -> Fact:
    """Only advice has code in backticks. Elsewhere a backtick may be the script's own."""
    if text in explanation.advice:
        parts = [(part, index % 2 == 1) for index, part in enumerate(text.split("`"))]
        return Fact(label.capitalize(), parts, is_advice=True)
    is_command = text in (explanation.repeat, explanation.accept)
    return Fact(label.capitalize(), [(text, is_command)])


def _shown_run(results: Results, run: Run, place: Place) -> ShownRun:
    """Show the file that has the place, or else the subject."""
    subject = results.subject
    source = source_lines(subject, place.script)
    file = place.script if source else subject.path
    blamed = place.line if source else 0
    lines = [
        (number, text)
        for number, text in enumerate(source or subject.lines, start=1)
        if not blamed or abs(number - blamed) <= CONTEXT_LINES
    ]
    exit_code = "" if run.exit_code is None else f" (exit code {run.exit_code})"
    return ShownRun(
        lines=lines,
        blamed=blamed,
        never_ran={command.line for command in results.never_ran if command.script == file},
        time_line=render_lanes(build_lanes(run), run.seconds),
        output_title=f"Output{exit_code}",
        output=run.output,
    )
