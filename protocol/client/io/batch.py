"""Runs `hvlab` commands in a child process of this interpreter, to start labs and inject faults."""

import asyncio
import contextlib
import json
import shlex
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

from protocol.client.errors import (
    Failed,
    Inconclusive,
    LabError,
    Refused,
    Unreachable,
    is_lab_error,
    python_message,
)
from protocol.io.fork_server import hold_fork_server
from protocol.io.packages import child_environment
from protocol.io.processes import PipedChild, kill_group

__tracebackhide__ = is_lab_error

HVLAB = (sys.executable, "-m", "lab")
BATCH = (*HVLAB, "batch", "--json")
WARNING_PREFIX = "warning: "
REPLY_START = '{"exit": '

T = TypeVar("T")

ERRORS: dict[int, type[LabError]] = {3: Unreachable, 4: Inconclusive}
"""Errors by exit code. Any other failure is a refusal, with no effect, or in `FAILURE_CODES`."""

FAILURE_CODES = frozenset(
    (
        *("memory-lost", "superseded", "moved-elsewhere", "not-added", "vm-failed", "group-failed"),
        *("resource-failed", "drain-failed", "failback-failed", "migration-failed"),
        *("verification-failed", "storage-move-failed", "export-failed", "import-failed"),
    )
)
"""The error codes of operations that were accepted, and did not end as requested."""

warning_handlers: list[Callable[[str], None]] = []
"""Each is called with the text of each warning that a command prints."""


class Command:
    """An `hvlab batch` process, which runs commands one at a time.

    The labs that it started stop when it exits, and it exits when this process does, even on a
    crash. With `holds_fork_server`, there is a fork server for as long as it runs.
    """

    def __init__(
        self,
        argv: Sequence[str] = BATCH,
        env: Mapping[str, str] | None = None,
        *,
        holds_fork_server: bool = False,
    ) -> None:
        self._argv = argv
        self._holds_fork_server = holds_fork_server
        self._fork_server = contextlib.ExitStack()
        self.env = env
        """The environment, which is fixed at the first start: it says where the labs are."""

        self._process: PipedChild | None = None
        self._lock = threading.Lock()

    def start(self) -> PipedChild:
        """Start the process, unless it runs already."""
        if self._process is None:
            self.env = self.env or child_environment()
            if self._holds_fork_server:
                self._fork_server.enter_context(hold_fork_server(self.env))
            self._process = PipedChild(self._argv, self.env)
        return self._process

    def run(self, *words: str) -> tuple[int, Any]:
        """Run `hvlab WORDS --json`, and return its exit code and parsed output."""
        line = shlex.join(words)
        if set(line) & set("\r\n\0"):
            raise ValueError(f"a command's arguments cannot have line breaks or NUL: {line!r}")
        with self._lock:
            try:
                return _send_command(self.start(), line)
            except BaseException:  # including Ctrl-C, or the next command would read this reply
                self._end()
                raise

    def ask(self, *words: str) -> Any:
        """Run `hvlab WORDS --json` and return the parsed output; a list if it has several lines."""
        code, answer = self.run(*words)
        match answer:
            case {"error": {"code": str(error_code), "message": str()} as error}:
                kind = Failed if error_code in FAILURE_CODES else ERRORS.get(code, Refused)
                raise kind(python_message(error), error_code)
        return answer

    def end(self) -> None:
        """Stop the process and its labs, after the current command finishes."""
        with self._lock:
            self._end()

    def kill(self) -> None:
        """Stop the process without waiting for its command."""
        if process := self._process:
            kill_group(process.child)
        self.end()

    def _end(self) -> None:
        process, self._process = self._process, None
        with self._fork_server:
            if process is not None:
                with process.stdout:
                    process.close_input()
                    process.child.wait()


class CommandPool:
    """Runs one lab's commands side by side. Its processes own no lab, so a crash removes none.

    One process stands by. While it is busy, each further command gets a process of its own.
    """

    def __init__(self, owner: Command, argv: Sequence[str] = BATCH) -> None:
        self._argv = argv
        self._owner = owner
        self._commands: set[Command] = set()
        self._standby: dict[Path, Command] = {}
        """The idle process, under the working directory against which it resolves paths."""

        self._running: dict[Command, threading.Event] = {}
        """The busy processes, each with an event that is set once its command has ended."""

    def start(self) -> None:
        self._standby[Path.cwd()] = self._new_command()

    def _new_command(self) -> Command:
        command = Command(self._argv, self._owner.env)
        self._commands.add(command)
        command.start()
        return command

    async def ask(self, *words: str) -> Any:
        """As `Command.ask`. If this is cancelled, the command runs on until `finish`."""
        folder = Path.cwd()
        standby = self._standby.pop(folder, None)
        command = standby or self._new_command()

        def ask_and_release() -> Any:
            has_ended = self._running[command] = threading.Event()
            try:
                return command.ask(*words)
            finally:
                del self._running[command]
                has_ended.set()
                if command is standby and command in self._commands:
                    self._standby[folder] = command
                else:
                    command.end()
                    self._commands.discard(command)

        return await in_thread(ask_and_release)

    @property
    def is_busy(self) -> bool:
        return bool(self._running)

    def finish(self, within_s: float) -> None:
        """Wait for the running commands, and kill those that have not ended in time. Blocks.

        The coordinator drops a request that it has not accepted when its connection closes.
        """
        deadline = time.monotonic() + within_s
        for command, has_ended in list(self._running.items()):
            if not has_ended.wait(max(0.0, deadline - time.monotonic())):
                self._commands.discard(command)
                command.kill()
                has_ended.wait()

    def end(self) -> None:
        """Stop all processes, also those that are busy."""
        commands, self._commands, self._standby = self._commands, set(), {}
        for command in list(commands):
            command.kill()


async def in_thread(work: Callable[[], T]) -> T:
    """Run `work` in a thread of its own: the loop's few threads may all be waiting already."""
    executor = ThreadPoolExecutor(1)
    try:
        return await asyncio.wrap_future(executor.submit(work))
    except LabError as error:
        raise error.with_traceback(None) from None  # the thread's frames tell a user nothing
    finally:
        executor.shutdown(wait=False)


def _send_command(process: PipedChild, command: str) -> tuple[int, Any]:
    """Send a command and return its exit code and output."""
    last_output = "no output"
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(f"{command}\n")
        process.stdin.flush()
    for line in process.stdout:
        try:
            match json.loads(line):
                case {"exit": int(code), "answer": answer}:
                    return code, answer
        except ValueError:
            if REPLY_START in line:  # no other reply will come
                problem = f"the reply to `hvlab {command}` is broken after {len(line)} characters"
                raise Inconclusive(f"{problem}: the command may have taken effect") from None
            last_output = line.strip() or last_output  # a warning, or the last line of a traceback
            if line.startswith(WARNING_PREFIX):
                for handle in warning_handlers:
                    handle(last_output.removeprefix(WARNING_PREFIX))
    raise Inconclusive(f"hvlab exited without a reply: {last_output}")
