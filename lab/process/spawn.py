"""Spawn a process that outlives its launcher, wait for its ready line, and terminate it."""

import asyncio
import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from lab.common.errors import LabError, StartFailed
from lab.process import namespaces
from lab.process.procfs import Process, descendants, is_running, send_signal, stat
from protocol.io import timeouts
from protocol.io.fork_server import try_fork
from protocol.io.packages import ROOT, child_environment

READY_LINE_BYTES_MAX = 64 * 1024
LOG_TAIL_BYTES = 16 * 1024
POLL_INTERVAL_S = 0.01
KILL_TIMEOUT_S = 10.0

_children: dict[int, "subprocess.Popen[bytes]"] = {}
"""This launcher's unreaped children. A zombie would still appear in the process table."""


@dataclass(frozen=True, slots=True)
class SpawnedProcess:
    """A spawned process and the pipe on which it reports readiness."""

    name: str
    process: Process
    pipe: IO[bytes]
    log: Path
    log_from: int
    """The log offset at which this run's output begins."""


def spawn(
    name: str,
    argv: Sequence[str],
    log: Path,
    *,
    reports_ready: bool = True,
    namespace: str = "",
    inherit: Sequence[int] = (),
) -> SpawnedProcess:
    """Start `argv --ready-fd N` in a new session, with its output in `log`.

    `namespace` names the network namespace to run in, if any. Third-party programs send no ready
    line; pass `reports_ready=False` to omit the option. `inherit` are further file descriptors for
    a program that is not started by the fork server.
    """
    reader, writer = os.pipe()
    pipe = os.fdopen(reader, "rb", buffering=0)
    try:
        with log.open("ab") as output:
            log_from = output.tell()
            ready = (writer,) if reports_ready else ()
            command = [*argv, *(("--ready-fd", str(writer)) if reports_ready else ())]
            process = None if inherit else _fork(command, output.fileno(), ready, namespace)
            if process is None:
                process = _start(command, output.fileno(), (*inherit, *ready), namespace)
    except OSError as exc:
        pipe.close()
        raise StartFailed(f"cannot start {name} ({argv[0]}: {exc.strerror or exc})") from exc
    finally:
        os.close(writer)
    if not reports_ready:
        pipe.close()
    return SpawnedProcess(name, process, pipe, log, log_from)


def _fork(argv: Sequence[str], log: int, passed: Sequence[int], namespace: str) -> Process | None:
    """Have the fork server start a program. Return None if it does not."""
    with contextlib.ExitStack() as opened:

        def open_file(path: Path) -> int:
            return opened.enter_context(path.open("rb")).fileno()

        descriptors = {0: open_file(Path(os.devnull)), 1: log, 2: log}
        forked = try_fork(
            argv,
            child_environment(),
            descriptors | {descriptor: descriptor for descriptor in passed},
            folder=ROOT,
            namespace=open_file(namespaces.FOLDER / namespace) if namespace else None,
        )
    if forked is None:
        return None
    forked.detach()
    return Process(forked.pid, forked.start_time)


def _start(argv: Sequence[str], log: int, passed: Sequence[int], namespace: str) -> Process:
    """Start a program as a child of this process."""

    def begin() -> "subprocess.Popen[bytes]":
        return subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.STDOUT,
            pass_fds=passed,
            start_new_session=True,
            cwd=ROOT,
            env=child_environment(),
        )

    child = namespaces.run_in_namespace(namespace, begin) if namespace else begin()
    _children[child.pid] = child
    now = stat(child.pid)
    assert now is not None, "a child stays in the table until it is reaped"
    return now.process


async def wait_until_ready(started: SpawnedProcess, within_s: float) -> dict[str, Any]:
    """Return the parsed ready line. Raise StartFailed on exit, timeout or a malformed line."""
    try:
        async with timeouts.timeout(within_s):
            line = await first_line(started.pipe)
            if not line:
                await _until_exited([started.process])
    except TimeoutError:
        raise StartFailed(
            f"{started.name} was not ready within {within_s:g} s{_log_tail(started)}"
        ) from None
    if not line:
        raise StartFailed(f"{started.name} exited before it was ready{_log_tail(started)}")
    with contextlib.suppress(ValueError):
        word, _, rest = line.decode().partition(" ")
        reported = json.loads(rest)
        if word == "ready" and isinstance(reported, dict):
            return reported
    raise StartFailed(f"{started.name} sent {line[:100]!r} instead of 'ready {{...}}'")


async def first_line(pipe: IO[bytes]) -> bytes:
    """Read until a newline, EOF or READY_LINE_BYTES_MAX bytes, then close `pipe`."""
    loop = asyncio.get_running_loop()
    os.set_blocking(pipe.fileno(), False)
    line, readable = b"", asyncio.Event()
    loop.add_reader(pipe, readable.set)
    try:
        while b"\n" not in line and len(line) < READY_LINE_BYTES_MAX:
            await readable.wait()
            readable.clear()
            chunk = pipe.read(READY_LINE_BYTES_MAX)
            if chunk == b"":
                break
            line += chunk or b""  # None: spurious wake-up
        return line
    finally:
        loop.remove_reader(pipe)
        pipe.close()


def _log_tail(started: SpawnedProcess) -> str:
    """Return this run's last log line as a suffix for an error message."""
    with started.log.open("rb") as log:
        size = log.seek(0, os.SEEK_END)
        log.seek(max(started.log_from, size - LOG_TAIL_BYTES))
        lines = log.read().decode(errors="replace").split("\n")
    reported = next((line.strip() for line in reversed(lines) if line.strip()), "")
    return f": {reported}" if reported else " and printed nothing"


async def terminate(leaders: Iterable[Process], timeout_s: float) -> None:
    """Send SIGTERM to `leaders`, wait up to `timeout_s`, then kill them and their descendants."""
    leaders = list(leaders)
    for leader in leaders:
        send_signal(leader, signal.SIGTERM)
    for process in (*leaders, *descendants(*leaders)):
        send_signal(process, signal.SIGCONT)  # a stopped process cannot handle SIGTERM
    with contextlib.suppress(TimeoutError):
        async with timeouts.timeout(timeout_s):
            await _until_exited(leaders)
    await kill(leaders)


async def kill(leaders: Iterable[Process]) -> tuple[Process, ...]:
    """Kill `leaders` and their descendants, wait until they exit, and return them."""
    leaders = list(leaders)
    killed: set[Process] = set()
    while True:
        # Kill the leaders first, so that only forks already in flight can add descendants.
        alive = {leader for leader in leaders if send_signal(leader, signal.SIGKILL)}
        alive |= {member for member in descendants(*leaders) if send_signal(member, signal.SIGKILL)}
        killed |= alive
        try:
            async with timeouts.timeout(KILL_TIMEOUT_S):
                await _until_exited(alive)
        except TimeoutError:
            pids = ", ".join(str(process.pid) for process in alive if is_running(process))
            raise LabError(f"pid {pids} did not exit after SIGKILL") from None
        if not alive:
            return tuple(killed)


async def _until_exited(processes: Iterable[Process]) -> None:
    """Poll until the processes have exited and our own children are reaped.

    Processes that are not our children cannot be waited for, hence the polling.
    """
    left = list(processes)
    while True:
        _reap()
        left = [process for process in left if is_running(process) or process.pid in _children]
        if not left:
            return
        await asyncio.sleep(POLL_INTERVAL_S)


def _reap() -> None:
    for pid, child in list(_children.items()):
        if child.poll() is not None:
            del _children[pid]
