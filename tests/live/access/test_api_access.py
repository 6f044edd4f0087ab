"""A lab admits its owner without a token, and other users only with one."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from cli.errors import EXIT_OK
from tests.live.cli import ROOT, Cli
from tests.live.wires import needs_rights

NOBODY = 65534
TOPOLOGY = """
name: access
timing: {delay: 250ms, threshold: 20}
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {n1: }
"""

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0, reason="acting as another user needs root"),
    pytest.mark.skipif(not shutil.which("curl"), reason="curl is missing"),
]


def status(url, method="GET", *, user=NOBODY, token=""):
    options = ("-q", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "-H", "@-")
    done = subprocess.run(
        ["curl", *options, "-X", method, url],
        input=f"Authorization: Bearer {token}" if token else "",
        user=user,
        cwd="/",
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    return int(done.stdout)


def send_malformed_header(api, token):
    url = urlsplit(api)
    with socket.create_connection((url.hostname, url.port), timeout=60) as sock:
        sock.sendall(f"GET / HTTP/1.1\r\nAuthorization: Bearer {token}\0\r\n\r\n".encode())
        assert b" 400 " in sock.recv(4096)


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(("--relay",), id="relay"),
        pytest.param(("--fabric", "netns"), id="netns", marks=needs_rights),
    ],
)
def test_only_the_owner_needs_no_token(tmp_path, options):
    cli = Cli(tmp_path, TOPOLOGY)
    try:
        lab = cli.data("up", str(cli.topology), *options, apart=True)
        vms, missing = f"{lab['api']}/api/v1/vms", f"{lab['api']}/api/v1/vms/none"
        full = cli.call("token")[1].strip()
        read_only = cli.data("token", "--read-only")["token"]

        assert status(missing, "DELETE", user=0) == 404
        assert status(vms) == status(missing, "DELETE") == status(vms, token="wrong") == 401
        assert status(vms, token=read_only) == 200
        assert status(missing, "DELETE", token=read_only) == 403
        assert status(missing, "DELETE", token=full) == 404

        send_malformed_header(lab["api"], full)
        assert cli.call("fault", "kill", "coordinator")[0] == EXIT_OK
        assert cli.run("fault", "restart", "coordinator")[0] == EXIT_OK
        assert status(f"{lab['api']}/metrics") == 401
        assert status(f"{lab['api']}/metrics", user=0) == 200
        assert status(f"{lab['api']}/metrics", token=full) == 200

        folder = Path(lab["state_dir"])
        written = "".join(p.read_text() for p in (folder / "lab.json", *folder.glob("logs/*")))
        assert "no-http" in written
        assert full[:16] not in written
        assert read_only[:16] not in written
    finally:
        cli.run("down", "--all", "--yes")


@pytest.mark.parametrize(("token", "expected"), [("", 401), ("secret", 200)])
def test_coordinator_started_by_hand_admits_its_user_and_its_token(tmp_path, token, expected):
    reader, writer = os.pipe()
    addresses = ("--listen", "127.0.0.1:0", "--api", "127.0.0.1:0")
    options = ("--state-dir", str(tmp_path / "state"), *addresses, "--ready-fd", str(writer))
    secret = ("--secret-file", str(tmp_path / "cluster.secret"), "--create-secret")
    with subprocess.Popen(
        [sys.executable, "-m", "coordinator", *options, *secret],
        cwd=ROOT,
        env={**os.environ, "HVLAB_TOKEN": token},
        pass_fds=(writer,),
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            os.close(writer)
            with os.fdopen(reader) as pipe:
                url = json.loads(pipe.read().removeprefix("ready "))["api"] + "/metrics"
            assert status(url) == 401
            assert status(url, user=0) == 200
            assert status(url, token="secret") == expected
        finally:
            process.send_signal(signal.SIGTERM)
        log = process.communicate(timeout=60)[1]

    assert "Traceback" not in log
