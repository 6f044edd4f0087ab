"""The HTML report of a rehearsal."""

import re
from dataclasses import replace

import pytest

from tests.support.windows.rehearsal_report import CASE, MACHINE, OUTAGE, results_of
from tests.windows.rehearsal.runs import DRAIN, PATCHED, SCRIPT
from windows.rehearsal.acceptances import Acceptances
from windows.rehearsal.findings import Code, Finding
from windows.rehearsal.page import as_html
from windows.rehearsal.results import CaseResult
from windows.rehearsal.run import Place

PAUSED = Finding(Code.LEFT_CHANGED, Place(SCRIPT, 1), "node2 stays paused")
ACCEPTED = Acceptances.parse([f"{OUTAGE.name}=planned"], Code)


def body_of(results):
    return as_html(results, MACHINE, "the command").partition("<main>")[2]


@pytest.mark.parametrize(
    ("results", "tone", "title"),
    [
        (results_of(), "good", "Pass: no findings"),
        (results_of(PAUSED), "warn", "Pass with 1 warning"),
        (results_of(OUTAGE, acceptances=ACCEPTED), "warn", "Pass with 1 accepted finding"),
        (results_of(OUTAGE, PAUSED), "bad", "Fail: 1 finding and 1 warning"),
        (results_of(cases=[CaseResult(case=CASE, reason="too busy")]), "unknown", "Inconclusive"),
        (results_of(clean=None, case=None, reason="stopped"), "unknown", "Inconclusive"),
    ],
)
def test_only_a_pass_with_nothing_to_read_is_green(results, tone, title):
    body = body_of(results)

    assert re.search(r'class="summary (\w+)">\s*<h2>([^<]*)', body).groups() == (tone, title)
    assert ("status good" in body) == (tone == "good")


def test_verdict_comes_first_then_the_finding_with_its_advice_and_the_machine_last():
    body = body_of(results_of(OUTAGE))
    parts = ["Fail", "vm1 stopped", "<code>-ErrorAction Stop</code>", "All cases", "a machine"]

    assert sorted(parts, key=body.index) == parts


def test_answer_says_why_a_case_is_inconclusive():
    results = results_of(cases=[CaseResult(case=CASE, reason="the machine was too busy")])

    assert "the machine was too busy" in body_of(results).partition("</section>")[0]


def test_fault_of_a_short_call_is_named_in_full_below_its_bar():
    call = replace(DRAIN, took_s=0.01, fault="migration-fails")

    body = body_of(results_of(OUTAGE, clean=replace(PATCHED, calls=[call])))

    assert re.search(r'class="callout[^>]*>fault: migration-fails<', body)
