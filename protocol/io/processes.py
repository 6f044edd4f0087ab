"""Starts the processes of a `Lab`: forked by the fork server, or else as new programs.

Each leads a session, so Ctrl-C goes only to the test's process, which stops its labs cleanly.
"""

import contextlib
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Protocol

from protocol.io.fork_server import try_fork


class Child(Protocol):
    """What a forked process has in common with a `subprocess.Popen`."""

    pid: int

    def poll(self) -> int | None: ...

    def wait(self, timeout: float | None = None) -> int: ...


def start_child(
    argv: Sequence[str],
    env: Mapping[str, str],
    *,
    stdin: int,
    stdout: int,
    stderr: int,
    folder: Path | None = None,
) -> Child:
    """Start `argv` with these descriptors. The caller must wait for it."""
    forked = try_fork(argv, env, {0: stdin, 1: stdout, 2: stderr}, folder=folder)
    return forked or subprocess.Popen(
        argv, stdin=stdin, stdout=stdout, stderr=stderr, env=env, cwd=folder, start_new_session=True
    )


def kill_group(child: Child) -> None:
    """Kill a process, with the children that have not left its group."""
    if child.poll() is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)


class PipedChild:
    """A process with a pipe of text for its input, and one for its output and its errors."""

    def __init__(
        self, argv: Sequence[str], env: Mapping[str, str], folder: Path | None = None
    ) -> None:
        their_input, our_input = os.pipe()
        our_output, their_output = os.pipe()
        self.stdin = os.fdopen(our_input, "w")
        self.stdout = os.fdopen(our_output, errors="replace")
        try:
            self.child = start_child(
                argv,
                env,
                stdin=their_input,
                stdout=their_output,
                stderr=their_output,
                folder=folder,
            )
        except BaseException:
            self.stdin.close()
            self.stdout.close()
            raise
        finally:
            os.close(their_input)
            os.close(their_output)

    def close_input(self) -> None:
        with contextlib.suppress(BrokenPipeError):
            self.stdin.close()
