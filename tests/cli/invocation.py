"""Invoke the CLI and capture its output."""

import functools
import io
import json
from dataclasses import dataclass
from typing import Any

import uvloop

from cli.app import COMMAND_MODULES, build
from cli.io.runner import LiveRunner, invoke
from cli.io.terminal import Terminal

# The first loop of a process opens a pipe for all of them, which is no leak of any test.
uvloop.new_event_loop().close()

MODULES = {**COMMAND_MODULES, "windows.commands.shell": ("shell",)}
PROGRAM = functools.cache(functools.partial(build, modules=MODULES))


@dataclass(frozen=True)
class CliResult:
    code: int
    out: str
    err: str

    @property
    def data(self) -> Any:
        return json.loads(self.out)


def call(url: str, *args: str, timeout_s: float = 0.0, types: str | None = None) -> CliResult:
    """Run `hvlab ARGS` against the API at `url`, with 160 columns and no terminal.

    `types` is the answer to every prompt; None means that the run is not interactive.
    """
    out, err = io.StringIO(), io.StringIO()

    def find_api(name: str | None) -> str:
        return url

    runner = LiveRunner(
        find_api,
        out=Terminal(file=out, width=160),
        stderr=Terminal(file=err, width=160),
        timeout_s=timeout_s,
        look_every_s=0.001,
        read_answer=lambda question: types,
    )
    code = invoke(PROGRAM, args, runner)
    return CliResult(code, out.getvalue(), err.getvalue())
