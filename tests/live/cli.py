"""Run the `hvlab` command in this process or in a subprocess."""

import contextlib
import io
import json
import os
import sys
from pathlib import Path
from typing import Any

import uvloop

from cli.errors import EXIT_OK
from cli.io.runner import LiveRunner, invoke
from lab.commands.labs import find_api, find_not_applied
from lab.commands.program import program
from lab.process.home import Home
from tests.support.environment import without_settings
from tests.support.forked_commands import run_hvlab

ROOT = Path(__file__).parent.parent.parent
WITHIN_S = 120.0
# The first loop of a process opens a pipe for all of them, which is no leak of any test.
uvloop.new_event_loop().close()


class Cli:
    """`hvlab` with a private HVLAB_HOME."""

    def __init__(self, folder: Path, topology: str) -> None:
        self.home = Home(folder / "home")
        self.topology = folder / "lab.yaml"
        self.topology.write_text(topology)
        passed_on = (
            "HVLAB_PWSH",
            "HVLAB_LINUX_TRACKER",
            "HVLAB_DEBIAN_MIRROR",
            "HVLAB_DEBIAN_KEYRING",
        )
        self.env = {**without_settings(*passed_on), "HVLAB_HOME": str(self.home.root)}

    def argv(self, *args: str) -> list[str]:
        return [sys.executable, "-m", "lab", *args]

    def run(self, *args: str) -> tuple[int, str, str]:
        """Run in a process of its own, so that the test process does not launch lab programs."""
        done = run_hvlab(*args, env=self.env)
        return done.returncode, done.stdout, done.stderr

    @contextlib.contextmanager
    def running(self, *options: str):
        """Start the topology's lab with these options of `up`. Remove all labs at the end."""
        try:
            self.started = self.data("up", str(self.topology), *options, apart=True)
            self.api = self.started["api"]
            yield self
        finally:
            self.data("down", "--all", "--yes", apart=True)

    def call(self, *args: str) -> tuple[int, str, str]:
        """Run in this process, which avoids the startup cost of a subprocess."""
        out, err = io.StringIO(), io.StringIO()
        before = dict(os.environ)
        os.environ.clear()
        os.environ.update(self.env)
        try:
            with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
                runner = LiveRunner(find_api, find_not_applied=find_not_applied, timeout_s=0.2)
                code = invoke(program, args, runner)
        finally:
            os.environ.clear()
            os.environ.update(before)
        return code, out.getvalue(), err.getvalue()

    def data(self, *args: str, code: int = EXIT_OK, apart: bool = False) -> Any:
        """Return the command's JSON output; it must exit with `code`."""
        ended, out, err = (self.run if apart else self.call)(*args, "--json")
        assert ended == code, (args, out, err)
        return json.loads(out)
