"""Runs `hvlab` commands in a child process of this interpreter, to start labs and inject faults."""

import contextlib
import json
import shlex
import subprocess
import sys
import threading
from collections.abc import Sequence
from typing import Any

from hvlab._paths import child_environment
from hvlab.errors import Failed, Inconclusive, LabError, Refused, Unreachable

# The fork server takes longest to start, so it is launched before the CLI is imported.
BOOTSTRAP = """
from lab.process.fork_server import use_fork_server
with use_fork_server():
    from lab.start import main
    main()
"""
BATCH = (sys.executable, "-c", BOOTSTRAP, "batch", "--json")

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


class Command:
    """An `hvlab batch` process, which runs commands one at a time.

    The labs that it started stop when it exits, and it exits when this process does, even on a
    crash.
    """

    def __init__(self, argv: Sequence[str] = BATCH) -> None:
        self._argv = argv
        self._process: subprocess.Popen[str] | None = None
        self._lock = threading.Lock()

    def ask(self, *words: str) -> Any:
        """Run `hvlab WORDS --json` and return the parsed output; a list if it has several lines."""
        with self._lock:
            if self._process is None:
                self._process = _spawn(self._argv)
            try:
                code, answer = _send_command(self._process, words)
            except BaseException:  # including Ctrl-C, or the next command would read this reply
                self._end()
                raise
        match answer:
            case {"error": {"code": str(error_code), "message": str(message)}}:
                kind = Failed if error_code in FAILURE_CODES else ERRORS.get(code, Refused)
                raise kind(message, error_code)
        return answer

    def end(self) -> None:
        """Stop the process and its labs, after the current command finishes."""
        with self._lock:
            self._end()

    def _end(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            with process:
                assert process.stdin is not None
                with contextlib.suppress(BrokenPipeError):
                    process.stdin.close()
                process.wait()


def _spawn(argv: Sequence[str]) -> "subprocess.Popen[str]":
    return subprocess.Popen(
        argv,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env=child_environment(),
        start_new_session=True,  # Ctrl-C goes only to this process, which stops the labs cleanly
    )


def _send_command(process: "subprocess.Popen[str]", words: Sequence[str]) -> tuple[int, Any]:
    """Send a command and return its exit code and output."""
    assert process.stdin is not None
    assert process.stdout is not None
    last_output = "no output"
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(f"{shlex.join(words)}\n")
        process.stdin.flush()
    for line in process.stdout:
        try:
            match json.loads(line):
                case {"exit": int(code), "answer": answer}:
                    return code, answer
        except ValueError:
            last_output = line.strip() or last_output  # a warning, or the last line of a traceback
    raise Inconclusive(f"hvlab exited without a reply: {last_output}")
