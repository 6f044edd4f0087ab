"""A rehearsal spares the user's files. It is offline and strict, unless the user opts out."""

import errno
import json
import os
import platform
import select
import socket
import subprocess
from pathlib import Path

import pytest

from lab.deploy.pwsh.cache import cache_folder
from tests.live.cli import ROOT, Cli
from tests.support.pwsh import needs_pwsh
from tests.support.without_tracing import ERROR, JUMP_IF_EQUAL, LOAD, RETURN

pytestmark = needs_pwsh

TOPOLOGY = Path(__file__).with_name("lab.yaml").read_text()
CONNECT = "try {{ [Net.Sockets.TcpClient]::new('127.0.0.1', {port}).Close() }} catch {{}}\n"
PAUSE = "Suspend-ClusterNode node3\n"
NOT_IN_WINDOWS = f"{PAUSE}Resume-ClusterNode node3 -Wait 30 -ErrorAction Stop"

UNSHARE = {"x86_64": 272, "aarch64": 97}[platform.machine()]
DENY_UNSHARE = [
    (LOAD, 0, 0, 0),
    (JUMP_IF_EQUAL, 0, 1, UNSHARE),
    (RETURN, 0, 0, ERROR | errno.EPERM),
]
WITHOUT_NAMESPACES = f"""
import os, sys
from tests.support.without_tracing import install_filter
install_filter({DENY_UNSHARE})
os.execv(sys.argv[1], sys.argv[1:])
"""
WRITE_EVERYWHERE = """
foreach ($folder in $PSScriptRoot, $PWD.Path, $HOME, $env:ELSEWHERE) {{
    Add-Content $folder/log.txt "{name} after $((Get-Content $folder/log.txt)[-1])"
}}
"""
USE_FILES = """
"was there: $(Test-Path $PSScriptRoot/new.txt)"
Set-Content $PSScriptRoot/new.txt new
Remove-Item $PSScriptRoot/old.txt
Remove-Item $PSScriptRoot/logs -Recurse
$null = mkdir $PSScriptRoot/logs
Export-VM vm1 -ComputerName node2 -Path $PSScriptRoot/backup
"exported: $((Get-ChildItem $PSScriptRoot/backup).Name)"
"""


@pytest.fixture
def server():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


def was_reached(server):
    return bool(select.select([server], [], [], 0)[0])


def connect_to(server):
    return CONNECT.format(port=server.getsockname()[1])


def rehearse(folder, text, *options, topology=TOPOLOGY, confined_by=None):
    cli = Cli(folder, topology)
    script = folder / "script.ps1"
    script.write_text(text)
    argv = cli.argv("rehearse", str(script), f"--topology={cli.topology}", "--case=clean", "--json")
    if confined_by:
        argv = [argv[0], "-c", confined_by, *argv]
    done = subprocess.run(
        [*argv, *options], cwd=ROOT, env=cli.env, stdout=subprocess.PIPE, check=False
    )
    return json.loads(done.stdout)


def test_neither_script_nor_stubs_nor_set_up_reach_the_network(tmp_path, server):
    other = tmp_path / "other.ps1"
    other.write_text(connect_to(server))

    report = rehearse(tmp_path, connect_to(server) + PAUSE, f"--stubs={other}", f"--setup={other}")

    assert report["clean"]["steps"] == ["paused node3"]
    assert not was_reached(server)


def test_online_rehearsal_reaches_the_network(tmp_path, server):
    rehearse(tmp_path, connect_to(server) + PAUSE, "--online")

    assert was_reached(server)


@pytest.mark.parametrize("option", ["--offline", "--online"])
def test_machine_without_namespaces_refuses(tmp_path, server, option):
    text = connect_to(server) + PAUSE

    error = rehearse(tmp_path, text, option, confined_by=WITHOUT_NAMESPACES)["error"]

    assert error["code"] == "cannot-run-offline"
    assert "user namespaces" in error["message"]
    assert not was_reached(server)


def contents(folder):
    return {file: file.is_file() and file.read_bytes() for file in folder.rglob("*")}


def test_each_run_changes_only_its_own_copy_of_the_users_files(tmp_path):
    user = tmp_path / "user's files"
    folders = [user / name for name in ("scripts", "working", "home", "elsewhere")]
    scripts, working, home, elsewhere = folders
    for folder in folders:
        folder.mkdir(parents=True)
        (folder / "log.txt").write_text("secret\nuser\n")
    (scripts / "logs").mkdir()
    (scripts / "logs/old.log").touch()
    (scripts / "old.txt").touch()
    (scripts / "setup.ps1").write_text(WRITE_EVERYWHERE.format(name="set-up"))
    (scripts / "stubs.ps1").write_text(f'Set-Content "{elsewhere}/stub.txt" stub')
    script = WRITE_EVERYWHERE.format(name="script") + USE_FILES + PAUSE
    (scripts / "script.ps1").write_text(script)
    before = contents(user)
    cli = Cli(tmp_path, TOPOLOGY)
    options = [f"--setup={scripts}/setup.ps1", f"--stubs={scripts}/stubs.ps1", "--json"]
    case = f"--case=call-fails@Suspend-ClusterNode:{script.count(chr(10))}"
    argv = cli.argv("rehearse", str(scripts / "script.ps1"), f"--topology={cli.topology}", case)
    env = {"HOME": home, "ELSEWHERE": elsewhere, "XDG_CACHE_HOME": cache_folder(os.environ).parent}

    done = subprocess.run(
        [*argv, *options, f"--junit={tmp_path}/report.xml"],
        cwd=working,
        env=cli.env | env | {"PYTHONPATH": ROOT},
        stdout=subprocess.PIPE,
        check=False,
    )

    assert contents(user) == before
    assert (tmp_path / "report.xml").exists()
    report = json.loads(done.stdout)
    assert "exported: vm1" in report["clean"]["output"]
    assert "was there: False" in report["findings"][0]["output"], "a later run has a new copy"
    changes = {Path(each["path"]): each for each in report["clean"]["files"]}
    for folder in folders:
        text = changes[folder / "log.txt"]["text"]
        assert text == "set-up after user\nscript after set-up after user\n"
    assert changes[scripts / "old.txt"]["change"] == "deleted"
    assert changes[scripts / "logs"]["change"] == "deleted"


@pytest.mark.parametrize(
    ("options", "key", "verdict"),
    [
        ([], "", "inconclusive"),
        (["--no-strict"], "", "inconclusive"),
        (["--accept=gap@Resume-ClusterNode=a test"], "strict: false", "pass"),
    ],
    ids=["default", "option", "accepted"],
)
def test_call_that_windows_refuses_passes_only_if_accepted(tmp_path, options, key, verdict):
    report = rehearse(tmp_path, NOT_IN_WINDOWS, *options, topology=TOPOLOGY + key)

    assert report["verdict"] == verdict, report
    assert report["strict"] == (not options)
