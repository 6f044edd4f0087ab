"""Runs a command: finds the API, opens a session, and maps every outcome to an exit code."""

import errno
import functools
import io
import json
import os
import re
import sys
import threading
import traceback
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import TextIO

import rich.console
import typer
import typer.core
import typer.exceptions
import typer.main

from cli.errors import (
    EXIT_FAILED,
    EXIT_USAGE,
    CliError,
    DiskFull,
    InternalError,
    Interrupted,
    Unreachable,
    UsageError,
    error_json,
)
from cli.io.client import Client
from cli.io.event_loop import STOPPED
from cli.io.event_loop import run as run
from cli.io.session import POLL_INTERVAL_S, FindTraffic, LiveSession
from cli.io.terminal import Terminal
from cli.mistakes.calls import is_malformed
from cli.mistakes.doubts import misread_option
from cli.mistakes.help_words import move_leading_help, respell_help
from cli.session import Command, CommonOptions
from protocol.client.errors import LabError
from protocol.client.io.api_client import RETRY_TIMEOUT_S
from protocol.client.io.http import ACCEPTS_ANY_RELEASE
from protocol.io.os_errors import in_words
from protocol.naming import escape_controls

INTERRUPTED = 130

UPGRADE_COMMANDS = (
    ("status",),
    ("list",),
    ("logs",),
    ("down",),
    ("cluster", "stop"),
    ("vm", "save"),
    ("hosts", "stop"),
)
"""These inspect, save and stop a cluster, so they also work on one of another release."""

FindApi = Callable[[str | None], str]
"""Returns the API URL of the named lab, or of the only running one. Raises if there is none."""

Program = Callable[[str], typer.Typer]
"""Builds the Typer program, with at least the commands that the first argument may refer to."""


def no_labs(name: str | None) -> str:
    """Raise Unreachable. This is the `FindApi` of a CLI that has no access to local labs."""
    problem = "no API given" if name is None else f"cannot look up lab {name!r} from here"
    raise Unreachable(f"{problem}: pass --api URL or set HVLAB_API")


def prompt_terminal(question: str) -> str | None:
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
        find_folder: Callable[[str], Path | None] = lambda url: None,
        lab_names: Callable[[], Collection[str]] = tuple,
        find_traffic: FindTraffic | None = None,
        find_not_applied: Callable[[str], list[str]] | None = None,
        no_api_remedy: Callable[[str], str] = lambda url: "",
        out: rich.console.Console | None = None,
        stderr: rich.console.Console | None = None,
        timeout_s: float = RETRY_TIMEOUT_S,
        look_every_s: float = POLL_INTERVAL_S,
        read_answer: Callable[[str], str | None] = prompt_terminal,
    ) -> None:
        self.find_api = find_api
        self.find_folder = find_folder
        """Returns the folder of the lab with this API, if it is on this machine."""

        self.lab_names = lab_names
        """Returns the names of the labs on this machine."""

        self.find_traffic = find_traffic
        self._find_not_applied = find_not_applied
        self._no_api_remedy = no_api_remedy
        self.read_answer = read_answer
        self.out = out or Terminal()
        self.stderr = stderr or Terminal(stderr=True)
        self.timeout_s, self.poll_interval_s = timeout_s, look_every_s
        self.cluster = ""

    def api_for(self, options: CommonOptions) -> str:
        """Return the API URL: from the options, else from $HVLAB_API, else from the running lab."""
        if options.api is not None:
            return options.api
        if options.lab is None and (url := os.environ.get("HVLAB_API")):
            in_session = os.environ.get("HVLAB_COORDINATORS", "")  # set by `hvlab shell`
            return in_session if url in in_session.split(",") else url
        return self.find_api(options.lab)

    def session(self, client: Client, options: CommonOptions) -> LiveSession:
        return LiveSession(
            client,
            options,
            self.out,
            self.stderr,
            look_every_s=self.poll_interval_s,
            find_traffic=self.find_traffic,
            find_not_applied=self._find_not_applied,
            find_folder=self.find_folder,
        )

    def select_cluster(self, cluster: str) -> None:
        self.cluster = cluster

    def prompt(self, options: CommonOptions, question: str) -> str | None:
        return None if options.as_json else self.read_answer(question)

    def run(self, call: CommonOptions, command: Command) -> None:
        url = self.api_for(call)

        async def live() -> int:
            client = Client(url, timeout_s=self.timeout_s)
            session = self.session(client, call)
            return await command(session.for_cluster(self.cluster) if self.cluster else session)

        try:
            code = run(live())
        except Unreachable as error:
            if type(error) is Unreachable and (remedy := self._no_api_remedy(url)):
                raise Unreachable(f"{error}: {remedy}") from error
            raise
        raise typer.Exit(code)


@functools.lru_cache(maxsize=128)
def _command_group(app: typer.Typer, _thread: int) -> typer.core.TyperGroup:
    """Build the parser, which takes longer than many commands of a batch take to run.

    Threads must not share one, because Typer keeps a call's arguments in it.
    """
    return typer.main.get_group(app)


def invoke(program: Program, args: Sequence[str], runner: LiveRunner) -> int:
    """Run one command line and return its exit code. Errors are printed without a traceback."""
    runner.select_cluster("")  # a batch reuses the runner, and --cluster applies to one line
    accepting = ACCEPTS_ANY_RELEASE.set(_is_for_upgrade(args))
    try:
        args = move_leading_help(args)
        command = _command_group(program(args[0] if args else ""), threading.get_ident())
        args = respell_help(command, args)
        if problem := misread_option(command, args):
            raise UsageError(problem)
        try:
            code = command(args=list(args), prog_name="hvlab", standalone_mode=False, obj=runner)
        except typer.exceptions.TyperException as exc:
            lines = _corrections(program, args, runner) if is_malformed(command, args) else []
            return _report_error(runner, args, ParseError(exc, args, lines), EXIT_USAGE)
        # Typer's exit code for Ctrl-C is not one of hvlab's documented codes.
        if code == INTERRUPTED:
            return _report_error(runner, args, Interrupted(STOPPED), EXIT_FAILED)
        return int(code or 0)
    except KeyboardInterrupt:  # while the command's modules were imported
        return _report_error(runner, args, Interrupted(STOPPED), EXIT_FAILED)
    except LabError as exc:
        return _report_error(runner, args, exc, exc.exit_code)
    except Exception as exc:
        if os.environ.get("HVLAB_DEBUG"):
            traceback.print_exc()
        if isinstance(exc, OSError) and exc.errno in (errno.ENOSPC, errno.EDQUOT):
            return _report_error(runner, args, DiskFull(exc), EXIT_FAILED)
        message = f"internal error ({type(exc).__name__}: {in_words(exc)})"
        hint = "set HVLAB_DEBUG=1 for a traceback"
        return _report_error(
            runner, args, InternalError(f"{' '.join(message.split())}: {hint}"), EXIT_FAILED
        )
    finally:
        ACCEPTS_ANY_RELEASE.reset(accepting)


def _is_for_upgrade(args: Sequence[str]) -> bool:
    if args and args[0].startswith("--cluster"):
        args = args[1 if "=" in args[0] else 2 :]
    return any(tuple(args[: len(words)]) == words for words in UPGRADE_COMMANDS)


def _corrections(program: Program, args: Sequence[str], runner: LiveRunner) -> list[str]:
    """Return what `args` may have meant. Only this needs the definitions of all commands."""
    from cli.mistakes.corrections import corrections  # deferred: only for a wrong command line

    return corrections(_command_group(program(""), threading.get_ident()), args, runner.lab_names())


class ParseError(CliError):
    """A Typer usage error as one line, which ends with the right command if that is known."""

    exit_code = EXIT_USAGE
    code = "usage-error"

    def __init__(self, error: Exception, args: Sequence[str], corrections: Sequence[str]) -> None:
        detail = error.format_message() if hasattr(error, "format_message") else str(error)
        context = getattr(error, "ctx", None)
        where = context.command_path if context is not None else "hvlab"
        remedy = f"see {where} --help"
        if corrections:
            remedy = f"try {', or '.join(corrections)}"
            detail = re.split(r"\. Did you mean| \(Possible options", detail)[0]
        if re.fullmatch("No such option: -[^-]", detail):  # Typer reads -Node as -N -o -d -e
            words = (word for word in args if re.match("-[^-]", word) and detail[-1] in word)
            options = [] if context is None else [o for p in context.command.params for o in p.opts]
            typed = next((word for word in words if word not in options), detail[-2:])
            detail = f"No such option: {escape_controls(typed)}"
        for text, instead in (("Value error, ", ""), (". Did you mean", ", did you mean")):
            detail = detail.replace(text, instead)
        message = " ".join(detail.split()).rstrip(".?")
        super().__init__(f"{message or 'missing command'}: {remedy}")


def _report_error(runner: LiveRunner, args: Sequence[str], error: Exception, code: int) -> int:
    if "--json" in args:
        runner.out.file.write(json.dumps(error_json(error)) + "\n")
        runner.out.file.flush()
    else:
        runner.stderr.print(f"hvlab: {error}", soft_wrap=True)
    return code


def main(program: Program, runner: LiveRunner) -> None:
    """Run the program on `sys.argv` and exit with its code."""
    sys.stdout = _buffered(sys.stdout)
    sys.stderr = _buffered(sys.stderr)
    sys.exit(invoke(program, sys.argv[1:], runner))


def _buffered(stream: TextIO) -> TextIO:
    """Give a standard stream the buffer that PYTHONUNBUFFERED takes away, flushed at each line.

    Without one, Python drops the rest of a write that a signal has cut short.
    """
    if not isinstance(getattr(stream, "buffer", None), io.FileIO):  # a closed stream is None
        return stream
    return os.fdopen(
        stream.fileno(),
        "w",
        buffering=1,
        encoding=stream.encoding,
        errors=stream.errors,
        closefd=False,
    )
