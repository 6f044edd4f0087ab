"""The commands that reports suggest lead to a clean run, when they are run as printed."""

import json
import shlex
import subprocess

from tests.live.cli import ROOT, Cli
from tests.support.pwsh import needs_pwsh

WITHIN_S = 900
SCRIPT = """
function Write-Log($Text) { $Text }
function Start-Maintenance {
    if ((Read-Host 'Go on? (y/n)') -ne 'y') { exit 1 }
    Suspend-Host
}
function Suspend-Host { Suspend-ClusterNode HV02 -Cluster PROD.corp.example -ErrorAction Stop }
function Send-Report { 'sent' }
"""


def rehearse(cli, command):
    argv = cli.argv(*shlex.split(command)[1:], "--case=clean", "--json")
    result = subprocess.run(
        argv, cwd=ROOT, env=cli.env, stdout=subprocess.PIPE, timeout=WITHIN_S, check=False
    )
    return json.loads(result.stdout)


@needs_pwsh
def test_each_suggested_command_removes_one_obstacle(tmp_path):
    cli = Cli(tmp_path, "")
    script = tmp_path / "my script.ps1"
    script.write_text(SCRIPT)

    report = rehearse(cli, f"hvlab rehearse '{script}' --strict --node-names HV01,HV03")
    for option in (
        "--function Start-Maintenance",
        "--answer=y",
        "--cluster-name PROD",
        "--node-names HV01,HV03,HV02",
    ):
        assert option in report["next_command"], report
        report = rehearse(cli, report["next_command"])

    assert report["next_command"] == "", report
    assert report["clean"]["exit_code"] == 0


@needs_pwsh
def test_mandatory_parameter_is_suggested(tmp_path):
    script = tmp_path / "pause.ps1"
    script.write_text("param([Parameter(Mandatory)] $Node)\nSuspend-ClusterNode $Node\n")

    report = rehearse(Cli(tmp_path, ""), f"hvlab rehearse '{script}'")

    assert report["next_command"].endswith("-Node VALUE"), report
