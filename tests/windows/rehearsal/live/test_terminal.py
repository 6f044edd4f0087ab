"""`hvlab rehearse` at a terminal: it asks nothing, runs offline, and reports after Ctrl-C."""

import contextlib
import os
import select
import socket
import subprocess
from pathlib import Path

import pytest

from tests.live.cli import ROOT, Cli
from tests.support.pwsh import needs_pwsh

pytestmark = needs_pwsh

WITHIN_S = 600
CTRL_C = "\x03"


class Terminal:
    def __init__(self, screen, process):
        self.screen = screen
        self.process = process
        self.shown = ""

    def wait_for(self, text):
        while text not in self.shown:
            assert select.select([self.screen], [], [], WITHIN_S)[0], self.shown
            self.shown += os.read(self.screen, 4096).decode(errors="replace")

    def type_after(self, text, keys):
        self.wait_for(text)
        os.write(self.screen, keys.encode())


@contextlib.contextmanager
def rehearsing(folder, server):
    cli = Cli(folder, Path(__file__).with_name("lab.yaml").read_text())
    script = folder / "a.ps1"
    url = f"http://127.0.0.1:{server.getsockname()[1]}"
    script.write_text(f"Invoke-RestMethod {url}\nSuspend-ClusterNode node3")
    argv = cli.argv("rehearse", str(script), "--topology", str(cli.topology), "--jobs=1")
    screen, device = os.openpty()
    streams = {"stdin": device, "stdout": device, "stderr": device}
    # Only a controlling terminal turns Ctrl-C into a signal.
    with subprocess.Popen(["setsid", "-c", *argv], cwd=ROOT, env=cli.env, **streams) as process:
        os.close(device)
        try:
            yield Terminal(screen, process)
        finally:
            process.terminate()
            os.close(screen)


@pytest.fixture
def terminal(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as server:
        with rehearsing(tmp_path, server) as terminal:
            yield terminal
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


def test_script_runs_offline_and_ctrl_c_reports_what_is_known(terminal):
    terminal.type_after("The clean run made", CTRL_C)

    terminal.wait_for("inconclusive: 0 findings")

    assert terminal.process.wait(WITHIN_S) == 4
    assert "Invoke-RestMethod (line 1)" in terminal.shown
    assert "paused node3" in terminal.shown
    assert "a.ps1:1: GET http://127.0.0.1" in terminal.shown
    assert "Traceback" not in terminal.shown
