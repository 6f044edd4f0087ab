"""What real scripts expect around the cluster: a file server, their own domain, an operator."""

import json
import subprocess
from pathlib import Path

import pytest

from tests.live.cli import ROOT, Cli
from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

WITHIN_S = 900
SETUP = r"""
Set-Content \\nas\ops\node.txt node3
New-Item HKLM:\SOFTWARE\Ops | Set-ItemProperty -Name Step -Value 2
Enable-WSManCredSSP -Role Client -DelegateComputer node2 -Force
Invoke-Command node2 { Enable-WSManCredSSP -Role Server -Force }
"""
STUBS = "function install.cmd { Set-Content C:\\installed.txt ($args -join '+') }"
SCRIPT = r"""
"step=$((Get-ItemProperty HKLM:\SOFTWARE\Ops).Step)"
$account = [pscredential]::new('admin', (ConvertTo-SecureString a -AsPlainText -Force))
Invoke-Command node2 { "logon=$env:HVLAB_LOGON" } -Authentication CredSSP -Credential $account

"owner=$((Get-ClusterGroup vm1 -Cluster C1.corp.example).OwnerNode)"
"host=$((Get-VM vm1 -ComputerName node2.corp.example).ComputerName)"
try { Get-VM -ComputerName node9.corp.example -ErrorAction Stop } catch { 'unknown=refused' }

$installer = Start-Process C:\Tools\install.cmd -ArgumentList /quiet, /all -Wait -PassThru
"installed=$(Get-Content C:\installed.txt)"
"code=$($installer.ExitCode)"

Stop-VM vm1 -ComputerName node2 -Force -Confirm
"state=$((Get-VM vm1 -ComputerName node2).State)"
Export-VM vm1 \\nas\backup\today -ComputerName node2
"export=$((Get-ChildItem \\NAS\Backup\Today).FullName)"

Set-Content C:\later.ps1 {
    Suspend-ClusterNode (Get-Content \\nas\ops\node.txt)
    Start-Process C:\WINDOWS\system32\shutdown.exe '/r /t 1 /m \\node3.corp.example'
}
Start-Process powershell -ArgumentList '-NoExit', '-File', 'C:\later.ps1'
"""


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    folder = tmp_path_factory.mktemp("surroundings")
    cli = Cli(folder, Path(__file__).with_name("lab.yaml").read_text())
    for name, text in (("script", SCRIPT), ("setup", SETUP), ("stubs", STUBS)):
        (folder / f"{name}.ps1").write_text(text)
    options = [f"--setup={folder}/setup.ps1", f"--stubs={folder}/stubs.ps1", "--case=clean"]
    options += [f"--topology={cli.topology}", "--json"]
    argv = cli.argv("rehearse", str(folder / "script.ps1"), *options)
    result = subprocess.run(
        argv, cwd=ROOT, env=cli.env, stdout=subprocess.PIPE, timeout=WITHIN_S, check=False
    )
    return json.loads(result.stdout)


@pytest.fixture
def lines(report):
    assert "clean" in report, report
    return report["clean"]["output"].splitlines()


def test_set_up_leaves_its_registry_keys_and_credssp_roles(lines):
    assert "step=2" in lines
    assert "logon=credssp" in lines


def test_nodes_and_clusters_answer_in_any_domain(lines):
    assert "owner=node2" in lines
    assert "host=node2" in lines
    assert "unknown=refused" in lines


def test_start_process_runs_the_stub_of_a_program(lines):
    assert "installed=/quiet+/all" in lines
    assert "code=0" in lines


def test_confirmation_that_the_script_asks_for_is_given(lines):
    assert "state=Off" in lines


def test_file_server_takes_an_export_and_is_the_only_gap(report, lines):
    assert r"export=\\NAS\Backup\Today\vm1" in lines
    assert {gap["name"].lower() for gap in report["gaps"]} == {r"\\nas"}


def test_programs_that_outlive_the_script_are_waited_for(report):
    assert "paused node3" in report["clean"]["steps"]
    assert "restarted node3" in report["clean"]["steps"], report["clean"]["output"]
