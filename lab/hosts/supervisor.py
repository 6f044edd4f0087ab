"""Runs a host's programs until SIGTERM, and restarts any that exits."""

import asyncio
import contextlib
import ctypes
import errno
import fcntl
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil

from coordinator.history.io.log_rotator import rotating
from hvlab._paths import child_environment
from lab.deploy.etcd import find_executable
from lab.errors import LabError
from lab.hosts.manifest import LOGS, STATE, Manifest, Program, read_manifest
from protocol.io.log_rotation import LogRotation
from protocol.naming import escape_controls

LOCK = Path(STATE) / "supervisor.lock"
START_TIMEOUT_S, STOP_TIMEOUT_S = 120.0, 15.0
POLL_INTERVAL_S = 0.1
BACKOFF_MIN_S, BACKOFF_MAX_S = 1.0, 30.0
"""The delay before a restart doubles until a program has run for longer than the maximum."""

PR_SET_PDEATHSIG = 1
LAST_LINE_BYTES_MAX = 1000


class Child:
    """One program, and its current process."""

    def __init__(self, program: Program, folder: Path) -> None:
        self.program = program
        self.log = folder / LOGS / f"{program.name}.log"
        self._argv = [*_executable(program.kind), *program.options_in(folder)]
        self._process: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        # etcd refuses to start if a variable repeats one of its options.
        inherited = {key: value for key, value in os.environ.items() if not key.startswith("ETCD_")}
        with self.log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                *self._argv,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=child_environment(inherited),
                start_new_session=True,  # Ctrl-C reaches only the supervisor, which keeps the order
                preexec_fn=_end_with_parent,
            )

    def exit_report(self) -> str:
        """Return how the process ended, or "" while it runs."""
        if self._process is None or (code := self._process.returncode) is None:
            return ""
        if code < 0:
            return f"{self.program.name} was killed by signal {-code}"
        last = ""
        with contextlib.suppress(OSError), self.log.open("rb") as log:
            log.seek(max(0, log.seek(0, os.SEEK_END) - LAST_LINE_BYTES_MAX))
            last = log.read().decode(errors="replace").strip().rpartition("\n")[2]
        return f"{self.program.name} exited with code {code}: {escape_controls(last)}"

    async def keep_running(self) -> None:
        delay_s = BACKOFF_MIN_S
        while self._process is not None:
            began = time.monotonic()
            await self._process.wait()
            if time.monotonic() - began > BACKOFF_MAX_S:
                delay_s = BACKOFF_MIN_S
            _log(f"{self.exit_report()}; restarting it in {delay_s:g} s")
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, BACKOFF_MAX_S)
            try:
                await self.start()
            except OSError as exc:  # the other programs must keep running
                _log(f"cannot start {self.program.name}: {exc.strerror}")

    async def stop(self) -> None:
        if self._process is None:
            return
        for number in (signal.SIGTERM, signal.SIGKILL):
            with contextlib.suppress(ProcessLookupError, TimeoutError):
                self._process.send_signal(number)
                await asyncio.wait_for(self._process.wait(), STOP_TIMEOUT_S)


async def supervise(folder: Path, on_started: Callable[[], None]) -> None:
    """Run the programs of `folder`. If one does not start, stop the others and raise LabError."""
    manifest = read_manifest(folder)
    children = [Child(program, folder) for program in manifest.programs]
    task = asyncio.current_task()
    assert task is not None
    loop = asyncio.get_running_loop()
    with _locked(folder, manifest):
        _check_addresses(manifest)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            loop.add_signal_handler(number, task.cancel)
        try:
            for child in children:
                await child.start()
            await _until_listening(children)
            _log(f"started {', '.join(child.program.name for child in children)}")
            on_started()
            async with rotating(LogRotation(folder / LOGS)):
                await asyncio.gather(*(child.keep_running() for child in children))
        except asyncio.CancelledError:
            _log("stopping")
        finally:
            for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
                loop.add_signal_handler(number, lambda: None)
            for child in reversed(children):
                await child.stop()


def running_supervisor(folder: Path) -> int | None:
    """Return the pid of the supervisor that runs `folder`, if one does."""
    with contextlib.suppress(FileNotFoundError), (folder / LOCK).open("r") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return int(pid) if (pid := lock.read().strip()).isdecimal() else None
    return None


@contextlib.contextmanager
def _locked(folder: Path, manifest: Manifest) -> Iterator[None]:
    for name in (STATE, LOGS):
        (folder / name).mkdir(mode=0o700, exist_ok=True)
    with (folder / LOCK).open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LabError(
                f"host {manifest.host} is already running: hvlab hosts stop stops it"
            ) from None
        lock.truncate(0)
        lock.write(f"{os.getpid()}\n")
        lock.flush()
        try:
            yield
        finally:
            lock.truncate(0)


def _check_addresses(manifest: Manifest) -> None:
    for program in manifest.programs:
        for endpoint in program.listens:
            address, _, port = endpoint.rpartition(":")
            try:
                socket.create_server((address, int(port))).close()
            except OSError as exc:
                if exc.errno == errno.EADDRNOTAVAIL:
                    raise LabError(
                        f"this machine does not have the address {address} of host "
                        f"{manifest.host}: start each folder on its own host"
                    ) from exc
                raise LabError(
                    f"{program.name} cannot listen on {endpoint} "
                    f"({os.strerror(exc.errno or 0)}): stop the program that uses this port"
                ) from exc


async def _until_listening(children: list[Child]) -> None:
    deadline = time.monotonic() + START_TIMEOUT_S
    while True:
        listening = {
            f"{connection.laddr[0]}:{connection.laddr[1]}"
            for connection in psutil.net_connections("tcp4")
            if connection.status == psutil.CONN_LISTEN and connection.laddr
        }
        for child in children:
            if report := child.exit_report():
                raise LabError(f"{report} (log: {child.log})")
        late = [child for child in children if not listening.issuperset(child.program.listens)]
        if not late:
            return
        if time.monotonic() > deadline:
            raise LabError(
                f"{late[0].program.name} is not listening after {START_TIMEOUT_S:g} s: see "
                f"{late[0].log}"
            )
        await asyncio.sleep(POLL_INTERVAL_S)


def _executable(kind: str) -> tuple[str, ...]:
    if kind != "etcd":
        return (sys.executable, "-m", kind)
    return (find_executable(),)


def _end_with_parent() -> None:
    """Leave no program behind if the supervisor is killed: the next start needs its ports."""
    _LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGTERM)


_LIBC = ctypes.CDLL(None)


def _log(text: str) -> None:
    with contextlib.suppress(OSError):
        sys.stderr.write(f"{time.strftime('%Y-%m-%d %H:%M:%S')} {text}\n")
