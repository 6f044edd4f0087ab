"""A rehearsal is offline and strict, unless the user opts out by name."""

import errno
import json
import platform
import select
import socket
import subprocess
from pathlib import Path

import pytest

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
WITH_ONLY_LOOPBACK = f"""
from lab.net.netns.offline import leave_network
assert leave_network()
{WITHOUT_NAMESPACES}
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


def test_machine_without_namespaces_refuses_unless_the_user_allows_the_network(tmp_path, server):
    text = connect_to(server) + PAUSE

    error = rehearse(tmp_path, text, confined_by=WITHOUT_NAMESPACES)["error"]

    assert error["code"] == "cannot-run-offline"
    assert "--online" in error["message"]
    assert not was_reached(server)

    rehearse(tmp_path, text, "--online", confined_by=WITHOUT_NAMESPACES)

    assert was_reached(server)


def test_container_without_a_network_needs_no_namespace(tmp_path):
    report = rehearse(tmp_path, PAUSE, confined_by=WITH_ONLY_LOOPBACK)

    assert report["clean"]["steps"] == ["paused node3"]


@pytest.mark.parametrize(
    ("options", "key", "verdict"),
    [([], "", "inconclusive"), (["--no-strict"], "", "pass"), ([], "strict: false", "pass")],
    ids=["default", "option", "topology"],
)
def test_call_that_windows_refuses_passes_only_on_request(tmp_path, options, key, verdict):
    report = rehearse(tmp_path, NOT_IN_WINDOWS, *options, topology=TOPOLOGY + key)

    assert report["verdict"] == verdict, report
