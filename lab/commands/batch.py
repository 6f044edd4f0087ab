"""`hvlab batch`: many commands for the start of one, and labs that end with them."""

import contextlib
import io
import json
import shlex
import signal
import sys
from collections.abc import Iterator, Sequence
from typing import Any

import typer

from cli.errors import DONE, BadWords, ShellError
from cli.io.runner import Program, invoke
from cli.session import Json, examples
from lab.commands.labs import KeepingDesk, print_data
from lab.errors import LabError
from lab.process.fork_server import nursery

KNOWN = (ShellError, LabError)


def batch(as_json: Json = False) -> None:
    """Carry out commands from the input, one a line. The labs that they start end with it.

    With --json each line is answered by one: {"exit": the code, "answer": what --json prints}.
    Exit code: the first that was not 0.
    """
    from lab.__main__ import program  # which has this command, too

    codes = [DONE]
    with contextlib.ExitStack() as process:
        runner = KeepingDesk(process)
        for words in _lines():
            if words[0] == "up":
                process.enter_context(nursery())  # for all that come; it gets ready meanwhile
            if as_json:
                code, answer = _answered(program, words, runner)
                print_data({"exit": code, "answer": answer})
            else:
                code = invoke(program, words, runner, KNOWN)
            codes.append(code)
    raise typer.Exit(next((code for code in codes if code != DONE), DONE))


def _lines() -> Iterator[list[str]]:
    """The words of each line."""
    while True:
        for number in (signal.SIGTERM, signal.SIGHUP):  # each command has set them otherwise
            signal.signal(number, signal.default_int_handler)
        line = sys.stdin.readline()
        if not line:
            return
        try:
            words = shlex.split(line, comments=True)
        except ValueError as exc:
            raise BadWords(f"cannot read {line.strip()!r}: {exc}") from exc
        if words:
            yield words


def _answered(program: Program, words: Sequence[str], runner: KeepingDesk) -> tuple[int, Any]:
    """Exit code and data of a command; a list if it prints several."""
    out = io.StringIO()
    with contextlib.redirect_stdout(out):
        code = invoke(program, [*words, "--json"], runner, KNOWN)
    answers = [json.loads(line) for line in out.getvalue().splitlines()]
    return code, answers[0] if len(answers) == 1 else answers


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab batch < rehearsal.txt", "hvlab batch --json"))(batch)
