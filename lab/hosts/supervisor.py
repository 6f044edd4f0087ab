"""Runs a host's programs, and restarts any that exits.

SIGTERM, as a service manager sends it, stops them after the node has left the cluster. SIGINT and
SIGHUP stop them at once.
"""

import asyncio
import contextlib
import ctypes
import fcntl
import math
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import psutil

from coordinator.history.io.log_rotator import rotating
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy import in_use
from lab.deploy.etcd import find_executable
from lab.hosts.empty_member import Wait
from lab.hosts.etcd_member import EtcdMember, without_listeners
from lab.hosts.manifest import LOGS, STATE, Manifest, Program, read_manifest
from lab.hosts.node_service import NodeService, Report
from protocol.advice import advise
from protocol.io.local_addresses import (
    is_absent,
    listening_socket,
)
from protocol.io.log_rotation import LogRotation
from protocol.io.os_errors import in_words
from protocol.io.packages import child_environment
from protocol.naming import escape_controls

LOCK = Path(STATE) / "supervisor.lock"
ONLY_ETCD = Path(STATE) / "only-etcd"
"""This file exists if the latest supervisor was asked to run no other program."""

START_TIMEOUT_S, STOP_TIMEOUT_S = 120.0, 15.0
POLL_INTERVAL_S = 0.1
BACKOFF_MIN_S, BACKOFF_MAX_S = 1.0, 30.0
"""The delay before a restart doubles until a program has run for longer than the maximum."""

ETCD_STUCK_S = 10.0
"""etcd 3.4 changes to another network by itself within this time."""

ETCD_TURN_S = 10.0
"""A switch returns for all hosts at once, so their members restart this far apart."""

ADDRESS_POLL_INTERVAL_S = 1.0
PR_SET_PDEATHSIG = 1
LAST_LINE_BYTES_MAX = 1000


class Child:
    """One program, and its current process."""

    def __init__(self, program: Program, folder: Path) -> None:
        self.program = program
        self.log = folder / LOGS / f"{program.name}.log"
        self._argv = [*_executable(program.kind), *program.options_in(folder)]
        self._folder = folder
        self.parts = in_use.parts_of_program(self._argv)
        self._process: asyncio.subprocess.Process | None = None
        self.started = asyncio.Event()

    def has_address(self) -> bool:
        return not all(map(is_absent, self.program.addresses))

    def expected_endpoints(self) -> Sequence[str]:
        return self.program.listens

    async def start(self) -> None:
        await self._spawn()

    async def restart(self) -> None:
        await self._spawn()

    async def _spawn(self, *more_options: str) -> None:
        in_use.require_parts(self._folder, self.parts)
        # etcd refuses to start if a variable repeats one of its options.
        inherited = {key: value for key, value in os.environ.items() if not key.startswith("ETCD_")}
        with self.log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                *self._argv,
                *more_options,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=child_environment(inherited),
                start_new_session=True,  # Ctrl-C reaches only the supervisor, which keeps the order
                preexec_fn=_end_with_parent,
            )
        self.started.set()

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
        is_due = not self.started.is_set()
        while True:
            began = time.monotonic()
            try:
                if is_due:
                    await _until(self.has_address)
                    await self.restart()
                assert self._process is not None
                await self._process.wait()
                problem = self.exit_report()
            except (OSError, LabError) as exc:  # the other programs must keep running
                problem = f"cannot start {self.program.name}: {in_words(exc)}"
            if time.monotonic() - began > BACKOFF_MAX_S:
                delay_s = BACKOFF_MIN_S
            _log(f"{problem}; restarting it in {delay_s:g} s")
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, BACKOFF_MAX_S)
            is_due = True

    async def stop(self) -> None:
        process = self._process  # `keep_running` may start the next one meanwhile
        if process is None:
            return
        for number in (signal.SIGTERM, signal.SIGKILL):
            with contextlib.suppress(ProcessLookupError, TimeoutError):
                process.send_signal(number)
                await asyncio.wait_for(process.wait(), STOP_TIMEOUT_S)


class EtcdChild(Child):
    """An etcd member. Without data, it starts only once the other members have answered."""

    def __init__(self, program: Program, folder: Path, report: Report) -> None:
        super().__init__(program, folder)
        self._member = EtcdMember(program, folder)
        self._report = report
        self._full_argv = self._argv
        self._left_out: list[str] = []
        """The addresses that were absent when the current process started."""

    def expected_endpoints(self) -> Sequence[str]:
        return [at for at in self.program.listens if at.rpartition(":")[0] not in self._left_out]

    async def _spawn(self, *more_options: str) -> None:
        self._left_out = list(filter(is_absent, self.program.addresses))
        self._argv = without_listeners(self._full_argv, self._left_out)
        await super()._spawn(*more_options)

    async def start(self) -> None:
        """Leave a start that must wait to `keep_running`."""
        options = await self._member.start_options()
        if isinstance(options, Wait):
            silent = " and ".join(options.silent)
            self._report(f"{self.program.name} has no data yet, and waits for {silent}")
        else:
            await self._spawn(*options)

    async def restart(self) -> None:
        await self._spawn(*await self._member.until_startable())

    async def keep_running(self) -> None:
        await asyncio.gather(
            super().keep_running(),
            self._publish_peer_urls(),
            self._kill_when_stuck(),
            self._take_returned_addresses(),
        )

    async def _take_returned_addresses(self) -> None:
        def has_returned() -> bool:
            return not all(map(is_absent, self._left_out))

        while True:
            await _until(has_returned)
            await asyncio.sleep(self._member.rank * ETCD_TURN_S)
            if has_returned():
                _log(f"{self.program.name} restarts, to listen on an address that has returned")
                self._left_out = []
                await self.stop()

    async def _kill_when_stuck(self) -> None:
        while True:
            await self._member.until_stuck(ETCD_STUCK_S)
            if self._process is not None and self._process.returncode is None:
                _log(f"{self.program.name} has not moved to a network that works")
                self._process.kill()
            await asyncio.sleep(BACKOFF_MAX_S)  # it needs time to restart and to catch up

    async def _publish_peer_urls(self) -> None:
        if await self._member.publish_peer_urls():
            _log(f"etcd has stored the new addresses of {self.program.name}")


class EmptySanChild(Child):
    """A SAN without state. A folder that was copied anew cannot tell whether it had LUNs.

    It waits for the host's etcd member, which does not start if the host has lost its disk.
    """

    def __init__(self, program: Program, folder: Path, member: EtcdChild, report: Report) -> None:
        super().__init__(program, folder)
        self._member = member
        self._report = report

    async def start(self) -> None:
        if self._member.started.is_set():
            await self._spawn()
        else:
            self._report(f"the SAN has no LUNs yet, and waits for {self._member.program.name}")

    async def restart(self) -> None:
        await self._member.started.wait()
        await self._spawn()


def _children(manifest: Manifest, folder: Path, report: Report) -> Iterator[Child]:
    member = None
    for program in manifest.programs:  # etcd comes first
        if program.kind == "etcd":
            member = EtcdChild(program, folder, report)
            yield member
        elif program.kind == "san" and member and not program.state_dir(folder).is_dir():
            yield EmptySanChild(program, folder, member, report)
        else:
            yield Child(program, folder)


async def supervise(
    folder: Path, on_started: Callable[[list[str]], None], *, only_etcd: bool = False
) -> None:
    """Run the programs of `folder`. If one does not start, stop the others and raise LabError.

    `on_started` receives a sentence for each thing that still waits for other hosts.
    """
    manifest = read_manifest(folder)
    if only_etcd:
        manifest = manifest.with_only_etcd()
    notes: list[str] = []
    children = list(_children(manifest, folder, notes.append))
    service = NodeService(manifest, folder, _log)
    task = asyncio.current_task()
    assert task is not None
    loop = asyncio.get_running_loop()
    with locked(folder, manifest):
        for address in check_addresses(manifest):
            notes.append(f"this machine lacks the address {address}, which is used once it appears")
        (folder / ONLY_ETCD).unlink(missing_ok=True)
        if only_etcd:
            (folder / ONLY_ETCD).touch()
        parts = {name: path for child in children for name, path in child.parts.items()}
        in_use.require_parts(folder, parts)
        marking = asyncio.create_task(in_use.mark_eventually(folder, parts))
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            loop.add_signal_handler(number, task.cancel)
        try:
            for child in children:
                if child.has_address():
                    await child.start()
                else:
                    notes.append(f"{child.program.name} waits for one of its addresses")
            await _until_listening([child for child in children if child.started.is_set()])
            try:
                await service.rejoin()
            except LabError as exc:
                notes.append(f"the node has not rejoined yet, and keeps trying: {exc}")
            names = ", ".join(child.program.name for child in children)
            _log("; ".join((f"started {names}", *notes)))
            on_started(notes)
            async with rotating(LogRotation(folder / LOGS)):
                await _run_until_terminated(children, service)
        except asyncio.CancelledError:
            pass
        finally:
            _log("stopping")
            marking.cancel()
            for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
                loop.add_signal_handler(number, lambda: None)
            for child in reversed(children):
                await child.stop()


async def _run_until_terminated(children: list[Child], service: NodeService) -> None:
    terminated = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, terminated.set)
    async with asyncio.TaskGroup() as group:
        keepers = [group.create_task(child.keep_running()) for child in children]
        rejoining = group.create_task(service.rejoin_eventually())
        await terminated.wait()
        rejoining.cancel()
        await service.leave()
        for keeper in keepers:
            keeper.cancel()


def running_supervisor(folder: Path) -> int | None:
    """Return the pid of the supervisor that runs `folder`, if one does."""
    with contextlib.suppress(FileNotFoundError), (folder / LOCK).open("r") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return int(pid) if (pid := lock.read().strip()).isdecimal() else None
    return None


@contextlib.contextmanager
def locked(folder: Path, manifest: Manifest) -> Iterator[None]:
    for name in (STATE, LOGS):
        (folder / name).mkdir(mode=0o700, exist_ok=True)
    with (folder / LOCK).open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LabError(
                f"host {manifest.host} is already running: {advise('hosts stop', folder)} stops it"
            ) from None
        lock.truncate(0)
        lock.write(f"{os.getpid()}\n")
        lock.flush()
        try:
            yield
        finally:
            lock.truncate(0)


def check_addresses(manifest: Manifest) -> list[str]:
    """Return the absent addresses. Raises LabError if all are, or if a port is in use."""
    addresses = sorted({at for program in manifest.programs for at in program.addresses})
    absent = list(filter(is_absent, addresses))
    if absent and absent == addresses:
        raise LabError(
            f"this machine does not have the address {' or '.join(absent)} of host "
            f"{manifest.host}: start each folder on its own host, and connect its networks"
        )
    for program in manifest.programs:
        for endpoint in program.listens:
            address, _, port = endpoint.rpartition(":")
            try:
                listening_socket(address, int(port)).close()
            except OSError as exc:
                raise LabError(
                    f"{program.name} cannot listen on {endpoint} "
                    f"({os.strerror(exc.errno or 0)}): stop the program that uses this port"
                ) from exc
    return absent


async def _until(holds: Callable[[], bool]) -> None:
    async for _ in Poll(math.inf, ADDRESS_POLL_INTERVAL_S):
        if holds():
            return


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
        late = [child for child in children if not listening.issuperset(child.expected_endpoints())]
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
