"""What a report says about a clean run that went wrong."""

from dataclasses import replace

import pytest

from tests.support.windows.rehearsal_report import results_of
from tests.windows.rehearsal.runs import DRAIN, DRAINED, SCRIPT, call, run
from windows.rehearsal.diagnosis import diagnose, diagnose_open_error, merge_options
from windows.rehearsal.judge import judge_clean
from windows.rehearsal.outline import Outline
from windows.rehearsal.report import as_text
from windows.rehearsal.run import Place


def failed(line, cmdlet, code, *writes):
    return call(
        line,
        cmdlet,
        *writes,
        result="failed",
        error_code=code,
        error=f"error {line} of 'another'",
        missing_names=("HV01.corp.test",),
    )


ASKED = [Place(SCRIPT, 2)]
ERRORS = [failed(2, "New-VM", "unknown-node"), failed(4, "Start-VM", "unknown-vm")]
MOVE = failed(2, "Move-VM", "no-memory", "POST /vms/vm1/migrate")
READ = replace(failed(2, "Get-VM", "unknown-vm"), arguments={"Name": ["vm9"]}, missing_names=())
NEEDLESS = failed(2, "Resume-ClusterNode", "node-not-paused", "POST /nodes/node1/resume")


@pytest.mark.parametrize(
    ("clean", "cause", "option"),
    [
        (run(prompts=ASKED, output="Go on (Y/N)?: \n"), "question at patch.ps1:2", "--answer=y"),
        (run(prompts=ASKED, output="Go on (Y/N)?: y\nNode: \n"), "no answer", "--answer=ANSWER"),
        (run(unfinished="late"), "late", "--timeout 40s"),
        (
            run(errors=ERRORS, exit_code=1),
            "patch.ps1:2: New-VM: error 2",
            "--node-names node1,node2,node3,HV01",
        ),
        (run(calls=ERRORS[1:], exit_code=1), "error 4", "--setup"),
        (run(), "only defines Send-Guest", "--function Send-Guest"),
    ],
)
def test_refused_run_has_its_cause_and_a_command_to_try(clean, cause, option):
    diagnosis = diagnose(clean, Outline(uncalled=["Send-Guest"]))

    results = results_of(clean=clean, case=None, diagnosis=diagnosis, reason=diagnosis.reason)

    assert cause in as_text(results)
    assert f"hvlab rehearse patch.ps1 {option}" in as_text(results).splitlines()[-2]


@pytest.mark.parametrize(
    ("calls", "errors", "expected"),
    [
        ([], [failed(3, "Resume-ClusterNode", "unbound")], ["false-success@patch.ps1:3"]),
        ([MOVE], [MOVE], ["false-success@patch.ps1:2"]),
        ([MOVE], [], []),
        ([MOVE, call(3, "Move-VM", *MOVE.writes)], [MOVE], []),
        ([NEEDLESS], [NEEDLESS], []),
        ([READ], [READ], ["false-success@patch.ps1:2"]),
        ([], [failed(2, "", "InvokeMethodOnNull")], ["false-success@patch.ps1:2"]),
        ([READ, replace(READ, at=3, result="ok")], [READ], []),
        ([READ, replace(READ, at=3, result="ok", cmdlet="New-VM")], [READ], []),
    ],
    ids=[
        "unbound",
        "shown",
        "handled",
        "made-good",
        "already-so",
        "read",
        "statement",
        "read-again",
        "created",
    ],
)
def test_open_error_on_a_healthy_cluster_is_a_false_success(calls, errors, expected):
    clean = replace(DRAINED, calls=[DRAIN, *calls], errors=errors)

    assert [finding.name for finding in judge_clean(clean)] == expected


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("unknown-vhd", "--setup"),
        ("confirmation-required", "--answer=y"),
        ("unknown-node", "--node-names"),
        ("unbound", "shell --check"),
    ],
)
def test_failed_change_has_its_error_and_a_command_that_fits_it(code, expected):
    change = failed(2, "Optimize-VHD", code)

    clean = replace(DRAINED, calls=[DRAIN, change], errors=[change])

    diagnosis = diagnose_open_error(clean, Place.of(change))

    assert change.error in diagnosis.reason
    assert expected in results_of(diagnosis=diagnosis).next_command


def test_failure_that_no_option_can_mend_asks_for_a_correction():
    results = results_of(diagnosis=diagnose(run(exit_code=3), Outline()))

    assert "remove the cause" in results.preparation
    assert results.next_command == "hvlab rehearse patch.ps1"


@pytest.mark.parametrize(
    ("given", "suggested", "expected"),
    [
        ("--timeout 9s --strict", "--timeout 40s", "--timeout 40s --strict"),
        ("--setup=mine.ps1", "--setup=setup.ps1", "--setup=mine.ps1"),
        ("--stubs=stubs.ps1", "--stubs=stubs.ps1", "--stubs=stubs.ps1"),
        ("--stubs=mine.ps1", "--stubs=stubs.ps1", "--stubs=mine.ps1 --stubs=stubs.ps1"),
        ("--answer=y", "--answer=y", "--answer=y --answer=y"),
    ],
)
def test_suggestion_fits_the_options_that_were_given(given, suggested, expected):
    assert merge_options(given.split(), suggested.split()) == expected.split()


def test_missing_parameters_are_suggested_as_arguments():
    error = replace(failed(2, "", "missing-parameter"), missing_names=("Node", "Path"))

    diagnosis = diagnose(run(errors=[error], exit_code=1), Outline())

    assert diagnosis.arguments == ["-Node", "VALUE", "-Path", "VALUE"]
