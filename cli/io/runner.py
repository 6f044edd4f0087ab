"""Runs a command: finds the API, opens a session, and maps every outcome to an exit code."""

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
STOPPED = "interrupted before completion"

FindApi = Callable[[str | None], str]
"""Returns the API URL of the named lab, or of the only running one. Raises if there is none."""

Program = Callable[[str], typer.Typer]
"""Builds the Typer program, with at least the commands that the first argument may refer to."""


def no_labs(name: str | None) -> str:
    """Raise NoApi. This is the `FindApi` of a CLI that has no access to local labs."""
    asked = "no API given" if name is None else f"cannot look up lab {name!r} from here"
    raise NoApi(f"{asked}: pass --api URL or set HVLAB_API")


def typed_line(question: str) -> str | None:
    """Prompt on the terminal. Return None without one, so that scripts never block."""
    if not sys.stdin.isatty():
        return None
    sys.stderr.write(f"{question} ")
    sys.stderr.flush()
    return sys.stdin.readline().strip()


class LiveRunner:
    """The `CommandRunner` that uses the real network and terminal."""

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
        """Return the API URL: from the options, else from $HVLAB_API, else from the running lab."""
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
    """Run `work` on uvloop. Ctrl-C cancels it, lets it clean up, and raises Interrupted."""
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
    """Run one command line and return its exit code. Errors are printed without a traceback.

    Errors of the `known` types supply their own message and `exit_code`.
    """
    try:
        command = typer.main.get_group(program(words[0] if words else ""))
        code = command(args=list(words), prog_name="hvlab", standalone_mode=False, obj=runner)
        # Typer's exit code for Ctrl-C is not one of hvlab's documented codes.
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
        message = f"internal error ({type(exc).__name__}: {exc})"
        hint = "set HVLAB_DEBUG=1 for a traceback"
        return _say(runner, words, ShellError(f"{' '.join(message.split())}: {hint}"), FAILED)


class BadCall(ShellError):
    """A Typer usage error, reformatted as one line."""

    exit_code = OFF
    code = "bad-words"

    def __init__(self, error: Exception) -> None:
        said = error.format_message() if hasattr(error, "format_message") else str(error)
        context = getattr(error, "ctx", None)
        where = context.command_path if context is not None else "hvlab"
        for words, instead in (("Value error, ", ""), (". Did you mean", ", did you mean")):
            said = said.replace(words, instead)
        message = " ".join(said.split()).rstrip(".?")
        super().__init__(f"{message or 'missing command'}: see {where} --help")


def _say(runner: LiveRunner, words: Sequence[str], error: Exception, code: int) -> int:
    if "--json" in words:
        runner.out.file.write(json.dumps(as_data(error)) + "\n")
        runner.out.file.flush()
    else:
        runner.aloud.print(f"hvlab: {error}", markup=False, highlight=False, soft_wrap=True)
    return code


def main(program: Program, desk: LiveRunner, known: tuple[type[Exception], ...]) -> None:
    """Run the program on `sys.argv` and exit with its code."""
    sys.exit(invoke(program, sys.argv[1:], desk, known))
