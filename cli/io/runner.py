"""Carries commands out: finds the API, opens a session, and turns all that ends one into a code."""

import asyncio
import json
import os
import sys
import traceback
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, TypeVar

import rich.console
import typer
import typer.exceptions
import typer.main
import uvloop

from cli.errors import FAILED, OFF, Interrupted, NoApi, ShellError, as_data
from cli.io.client import PATIENCE_S, Client
from cli.io.session import LOOK_EVERY_S, LiveSession
from cli.session import Call, Command

T = TypeVar("T")

INTERRUPTED = 130
STOPPED = "stopped before it was done"

FindApi = Callable[[str | None], str]
"""The URL of the lab of that name, or of the only one; raises when there is none."""

Program = Callable[[str], typer.Typer]
"""Its commands, or at least those that the first word of a call may mean."""


def no_labs(name: str | None) -> str:
    """How a shell without a lab beside it finds an API: not at all."""
    asked = "no API is given" if name is None else f"lab {name!r} is unknown here"
    raise NoApi(f"{asked}: say --api URL, or set HVLAB_API")


def typed_line(question: str) -> str | None:
    """A line from the terminal; None where there is none, so that no script waits for ever."""
    if not sys.stdin.isatty():
        return None
    sys.stderr.write(f"{question} ")
    sys.stderr.flush()
    return sys.stdin.readline().strip()


class LiveRunner:
    """The desk of a real program."""

    def __init__(
        self,
        find_api: FindApi = no_labs,
        *,
        out: rich.console.Console | None = None,
        aloud: rich.console.Console | None = None,
        patience_s: float = PATIENCE_S,
        look_every_s: float = LOOK_EVERY_S,
        type_line: Callable[[str], str | None] = typed_line,
    ) -> None:
        self.find_api = find_api
        self.type_line = type_line
        self.out = out or rich.console.Console()
        self.aloud = aloud or rich.console.Console(stderr=True)
        self.timeout_s, self.look_every_s = patience_s, look_every_s
        self._cluster = ""

    def api_for(self, call: Call) -> str:
        """What was said counts more than the environment, and that more than what runs."""
        if call.api is not None:
            return call.api
        if call.lab is None and (url := os.environ.get("HVLAB_API")):
            return url
        return self.find_api(call.lab)

    def session(self, client: Client, call: Call) -> LiveSession:
        return LiveSession(client, call, self.out, self.aloud, look_every_s=self.look_every_s)

    def choose(self, cluster: str) -> None:
        self._cluster = cluster

    def typed(self, call: Call, question: str) -> str | None:
        return None if call.as_json else self.type_line(question)

    def run(self, call: Call, command: Command) -> None:
        url = self.api_for(call)

        async def live() -> int:
            client = Client(url, patience_s=self.timeout_s)
            session = self.session(client, call)
            return await command(session.at(self._cluster) if self._cluster else session)

        raise typer.Exit(run(live()))


def run(work: Coroutine[Any, Any, T]) -> T:
    """Do it on the loop of the programs; Ctrl-C cancels it and lets it end in order."""
    try:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            return runner.run(work)
    except (KeyboardInterrupt, asyncio.CancelledError) as exc:
        raise Interrupted(STOPPED) from exc


def invoke(
    program: Program,
    words: Sequence[str],
    runner: LiveRunner,
    known: tuple[type[Exception], ...] = (ShellError,),
) -> int:
    """Carry out one call of the program and return its exit code; nothing ends in a traceback.

    `known` errors have a sentence of their own and, as `exit_code`, the code to end with.
    """
    try:
        command = typer.main.get_group(program(words[0] if words else ""))
        code = command(args=list(words), prog_name="hvlab", standalone_mode=False, obj=runner)
        # Typer's own code for Ctrl-C is none of those that scripts are promised.
        if code == INTERRUPTED:
            return _say(runner, words, Interrupted(STOPPED), FAILED)
        return int(code or 0)
    except known as exc:
        return _say(runner, words, exc, getattr(exc, "exit_code", FAILED))
    except typer.exceptions.TyperException as exc:
        return _say(runner, words, BadCall(exc), OFF)
    except Exception as exc:
        if os.environ.get("HVLAB_DEBUG"):
            traceback.print_exc()
        message = f"hvlab has a fault of its own ({type(exc).__name__}: {exc})"
        hint = "set HVLAB_DEBUG=1 to see where"
        return _say(runner, words, ShellError(f"{' '.join(message.split())}: {hint}"), FAILED)


class BadCall(ShellError):
    """What typer has to say about the words of a call, as one sentence."""

    exit_code = OFF
    code = "bad-words"

    def __init__(self, error: Exception) -> None:
        said = error.format_message() if hasattr(error, "format_message") else str(error)
        context = getattr(error, "ctx", None)
        where = context.command_path if context is not None else "hvlab"
        for words, instead in (("Value error, ", ""), (". Did you mean", ", did you mean")):
            said = said.replace(words, instead)
        message = " ".join(said.split()).rstrip(".?")
        super().__init__(f"{message or 'a command is missing'}: see {where} --help")


def _say(runner: LiveRunner, words: Sequence[str], error: Exception, code: int) -> int:
    if "--json" in words:
        runner.out.file.write(json.dumps(as_data(error)) + "\n")
        runner.out.file.flush()
    else:
        runner.aloud.print(f"hvlab: {error}", markup=False, highlight=False, soft_wrap=True)
    return code


def main(program: Program, desk: LiveRunner, known: tuple[type[Exception], ...]) -> None:
    """The end of a console script."""
    sys.exit(invoke(program, sys.argv[1:], desk, known))
