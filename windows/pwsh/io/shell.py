"""Runs pwsh for `hvlab shell`: a script, standard input, or the interactive prompt."""

import contextlib
import io
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import IO, Literal

from cli.errors import EXIT_FAILED
from protocol.io.kernel import memfd_create
from windows.pwsh.io.launch import Launch

GREETING = "Get-Command -Module FailoverClusters, Hyper-V lists the cmdlets; exit ends."
PROMPT_SETUP = (
    "[Hvlab.Windows.Prompt]::Install($ExecutionContext); [Hvlab.Shell.GapSummary]::PrintAtExit()"
)


@dataclass(frozen=True, slots=True)
class Request:
    """What hvlab's PowerShell host is to run. base/Shell/Request.cs reads it."""

    mode: Literal["script", "unattended", "stdin", "serve", "check", "inspect", "find-missing"]
    as_json: bool = False
    text: str = ""
    file: str = ""
    arguments: Sequence[str] = ()

    @contextlib.contextmanager
    def descriptor(self) -> Iterator[int]:
        """Yield a file with the request, for pwsh to inherit and to find in HVLAB_REQUEST."""
        header = (self.mode, "json" if self.as_json else "", self.file, str(len(self.arguments)))
        content = "\0".join((*header, *self.arguments, self.text))
        with os.fdopen(memfd_create("request"), "w+b") as file:
            file.write(content.encode(errors="surrogateescape"))
            file.seek(0)
            yield file.fileno()


def run_request(launch: Launch, request: Request, out: IO[str], err: IO[str]) -> int:
    """Run the request on this process's standard input, and return the exit code."""
    with request.descriptor() as descriptor:
        env = {**launch.env, "HVLAB_REQUEST": str(descriptor)}
        return _run(launch.argv(), env, (descriptor,), out, err)


def run_prompt(launch: Launch) -> int:
    """Run PowerShell's own console, with its line editor."""
    print(GREETING, file=sys.stderr)
    return _run(
        launch.argv("-NoExit", "-Command", PROMPT_SETUP), launch.env, (), sys.stdout, sys.stderr
    )


def _run(
    argv: list[str], env: dict[str, str], descriptors: tuple[int, ...], out: IO[str], err: IO[str]
) -> int:
    """Run pwsh to its end. Streams that are not files, as in `hvlab batch --json`, are copied."""
    stdin, stdout, stderr = map(_descriptor_or_pipe, (sys.stdin, out, err))
    typed = sys.stdin.read() if isinstance(sys.stdin, io.StringIO) else None
    with (
        subprocess.Popen(
            argv, env=env, pass_fds=descriptors, stdin=stdin, stdout=stdout, stderr=stderr,
            encoding="utf-8", errors="replace",
        ) as process,
        _forwarding_signals(process),
    ):  # fmt: skip
        printed = process.communicate(typed)
    for stream, text in zip((out, err), printed, strict=True):
        if text:
            stream.write(text)
    return process.returncode if process.returncode >= 0 else EXIT_FAILED


def _descriptor_or_pipe(stream: IO[str] | None) -> int:
    if stream is None:
        return subprocess.DEVNULL
    try:
        if stream.writable():
            stream.flush()
        return stream.fileno()
    except (OSError, ValueError):
        return subprocess.PIPE


@contextlib.contextmanager
def _forwarding_signals(process: "subprocess.Popen[str]") -> Iterator[None]:
    """Pass on the signals that end a command, so that pwsh does not outlive it."""

    def forward(number: int, frame: object) -> None:
        if number != signal.SIGINT or not _is_in_foreground():  # else pwsh got the Ctrl-C too
            process.send_signal(number)

    previous = {}
    with contextlib.suppress(ValueError):  # only the main thread has signals
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            previous[number] = signal.signal(number, forward)
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


def _is_in_foreground() -> bool:
    for descriptor in range(3):
        with contextlib.suppress(OSError):
            return os.tcgetpgrp(descriptor) == os.getpgrp()
    return False
