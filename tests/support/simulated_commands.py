"""Runs `hvlab` commands against the API of a simulated cluster, in virtual time."""

import asyncio
import contextlib
import functools
import io
import shlex

import rich.console
import typer

from cli import app
from cli.io.session import CtrlCCounter, LiveSession


class _Session(LiveSession):
    def now(self):
        return asyncio.get_running_loop().time()

    def interrupts(self):
        return contextlib.nullcontext(CtrlCCounter())


class _Parsed:
    """A `CommandRunner` that keeps the command, so that the caller's event loop can run it."""

    def run(self, call, command):
        self.options = call
        self.command = command

    def select_cluster(self, cluster):
        assert not cluster


@functools.cache
def _parser():
    return typer.main.get_group(app.build())


async def run_command(api, line):
    """Run a command line that starts with `hvlab`. Raises unless it exits with 0."""
    program, *words = shlex.split(line)
    parsed = _Parsed()
    _parser()(args=words, prog_name=program, standalone_mode=False, obj=parsed)
    output = rich.console.Console(file=io.StringIO())
    code = await parsed.command(_Session(api, parsed.options, output, output))
    assert code == 0, f"{line}: {output.file.getvalue()}"
