"""Shared set-up for tests of `windows/rehearsal/report.py`."""

from dataclasses import replace

from lab.report.page import Machine
from protocol.windows.personalities import Personality
from tests.windows.rehearsal.runs import DRAIN, DRAINED, PATCHED, SCRIPT
from windows.rehearsal.faults.calls import CallFails
from windows.rehearsal.findings import Code, Cure, Finding, IgnoredError
from windows.rehearsal.results import CaseResult, Evidence, Results
from windows.rehearsal.run import Place
from windows.rehearsal.subject import Subject

MACHINE = Machine("a machine", (0, 0, 0))
WINDOWS = Personality("2012r2")
CASE = CallFails(call=DRAIN)
IGNORED = IgnoredError(call=DRAIN, place=Place(SCRIPT, 1), message="the server is unavailable")
OUTAGE = Finding(Code.OUTAGE, Place(SCRIPT, 2), "vm1 stopped", Cure.STOP_ON_ERROR, IGNORED)
UNMET = Finding(Code.FALSE_SUCCESS, Place(SCRIPT, 1), "not moved", Cure.STOP_ON_ERROR, IGNORED)


def results_of(*findings, clean=PATCHED, case=CASE, **fields):
    defaults = {
        "subject": Subject(name="patch.ps1", path=SCRIPT, text="first line\nsecond line"),
        "personality": WINDOWS,
        "topology": "lab.yaml",
        "reason": "",
        "cases": [CaseResult(case=case, findings=findings)] if case else [],
        "evidence": {each.key: Evidence(finding=each, case=case, run=clean) for each in findings},
    }
    return Results(clean=clean, **defaults | fields)


def results_with(text):
    ignored = replace(IGNORED, message=text, place=Place("", 1, text, text))
    finding = Finding(Code.OUTAGE, Place(SCRIPT, 1), text, Cure.STOP_ON_ERROR, ignored)
    return results_of(
        finding,
        clean=replace(DRAINED, output=text, calls=[replace(DRAIN, error=text)]),
        subject=Subject(name=text, arguments=[text], path=SCRIPT, text=text),
        topology=text,
        notes=[text],
    )
