"""The verdict, and that a script's text and output stay text in every report."""

from dataclasses import replace

import junitparser

from lab.rehearsal.faults.calls import CallFails
from lab.rehearsal.judge import Code, Finding
from lab.rehearsal.page import as_html
from lab.rehearsal.report import as_json, as_junit, as_text
from lab.rehearsal.results import CaseResult, Evidence, Results
from lab.rehearsal.run import Place
from lab.rehearsal.subject import Subject
from lab.report.page import Machine
from tests.lab.rehearsal.runs import DRAIN, DRAINED, SCRIPT
from tests.support.parsed_html import MARKUP, ParsedHtml

MACHINE = Machine("a machine", (0, 0, 0))


def results_with(text, code=Code.OUTAGE):
    case, finding = CallFails(call=DRAIN), Finding(code, Place(SCRIPT, 1), text)
    run = replace(DRAINED, output=text, calls=[replace(DRAIN, error=text)])
    return Results(
        subject=Subject(name=text, arguments=[text], path=SCRIPT, text=text),
        clean=run,
        reason="",
        cases=[CaseResult(case=case, findings=[finding])],
        evidence={finding.key: Evidence(finding=finding, case=case, run=run)},
    )


def test_markup_stays_text_in_html():
    plain = ParsedHtml(as_html(results_with("plain"), MACHINE, "plain"))
    marked = ParsedHtml(as_html(results_with(MARKUP), MACHINE, MARKUP))

    assert marked.structure == plain.structure
    assert marked.count(MARKUP) >= 4


def test_control_characters_are_spelled_out_in_text_and_junit():
    results = results_with("\x1b[2J\x00\udc80]]>")

    (suite,) = junitparser.JUnitXml.fromstring(as_junit(results))

    assert all(r"\x1b[2J\x00\udc80]]>" in test.system_out for test in suite)
    assert as_text(results).replace("\n", "").isprintable()


def test_warning_passes_but_an_unfinished_rehearsal_does_not():
    warned = results_with("paused", Code.LEFT_CHANGED)
    unfinished = Results(subject=warned.subject, clean=DRAINED)

    assert as_json(warned)["verdict"] == "pass"
    assert "<failure" not in as_junit(warned)
    assert as_json(unfinished)["verdict"] == "inconclusive"
    assert "<error" in as_junit(unfinished)
