"""`hvlab batch`: run many commands in one process, which owns the labs that they start."""

import contextlib
import io
import json
import shlex
import signal
import sys
from collections.abc import Iterator, Sequence
from typing import Any

import typer

from cli.errors import EXIT_OK, UsageError
from cli.io.runner import Program, invoke
from cli.session import Json, examples
from lab.commands.forwarding import not_applied_at
from lab.commands.labs import ReapingRunner
from lab.commands.program import program
from lab.process.replies import print_reply
from protocol.io.fork_server import use_fork_server
from protocol.io.text_file import read_input_line


def batch(as_json: Json = False) -> None:
    """Run hvlab commands from standard input, one per line.

    When the batch ends, labs that it created are removed, and labs that it resumed are stopped and
    kept. With --json, each line gets one line in reply: {"exit": CODE, "answer": OUTPUT}.

    The exit code is the first that was not 0.
    """
    codes = [EXIT_OK]
    with contextlib.ExitStack() as process:
        runner = ReapingRunner(process, not_applied_at)
        for args in _read_commands():
            if args[0] == "up" or args[:2] == ["cache", "restore"]:
                process.enter_context(
                    use_fork_server()
                )  # shared by all later labs; it starts in the background
            if as_json:
                code, answer = _run_json(program, args, runner)
                print_reply(code, answer)
            else:
                code = invoke(program, args, runner)
            codes.append(code)
    raise typer.Exit(next((code for code in codes if code != EXIT_OK), EXIT_OK))


def _read_commands() -> Iterator[list[str]]:
    """Yield the arguments of each non-empty input line."""
    while True:
        for number in (signal.SIGTERM, signal.SIGHUP):  # the previous command may have changed them
            signal.signal(number, signal.default_int_handler)
        try:
            line = read_input_line(sys.stdin)
        except OSError as exc:
            raise UsageError(f"cannot read the commands: {exc.strerror}") from exc
        if not line:
            return
        try:
            args = shlex.split(line, comments=True)
        except ValueError as exc:
            raise UsageError(f"cannot parse {line.strip()!r}: {exc}") from exc
        if args:
            yield args


def _run_json(program: Program, args: Sequence[str], runner: ReapingRunner) -> tuple[int, Any]:
    """Run a command with --json.

    Return its exit code and output, which is a list if it has several values.
    """
    out = io.StringIO()
    with contextlib.redirect_stdout(out):
        code = invoke(program, [*args, "--json"], runner)
    answers = list(_json_values(out.getvalue()))
    return code, answers[0] if len(answers) == 1 else answers


def _json_values(text: str) -> Iterator[Any]:
    """Yield the values in a command's output. Each ends a line, and may span several."""
    decoder = json.JSONDecoder()
    position = 0
    while position < len(text):
        value, end = decoder.raw_decode(text, position)
        position = end + len("\n")
        yield value


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab batch < commands.txt", "hvlab batch --json"))(batch)
