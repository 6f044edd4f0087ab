"""What the reports say, and that a script's text and output stay text in each of them."""

from dataclasses import replace

import junitparser
import pytest

from protocol.client.gaps import Gap
from tests.support.parsed_html import MARKUP, ParsedHtml
from tests.support.windows.rehearsal_report import (
    CASE,
    IGNORED,
    MACHINE,
    OUTAGE,
    UNMET,
    WINDOWS,
    results_of,
    results_with,
)
from tests.windows.rehearsal.runs import (
    DRAIN,
    DRAINED,
    PATCHED,
    RESTART,
    SCRIPT,
    call,
    event,
    run,
)
from windows.rehearsal.acceptances import Acceptances
from windows.rehearsal.advice import advise
from windows.rehearsal.faults.calls import CallFails
from windows.rehearsal.faults.case import NotTried
from windows.rehearsal.findings import Code, Cure, Finding
from windows.rehearsal.judge import judge
from windows.rehearsal.outline import Command, Outline
from windows.rehearsal.page import as_html
from windows.rehearsal.plays import LOG_NAME, read_tasks
from windows.rehearsal.report import as_json, as_junit, as_text
from windows.rehearsal.results import CaseResult
from windows.rehearsal.run import Place
from windows.rehearsal.story import tell

REPORTS = [as_text, as_junit, lambda results: as_html(results, MACHINE, ""), as_json]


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
    warned = results_of(Finding(Code.LEFT_CHANGED, Place(SCRIPT, 1), "paused"))
    unfinished = results_of(reason="it was stopped")

    assert as_json(warned)["verdict"] == "pass"
    assert "<failure" not in as_junit(warned)
    assert as_json(unfinished)["verdict"] == "inconclusive"
    assert "<error" in as_junit(unfinished)


def test_harm_in_the_clean_run_fails_although_the_rest_is_inconclusive():
    results = results_of(OUTAGE, case=None, reason="the script fails on a healthy lab")

    report = as_json(results)

    assert report["verdict"] == "fail"
    assert report["findings"][0]["repeat"].endswith("--case clean")
    assert "<failure" in as_junit(results)


def test_accepted_finding_is_listed_and_fails_nothing():
    results = results_of(OUTAGE, acceptances=Acceptances({OUTAGE.name: "a test VM"}))

    assert as_json(results)["verdict"] == "pass"
    assert "a test VM" in as_text(results)
    assert "<failure" not in as_junit(results)


def test_text_begins_with_the_lab_and_what_the_script_does_on_it():
    first, second, *_ = as_text(results_of()).splitlines()

    assert first == "patch.ps1 on Windows Server 2012 R2, topology lab.yaml"
    assert second == "On a healthy cluster it paused node2, moved vm1, restarted node2."


@pytest.mark.parametrize("report", REPORTS)
@pytest.mark.parametrize(
    "fact", ["2012 R2", "restarted node2", "patch.ps1:2", IGNORED.message, "-ErrorAction Stop"]
)
def test_every_report_has_the_lab_the_line_the_error_and_the_cure(report, fact):
    assert fact in " ".join(str(report(results_of(OUTAGE))).split())


@pytest.mark.parametrize("report", REPORTS)
def test_pass_says_what_was_not_tried(report):
    text = str(report(results_of(not_tried=[NotTried("witness-failed", "there is no witness")])))

    assert "witness-failed (there is no witness)" in text
    assert "two copies" in text


def test_findings_with_one_cure_are_one_finding():
    (finding,) = as_json(results_of(UNMET, OUTAGE))["findings"]

    assert finding["id"] == "outage@patch.ps1:2"
    assert [other["id"] for other in finding["related"]] == ["false-success@patch.ps1:1"]


def test_finding_has_the_advice_for_each_of_its_causes():
    quorum = replace(OUTAGE, cure=Cure.CHECK_VOTES, ignored=None)
    results = results_of(OUTAGE)
    results.cases.append(CaseResult(case=CallFails(call=RESTART), findings=[quorum]))

    (finding,) = as_json(results)["findings"]

    assert len(finding["advice"]) == 2
    assert "Get-ClusterQuorum" in finding["advice"][1]


def test_gap_that_several_lines_meet_is_shown_once_beside_a_finding():
    gap = Gap(kind="missing", name="nas", message="no nas", script=SCRIPT, line=1, node="node1")
    gaps = [gap, replace(gap, line=2), replace(gap, name="Get-CauRun", message="no CAU")]

    text = as_text(results_of(OUTAGE, clean=replace(PATCHED, gaps=gaps)))

    assert text.count("no nas") == 1
    assert text.count("no CAU") == 1


def test_each_cmdlet_of_a_pipeline_has_its_own_advice():
    piped = replace(OUTAGE, ignored=replace(IGNORED, call=call(1, "Get-VMHardDiskDrive")))
    results = results_of(OUTAGE)
    results.cases.append(CaseResult(case=CallFails(call=RESTART), findings=[piped]))

    (finding,) = as_json(results)["findings"]

    assert "Suspend-ClusterNode" in finding["advice"][0]
    assert "Get-VMHardDiskDrive" in finding["advice"][1]


def test_junit_has_all_findings_of_a_case_in_its_one_failure():
    (suite,) = junitparser.JUnitXml.fromstring(as_junit(results_of(OUTAGE, UNMET)))

    (failure,) = list(suite)[1].result

    assert OUTAGE.consequence in failure.message
    assert UNMET.consequence in failure.message


def test_finding_in_a_module_has_its_source_line(tmp_path):
    module = tmp_path / "Tools.psm1"
    module.write_text("function Restart-Node {\n    Restart-Computer $args[0]\n}")
    results = results_of(replace(OUTAGE, place=Place(str(module), 2)))

    assert "Tools.psm1:2: Restart-Computer $args[0]" in as_text(results)
    assert "Restart-Computer $args[0]" in as_html(results, MACHINE, "")


def test_finding_in_a_play_has_its_task_and_host(tmp_path):
    (tmp_path / LOG_NAME).write_text(
        "2026-01-02 03:04:05,000 p=1 u=me n=ansible INFO| TASK [Drain [a] node] *****\n"
        "2026-01-02 03:04:06,000 p=1 u=me n=ansible INFO| changed: [node2]\n"
        "2026-01-02 03:04:07,000 p=1 u=me n=ansible | TASK [Say so] *****\n"
    )
    tasks = read_tasks(tmp_path)
    failed = replace(DRAIN, script="", node="node2", at=tasks[0][0] + 1, result="failed")

    findings = judge(DRAINED, CASE, run(calls=[failed], tasks=tasks))

    assert len(tasks) == 2
    assert "false-success at task 'Drain [a] node' on node2" in as_text(results_of(*findings))


@pytest.mark.parametrize("cure", Cure)
def test_every_cure_has_advice(cure):
    assert advise(replace(OUTAGE, cure=cure), "", WINDOWS).endswith(".")


STOPS = "$ErrorActionPreference = 'Stop'"
CAUGHT = {"caught_at": "/scripts/Tools.psm1:7"}


@pytest.mark.parametrize(
    ("fields", "source", "expected"),
    [
        ({}, "", "add `-ErrorAction Stop`"),
        ({}, f"{STOPS}; try {{}} catch {{}}", "add `-ErrorAction Stop`"),
        ({"arguments": {"ErrorAction": "Ignore"}}, "", "replace `-ErrorAction Ignore`"),
        (CAUGHT, STOPS, "Tools.psm1:7 takes its error"),
        (CAUGHT, "", "Tools.psm1:7 must then end with `throw`"),
        (CAUGHT, f"{STOPS}; $ErrorActionPreference = 'Continue'", "add `-ErrorAction Stop`"),
        (CAUGHT | {"callers": (f"{SCRIPT}:3",)}, STOPS, "at patch.ps1:3"),
        ({"arguments": {"AsJob": True}}, "", "State is Completed"),
        ({}, "Start-Job {}", "Receive-Job"),
        ({}, "trap { continue }", "`trap`"),
    ],
)
def test_advice_fits_the_way_in_which_the_error_was_lost(fields, source, expected):
    ignored = replace(IGNORED, call=replace(DRAIN, **fields))

    assert expected in advise(replace(OUTAGE, ignored=ignored), source, WINDOWS)


def test_ignored_error_in_a_function_has_its_callers():
    failed = replace(DRAIN, callers=("/scripts/Tools.psm1:9", f"{SCRIPT}:3"))
    results = results_of(replace(OUTAGE, ignored=replace(IGNORED, call=failed)))

    (finding,) = as_json(results)["findings"]

    assert finding["ignored_error"]["callers"] == ["Tools.psm1:9", "patch.ps1:3"]
    assert "called from patch.ps1:3" in " ".join(as_text(results).split())


def test_story_joins_like_steps_and_counts_many_vms():
    names = ["a", "b", "c", "d"]
    export = ("POST /vms/a/checkpoints", "POST /vms/a/checkpoints/1/export")
    calls = [
        replace(DRAIN, arguments={"Drain": True}),
        *(call(2, "Stop-VM", f"POST /vms/{name}/shut-down") for name in names),
        call(3, "Export-VM", *export, "DELETE /vms/a/checkpoints/1"),
        call(4, "Export-VM", "POST /vms/b/export"),
        call(5, "New-VHD", "POST /vhds"),
        call(5.1, "Set-VM", "PATCH /vms/a"),
        call(5.2, "Set-VMMemory", "PATCH /vms/a"),
        call(6, "Stop-Cluster", "POST /cluster/stop"),
    ]

    assert tell(run(calls=calls, events=[event(1.5, 20418, "node3", "vm1")])) == [
        "drained node2",
        "moved vm1",
        "shut down 4 VMs",
        "exported a and b",
        "ran New-VHD",
        "changed the settings of a",
        "stopped the cluster",
    ]


@pytest.mark.parametrize("report", REPORTS)
def test_every_report_names_the_commands_that_never_ran(report):
    commands = [
        Command(name="Remove-Item", script=SCRIPT, line=2),
        Command(name="Save-VM", script=SCRIPT, line=2, statement_lines=[1]),
    ]
    results = results_of(
        outline=Outline(commands=commands), reached={("Save-VM", Place(SCRIPT, 1))}
    )

    assert "Remove-Item" in str(report(results))
    assert "Save-VM" not in str(report(results))
    assert "second line  <mark>" in as_html(results, MACHINE, "")


def unmet_at(line, **fields):
    place = Place(SCRIPT, line)
    failed = call(line, "Export-VM", **fields)
    ignored = replace(IGNORED, call=failed, place=place, is_in_own_process=True)
    return replace(UNMET, place=place, ignored=ignored)


def test_errors_that_one_preference_would_stop_are_one_finding():
    silenced = unmet_at(3, arguments={"ErrorAction": "Ignore"})

    joined, other = as_json(results_of(unmet_at(1), unmet_at(2), silenced))["findings"]

    assert STOPS in joined["advice"][0]
    assert [each["line"] for each in joined["related"]] == [2]
    assert other["line"] == 3


def test_backup_of_several_vms_is_advised_to_go_on():
    clean = run(calls=[call(1, "Export-VM", f"POST /vms/{vm}/export") for vm in "ab"])

    (finding,) = as_json(results_of(unmet_at(1), unmet_at(2), clean=clean))["findings"]

    assert "Go on with the others, then exit 1" in finding["advice"][0]


def test_advice_does_not_ask_for_what_is_there():
    harm = replace(OUTAGE, ignored=unmet_at(2).ignored)

    assert "already ends the script" in advise(harm, STOPS, WINDOWS)
    assert "Invoke-Command" not in advise(harm, "Invoke-Command node2 { }", WINDOWS)


def test_reason_of_several_inconclusive_cases_is_given_once():
    cases = [CaseResult(case=CallFails(call=each), reason="it asks") for each in (DRAIN, RESTART)]

    (line,) = [line for line in as_text(results_of(cases=cases)).splitlines() if "it asks" in line]

    assert all(result.case.name in line for result in cases)
