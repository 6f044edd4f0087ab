"""`hvlab rehearse` as a whole: reports, exit codes, the script's clock, and what it leaves."""

import contextlib
import json
import shlex
import signal
import socket
import subprocess
from pathlib import Path

import junitparser
import psutil
import pytest

from lab.common.polling import until
from tests.live.cli import ROOT, Cli
from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

WITHIN_S = 600
CLOCKS = """
$date, $now, $utc = (Get-Date), [datetime]::Now, [DateTime]::UtcNow
$watch = [Diagnostics.Stopwatch]::StartNew()
sleep 36000
Start-Sleep -Milliseconds 3601000
$spans = ((Get-Date) - $date), ([datetime]::Now - $now), ([DateTime]::UtcNow - $utc),
    $watch.Elapsed, (New-TimeSpan -Start $date), ($date | New-TimeSpan), (New-TimeSpan -Hours 11)
"$($spans.Hours) $('2001-02-03' | Get-Date -Format yyyy) [datetime]::Now $args"
"""
STUBS = """
New-Module -Name Updates { }
function Install-Update { "installed on $env:COMPUTERNAME" }
function Get-Process { 'stubbed' }
"""
REAL_SCRIPT = """#Requires -Modules Updates
param($Port)
. "$PSScriptRoot/mail.ps1"
Invoke-RestMethod "https://127.0.0.1:$Port/secret" -Method Post -Body a
$null = (New-Object Net.WebClient).DownloadString("http://127.0.0.1:$Port")
try { Get-Unheard } catch { }
"$(Invoke-Command node2 { Install-Update -All }), $(gps), $(Updates\\Install-Update)"
[IO.FileInfo]::new('/proc/self/ns/net').LinkTarget
$null = Start-Job {
    Install-Update
    Suspend-ClusterNode node3
}
"""
MAIL = """\
Send-MailMessage -To a@b.test -From c@d.test -Subject hi -SmtpServer 127.0.0.1 -Port $Port `
    -Encoding UTF8
try { Get-Item /no/such/file -ErrorAction Stop } catch { }
Get-Item /only/a/probe -ErrorAction SilentlyContinue
"""


@pytest.fixture
def cli(tmp_path):
    cli = Cli(tmp_path, Path(__file__).with_name("lab.yaml").read_text())
    yield cli
    assert [path for path in cli.home.root.glob("rehearsals/*") if path.is_dir()] == []
    assert processes_of(cli) == []


def processes_of(cli):
    commands = []
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):
            if process.environ().get("HVLAB_HOME", "").startswith(str(cli.home.root)):
                commands.append(process.cmdline())
    return commands


@contextlib.contextmanager
def started(cli, text, *options):
    script = cli.topology.with_name("it's a script.ps1")
    script.write_text(text)
    argv = cli.argv("rehearse", str(script), "--topology", str(cli.topology), "--json", *options)
    with subprocess.Popen(argv, cwd=ROOT, env=cli.env, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.terminate()


def rehearse(cli, text, *options):
    with started(cli, text, *options) as process:
        output, _ = process.communicate(timeout=WITHIN_S)
    return process.returncode, json.loads(output)


def test_finding_is_in_every_report_with_a_command_that_repeats_it(cli, tmp_path):
    case, junit, html = "call-fails@Move-ClusterGroup:2", tmp_path / "r.xml", tmp_path / "r.html"
    script = "'begin'\nMove-ClusterGroup 'Cluster Group' -Node $args[0]\n'done'"

    code, report = rehearse(
        cli, script, f"--case={case}", f"--junit={junit}", f"--html={html}", "--", "node3"
    )

    (finding,) = report["findings"]
    assert (code, finding["code"], finding["line"]) == (1, "false-success", 2)
    assert shlex.split(finding["repeat"])[-4:] == ["--case", case, "--", "node3"]
    (suite,) = junitparser.JUnitXml.fromfile(str(junit))
    assert [test.name for test in suite if test.result] == [case]
    assert finding["consequence"] in html.read_text()


def test_harm_in_the_clean_run_is_a_finding_although_the_script_then_fails(cli):
    code, report = rehearse(cli, "Move-ClusterGroup vm1 -Node node3\nexit 7")

    (finding,) = report["findings"]
    assert code == 1
    assert finding["case"] == "clean"
    assert "vm1 stopped running on node2" in finding["consequence"]
    assert report["clean"]["steps"] == ["moved vm1"]
    assert report["topology"] == str(cli.topology)


def test_all_clocks_move_with_skipped_sleeps_and_no_change_is_inconclusive(cli):
    code, report = rehearse(cli, CLOCKS, "--", "an argument")

    expected = "11 11 11 11 11 11 11 2001 [datetime]::Now an argument"
    assert report["clean"]["output"].splitlines()[0] == expected
    assert (code, report["verdict"], report["cases"]) == (4, "inconclusive", [])


def test_script_that_fails_on_a_healthy_lab_is_inconclusive_and_its_output_limited(cli):
    code, report = rehearse(cli, "Suspend-ClusterNode node3; 'x' * 1MB; 'the end'; exit 7")

    assert (code, report["clean"]["exit_code"], report["cases"]) == (4, 7, [])
    assert "the end" in report["clean"]["output"]
    assert len(report["clean"]["output"]) == 16 * 1024


def test_neither_a_silenced_gap_nor_a_part_of_the_cases_passes(cli):
    script = "try { Get-VMReplication; Get-CauRun } catch {}\nSuspend-ClusterNode node3"

    code, report = rehearse(cli, script, "--max-cases=1")

    assert (code, [case["verdict"] for case in report["cases"]]) == (4, ["pass"])
    assert {gap["line"] for gap in report["gaps"]} == {1}
    assert "--max-cases" in report["reason"]
    assert "function Get-CauRun { }" in report["notes"][-1]


def test_script_with_stubs_mail_a_job_and_an_accepted_gap_passes_offline(cli, tmp_path):
    (tmp_path / "stubs.ps1").write_text(STUBS)
    (tmp_path / "mail.ps1").write_text(MAIL)
    options = [f"--stubs={tmp_path}/stubs.ps1", "--accept=gap@Get-Unheard=harmless"]
    options += ["--accept=hang@other.ps1:1=in another case", "--case=clean"]

    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        code, report = rehearse(cli, REAL_SCRIPT, *options, "--", str(port))
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()

    notes, output = "\n".join(report["notes"]), report["clean"]["output"]
    assert code == 0, report
    assert "installed on node2, stubbed, installed on node1" in output
    assert report["clean"]["steps"] == ["paused node3"]
    assert report["loaded_files"][0]["outside_commands"] == {"Send-MailMessage": 1}
    assert "mail.ps1:1: mail to a@b.test: hi" in notes
    assert f"script.ps1:4: POST https://127.0.0.1:{port}\n" in notes
    assert f"script.ps1:5: GET http://127.0.0.1:{port}\n" in notes
    assert "mail.ps1:3: Cannot find path '/no/such/file'" in notes
    assert "probe" not in notes
    assert "module Updates" in notes
    assert "other.ps1" not in notes
    assert "no network" in notes
    assert "net:[" in output
    assert str(Path("/proc/self/ns/net").readlink()) not in output


def test_stub_file_that_fails_stops_the_rehearsal_with_its_line(cli, tmp_path):
    (tmp_path / "stubs.ps1").write_text("function Fine { }\nGet-Item /no/such/file\n'goes on'")

    code, report = rehearse(cli, "Get-VM", f"--stubs={tmp_path}/stubs.ps1")

    assert code == 2
    assert "stubs.ps1:2: " in report["error"]["message"]
    assert "/no/such/file" in report["error"]["message"]


def test_script_dies_with_the_node_that_it_runs_on(cli):
    script = "$env:COMPUTERNAME; Stop-Computer -Force; [Threading.Thread]::Sleep(1000000); 'alive'"

    _code, report = rehearse(cli, script, "--node=NODE3", "--case=clean")

    assert report["clean"]["output"].lower().split() == ["node3"]
    assert report["clean"]["exit_code"] == 137
    assert report["reason"] == ""


ASKING = "Suspend-ClusterNode node3\nif (-not $?) { Read-Host 'Pause it, and press Enter' }"


def test_case_in_which_the_script_asks_its_operator_is_inconclusive(cli):
    code, report = rehearse(cli, ASKING, "--case=call-fails@Suspend-ClusterNode:1")

    assert (code, report["findings"]) == (4, [])
    assert "script.ps1:2" in report["cases"][0]["reason"]


def test_question_in_a_powershell_that_the_script_has_started_counts_too(cli, tmp_path):
    child = tmp_path / "child.ps1"
    child.write_text(ASKING)

    code, report = rehearse(
        cli, f"powershell -File {child}", "--case=call-fails@Suspend-ClusterNode:child.ps1:1"
    )

    assert (code, report["findings"]) == (4, [])
    assert "child.ps1:2" in report["cases"][0]["reason"]


async def test_ctrl_c_leaves_no_lab_or_daemon_and_spares_a_lab_of_the_same_name(cli):
    own_file = cli.home.folder("c1") / "data"
    cli.home.make_private_dir(cli.home.root)
    own_file.parent.mkdir(parents=True)
    own_file.touch()
    script = "sh -c 'setsid sleep 900 >/dev/null 2>&1 & touch $HVLAB_HOME/running; sleep 900'"

    async def has_begun():
        return any(cli.home.root.glob("rehearsals/*/running")) or None

    with started(cli, script) as process:
        await until("the script did not start", has_begun, WITHIN_S)
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=WITHIN_S)

    report = json.loads(output)
    assert process.returncode == 4
    assert report["verdict"] == "inconclusive"
    assert report["error"]["code"] == "interrupted"
    assert own_file.exists()


GAP = "try { Get-CauRun } catch { }"
SWALLOWING = """{before}
try {{ Move-ClusterVirtualMachineRole vm1 -Node node3 -ErrorAction Stop }}
catch {{ {catch} }} finally {{ {last} }}
exit 0
"""


@pytest.mark.parametrize(
    ("parts", "options"),
    [
        pytest.param({"before": GAP}, [], id="before"),
        pytest.param({"catch": GAP}, ["--accept=gap@Get-CauRun=a log"], id="catch"),
        pytest.param({"last": GAP}, ["--accept=gap@Get-CauRun=a log"], id="finally"),
        pytest.param({"catch": f"Invoke-Command node2 {{ {GAP} }}"}, [], id="remote"),
        pytest.param({"catch": f"Start-Job {{ {GAP} }} | Wait-Job"}, [], id="job"),
    ],
)
def test_gap_removes_no_finding_of_a_strict_rehearsal(cli, parts, options):
    script = SWALLOWING.format_map({"before": "", "catch": "", "last": ""} | parts)
    case = "--case=migration-fails@Move-ClusterVirtualMachineRole:2"

    code, report = rehearse(cli, script, "--strict", case, *options)

    assert code == 1
    assert [finding["code"] for finding in report["findings"]] == ["false-success"]
    assert report["cases"][0]["exit_code"] == 0


@pytest.mark.parametrize("command", ["Copy-Item -Recurse", "Move-Item"])
def test_export_that_is_cleared_after_a_failed_copy_is_lost(cli, command):
    cmdlet = command.split()[0]
    script = rf"""Export-VM vm1 -ComputerName node2 -Path C:\Stage -ErrorAction Stop
        {command} \\node2\c$\Stage\vm1 \\node3\c$\vm1
        [IO.Directory]::Delete('\\node2\c$\Stage', $true)"""

    _, report = rehearse(cli, script, f"--case=call-fails@{cmdlet}:2")

    (finding,) = report["findings"]
    assert finding["code"] == "data-loss"
    assert finding["line"] == 3
    assert finding["ignored_error"]["cmdlet"] == cmdlet
