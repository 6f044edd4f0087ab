"""A function that asks first, and rotates checkpoints and exports by their age."""

import json
import subprocess

import pytest

from tests.live.cli import ROOT, Cli
from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

WITHIN_S = 900
TOPOLOGY = """
name: c1
personality: 2012r2
networks: {management: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}}
san: {luns: [{name: data, size: 256MiB, use: volume}]}
vms: {vm1: {memory: 8MiB, node: node1}, vm2: {memory: 8MiB, node: node1}}
"""
SCRIPT = r"""function Save-Guests($Label) {
    if ((Read-Host 'Go on?') -ne 'yes') { Stop-VM vm1; del C:\Backup; return }
    Checkpoint-VM vm1 -SnapshotName $Label
    Export-VM vm2 "C:\Backup\$(Get-Date -Format yyyyMMdd)"
    $limit = (Get-Date).AddDays(-30)
    Get-VMSnapshot vm1 | Where-Object CreationTime -lt $limit |
        Remove-VMCheckpoint -Confirm:$false
    Get-ChildItem C:\Backup | Where-Object CreationTime -lt $limit |
        Remove-Item -Recurse
    "label=$($Label ?? 'none')"
}
"""


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    folder = tmp_path_factory.mktemp("nights")
    cli = Cli(folder, TOPOLOGY)
    script = folder / "it's nightly.ps1"
    script.write_text(SCRIPT)
    options = [f"--topology={cli.topology}", "--json", "--case=clean", "--no-strict"]
    options += ["--accept=gap@??=it runs in PowerShell 7"]
    options += ["--function=Save-Guests", "--answer=yes", "--", "-Label", "it's $late"]
    argv = cli.argv("rehearse", str(script), *options)
    result = subprocess.run(
        argv, cwd=ROOT, env=cli.env, stdout=subprocess.PIPE, timeout=WITHIN_S, check=False
    )
    return json.loads(result.stdout)


def test_function_gets_its_answer_and_its_arguments_as_text(report):
    assert "label=it's $late" in report["clean"]["output"]


def test_later_night_deletes_only_what_the_earlier_one_has_made(report):
    notes = "\n".join(report["notes"])

    assert "deleted a checkpoint of vm1, deleted an export." in notes
    assert report["verdict"] == "pass", report


def test_only_the_branch_that_no_night_took_never_ran(report):
    lines = {each["command"]: each["line"] for each in report["never_ran"]}

    assert lines == {"Stop-VM": 2, "Remove-Item": 2}


def test_syntax_of_powershell_7_is_a_gap_also_in_a_lab_that_is_not_strict(report):
    assert "nightly.ps1:10: powershell-7" in "\n".join(report["notes"])
    assert [gap["name"] for gap in report["gaps"]] == ["??"]
