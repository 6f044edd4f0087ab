"""The workflow commands with which GitHub Actions marks a script's lines."""

from pathlib import PurePath

import pytest

from tests.support.windows.rehearsal_report import CASE, IGNORED, OUTAGE, results_of, results_with
from tests.windows.rehearsal.runs import SCRIPT
from windows.rehearsal.acceptances import Acceptances
from windows.rehearsal.annotations import as_annotations
from windows.rehearsal.findings import Code, Finding
from windows.rehearsal.outline import Command, Outline
from windows.rehearsal.results import CaseResult
from windows.rehearsal.run import Place

REPOSITORY = PurePath(SCRIPT).parent


def annotate(*findings, **fields):
    return as_annotations(results_of(*findings, **fields), REPOSITORY)


def test_finding_marks_its_line_and_the_line_of_the_ignored_error():
    harm, cause = annotate(OUTAGE)

    assert harm.startswith("::error file=patch.ps1,line=2,title=outage at patch.ps1%3A2::")
    assert OUTAGE.consequence in harm
    assert cause.startswith("::warning file=patch.ps1,line=1,")
    assert IGNORED.message in cause
    assert "`-ErrorAction Stop`" in cause


def test_pass_has_no_annotation():
    assert annotate() == []


def test_commands_that_never_ran_are_one_notice_on_the_first_of_them():
    commands = [Command(name="Remove-Item", script=SCRIPT, line=line) for line in (2, 5)]

    (notice,) = annotate(outline=Outline(commands=commands))

    assert notice.startswith("::notice file=patch.ps1,line=2,title=never ran::")
    assert "Remove-Item at patch.ps1:5" in notice


def test_what_fails_no_rehearsal_is_no_error():
    (warning,) = annotate(Finding(Code.LEFT_CHANGED, Place(SCRIPT, 1), "paused"))
    (accepted,) = annotate(OUTAGE, acceptances=Acceptances({OUTAGE.name: "a test VM"}))

    assert warning.startswith("::warning ")
    assert accepted.startswith("::notice ")


def test_inconclusive_rehearsal_is_one_error_with_every_reason():
    cases = [CaseResult(case=CASE, reason="its fault missed")]

    (line,) = annotate(cases=cases, reason="it was stopped")

    assert line.startswith("::error file=patch.ps1,title=inconclusive::it was stopped%0A")
    assert line.endswith(f"{CASE.name}: its fault missed")


@pytest.mark.parametrize(
    ("place", "location"),
    [
        (Place(f"{REPOSITORY}/a/../lib/One, two.psm1", 7), "file=lib/One%2C two.psm1,line=7"),
        (Place("/usr/share/Tools.psm1", 7), "file=patch.ps1"),
        (Place("", 7, task="Drain"), "file=patch.ps1"),
    ],
)
def test_line_is_marked_only_in_a_file_of_the_repository(place, location):
    (line,) = annotate(Finding(Code.OUTAGE, place, "vm1 stopped"))

    assert line.startswith(f"::error {location},title=")


def test_text_cannot_end_an_annotation_or_begin_another():
    lines = as_annotations(results_with("100%0A\r\n::error::x\r\x1b[2J"), REPOSITORY)

    assert all(line.isprintable() for line in lines)
    assert r"100%250A%0A::error::x\r\x1b[2J" in lines[0]
