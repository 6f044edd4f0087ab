"""The fork server: a process with all modules imported that forks a VM worker in about 2 ms.

The agent forks it before starting an event loop. They exchange small JSON datagrams with attached
file descriptors. The server and its workers exit with the agent, because each holds the read end of
a pipe whose write end only the agent has.

```text
agent -> fork server   {"spawn": config} + descriptors    {"kill": pid}
fork server -> agent   {"spawned": pid}  {"failed": why}  {"exited": pid, "status": wait status}
```
"""

import asyncio
import collections
import contextlib
import ctypes
import gc
import json
import os
import select
import signal
import socket
import stat
import sys
import traceback
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NoReturn

from agent.memory.io.dirty_tracker import DirtyMap
from agent.memory.io.guest_memory import VmMemory
from agent.storage.vdisk.io.ring import Ring
from agent.vm.io.control_block import SPEC_SCHEMA, ControlBlock, LeasePage
from agent.vm.io.worker import EXIT_FAILED, SharedResources, Worker, WorkerConfig
from agent.vm.qemu.io.worker import QemuWorker
from protocol.errors import ClusterError, NotReady
from protocol.io.kernel import pidfd_open, pidfd_send_signal
from protocol.io.os_errors import in_words
from protocol.names import VmSpec
from protocol.records import from_plain, to_plain

_DATAGRAM_BYTES = 131072
_PR_SET_PDEATHSIG = 1
_PR_SET_NAME = 15
_DESCRIPTORS_MAX = 9
CLOSE_TIMEOUT_S = 2.0

ExitCallback = Callable[[str, int | None], None]
"""Receives a sentence fragment on how a worker ended, and its exit status (None if killed)."""


class ForkServer:
    """The agent's handle on the fork server. Call `fork` before any event loop exists."""

    def __init__(self, pid: int, link: socket.socket, liveness_fd: int) -> None:
        self.pid = pid
        self._link = link
        self._liveness_fd = liveness_fd
        self._loop: asyncio.AbstractEventLoop | None = None
        self._spawn_lock = asyncio.Lock()
        self._pending_spawns: collections.deque[tuple[asyncio.Future[int], ExitCallback]] = (
            collections.deque()
        )
        self._exit_callbacks: dict[int, ExitCallback] = {}
        self._on_lost: Callable[[], None] | None = None
        self._is_lost = False

    @classmethod
    def fork(cls) -> "ForkServer":
        gc.collect()
        gc.freeze()  # keeps the children's GC from un-sharing copy-on-write pages
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        agent_fd, liveness_fd = os.pipe()
        agent_pid = os.getpid()
        sys.stdout.flush()
        sys.stderr.flush()
        pid = os.fork()
        if pid == 0:
            _server_main(theirs, agent_fd, agent_pid)
        theirs.close()
        os.close(agent_fd)
        ours.setblocking(False)
        return cls(pid, ours, liveness_fd)

    async def spawn(self, config: WorkerConfig, fds: Sequence[int], exited: ExitCallback) -> int:
        """Start a worker and return its pid. `exited` is called when it ends for any reason."""
        async with self._spawn_lock:
            loop = self._listen()
            result: asyncio.Future[int] = loop.create_future()
            spawn = json.dumps({"spawn": pack_config(config)})
            try:
                socket.send_fds(self._link, [spawn.encode()], list(fds))
            except OSError as error:
                raise NotReady(f"Cannot reach the fork server: {error.strerror}.") from error
            self._pending_spawns.append((result, exited))
            return await result

    def watch(self, on_lost: Callable[[], None]) -> None:
        """Register `on_lost` for an unexpected exit of the server. Needs a running event loop."""
        self._on_lost = on_lost
        self._listen()

    def kill(self, pid: int) -> None:
        """Kill a worker through the server, which as its parent is safe from pid reuse."""
        if pid in self._exit_callbacks:
            with contextlib.suppress(ConnectionError):  # the server and its workers are gone
                self._link.send(json.dumps({"kill": pid}).encode())

    def close(self) -> None:
        """Stop the server and its workers, and wait for the server to exit."""
        if self._liveness_fd < 0:
            return
        os.close(self._liveness_fd)
        self._liveness_fd = -1
        self._wait_or_kill(CLOSE_TIMEOUT_S)
        self._on_server_exit()
        self._link.close()

    def _wait_or_kill(self, seconds: float) -> None:
        """Wait for the server to exit on its closed pipe. Kill it on timeout, e.g. if stopped."""
        if self._is_lost:
            return
        pidfd = pidfd_open(self.pid)
        try:
            if not select.select([pidfd], [], [], seconds)[0]:
                pidfd_send_signal(pidfd, signal.SIGKILL)
        finally:
            os.close(pidfd)

    def _listen(self) -> asyncio.AbstractEventLoop:
        if self._loop is None:
            self._loop = asyncio.get_running_loop()
            self._loop.add_reader(self._link, self._on_readable)
        return self._loop

    def _on_readable(self) -> None:
        try:
            datagram = self._link.recv(_DATAGRAM_BYTES)
        except BlockingIOError:
            return
        except ConnectionError:
            datagram = b""
        if not datagram:
            self._on_server_exit()
            if self._on_lost is not None:
                self._on_lost()
            return
        match json.loads(datagram):
            case {"spawned": int(pid)}:
                result, self._exit_callbacks[pid] = self._pending_spawns.popleft()
                if result.cancelled():  # the caller no longer needs this worker
                    self._exit_callbacks[pid] = _ignore_exit
                    self.kill(pid)
                else:
                    result.set_result(pid)
            case {"failed": str(reason)}:
                self._fail_next_spawn(f"Cannot start a VM worker: {reason}.")
            case {"exited": int(pid), "status": int(status)}:
                code = os.waitstatus_to_exitcode(status)
                description = f"exited with status {code}" if code >= 0 else _describe_signal(-code)
                self._exit_callbacks.pop(pid)(description, code if code >= 0 else None)

    def _fail_next_spawn(self, reason: str) -> None:
        result, _ = self._pending_spawns.popleft()
        if not result.cancelled():
            result.set_exception(NotReady(reason))

    def _on_server_exit(self) -> None:
        """Reap the server and fail all workers. The kernel kills them before it can be reaped."""
        if self._is_lost:
            return
        self._is_lost = True
        if self._loop is not None and not self._loop.is_closed():
            self._loop.remove_reader(self._link)
        os.waitpid(self.pid, 0)
        while self._pending_spawns:
            self._fail_next_spawn("The fork server for VM workers has exited.")
        exits, self._exit_callbacks = self._exit_callbacks, {}
        for exited in exits.values():
            exited("was killed because the fork server exited", None)


def pack_config(config: WorkerConfig) -> dict[str, Any]:
    """The specification takes its wire form, because its stored form lacks some fields."""
    required = VmSpec(config.spec.memory_bytes, config.spec.workload, config.spec.fill, seed=0)
    return {"rest": to_plain(replace(config, spec=required)), "spec": SPEC_SCHEMA.pack(config.spec)}


def unpack_config(data: dict[str, Any]) -> WorkerConfig:
    config: WorkerConfig = from_plain(WorkerConfig, data["rest"])
    return replace(config, spec=SPEC_SCHEMA.unpack(data["spec"]))


def _ignore_exit(description: str, status: int | None) -> None:
    """Ignore the exit of a worker that is no longer needed."""


def _describe_signal(number: int) -> str:
    return f"was killed by {signal.Signals(number).name}"


# The code below runs in the fork server and its children.


def _server_main(link: socket.socket, agent_fd: int, agent_pid: int) -> NoReturn:
    """Run the server in the forked child, after closing the agent's other descriptors."""
    status = EXIT_FAILED
    try:
        _die_with_parent(agent_pid)
        _set_process_name("hvlab-warm")
        _reset_signals()
        null = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)
        kept = {0, 1, 2, link.fileno(), agent_fd, null}
        _close_all_but(kept | _neutralize_pipes(null, kept))
        os.dup2(null, 0)
        os.dup2(2, 1)  # keep stray prints out of the agent's stdout
        os.close(null)
        gc.freeze()
        _ServerLoop(link, agent_fd).serve()
        status = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(status)


class _ServerLoop:
    """Forks workers on request and reports their exits to the agent."""

    def __init__(self, link: socket.socket, agent_fd: int) -> None:
        self._link = link
        self._agent_fd = agent_fd
        self._pids: dict[int, int] = {}
        self._poll = select.poll()
        self._poll.register(link, select.POLLIN)
        self._poll.register(agent_fd, select.POLLIN)

    def serve(self) -> None:
        while True:
            for fd, _ in self._poll.poll():
                if fd == self._agent_fd:
                    return
                if fd in self._pids:
                    self._reap(fd)
                elif not self._handle_request():
                    return

    def _handle_request(self) -> bool:
        datagram, fds, _, _ = socket.recv_fds(self._link, _DATAGRAM_BYTES, _DESCRIPTORS_MAX)
        if not datagram:
            return False
        match json.loads(datagram):
            case {"spawn": config}:
                self._spawn(config, fds)
            case {"kill": int(pid)}:
                for pidfd in [pidfd for pidfd, known in self._pids.items() if known == pid]:
                    pidfd_send_signal(pidfd, signal.SIGKILL)
        return True

    def _spawn(self, config: dict[str, Any], fds: list[int]) -> None:
        parent_pid = os.getpid()
        try:
            pid = os.fork()
        except OSError as error:
            self._send({"failed": error.strerror})
        else:
            if pid == 0:
                _worker_main(config, fds, self._agent_fd, parent_pid)
            pidfd = pidfd_open(pid)
            self._pids[pidfd] = pid
            self._poll.register(pidfd, select.POLLIN)
            self._send({"spawned": pid})
        finally:
            for fd in fds:
                os.close(fd)

    def _reap(self, pidfd: int) -> None:
        pid = self._pids.pop(pidfd)
        self._poll.unregister(pidfd)
        os.close(pidfd)
        _, status = os.waitpid(pid, 0)
        self._send({"exited": pid, "status": status})

    def _send(self, message: dict[str, Any]) -> None:
        self._link.send(json.dumps(message).encode())


def _worker_main(
    config: dict[str, Any], fds: list[int], agent_fd: int, parent_pid: int
) -> NoReturn:
    """Run one VM's worker in the forked child, then exit."""
    status = EXIT_FAILED
    try:
        _die_with_parent(parent_pid)
        _set_process_name("hvlab-vm")
        _close_all_but({0, 1, 2, agent_fd, *fds})
        status = _run_worker(unpack_config(config), fds, agent_fd)
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(status)


def _run_worker(config: WorkerConfig, fds: list[int], agent_fd: int) -> int:
    memory_fd, control_fd, lease_fd, command_fd, reply_fd, *others = fds
    watch_fd = others.pop() if config.may_miss else -1
    disk_fds = [others.pop() for _ in range(2)] if config.disk_bytes else []
    shared = SharedResources(
        memory=VmMemory(memory_fd, config.spec.memory_bytes),
        control=ControlBlock(control_fd),
        lease=LeasePage.open_readonly(lease_fd),
        command_fd=command_fd,
        reply_fd=reply_fd,
        agent_fd=agent_fd,
        marks=DirtyMap(others[0], config.spec.pages) if others else None,
        ring=Ring(disk_fds[1]) if disk_fds else None,
        doorbell_fd=disk_fds[0] if disk_fds else -1,
        watch_fd=watch_fd,
    )
    try:
        worker = Worker(config, shared) if config.spec.guest is None else QemuWorker(config, shared)
    except (ClusterError, OSError) as error:
        shared.control.set_reason(in_words(error))
        return EXIT_FAILED
    return worker.run()


def _die_with_parent(parent_pid: int) -> None:
    """Have the kernel kill this process when its parent dies, as a backup for the pipe."""
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent_pid:
        os._exit(EXIT_FAILED)  # the parent died before prctl took effect


def _set_process_name(name: str) -> None:
    ctypes.CDLL(None).prctl(_PR_SET_NAME, name.encode())


def _reset_signals() -> None:
    signal.set_wakeup_fd(-1)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGCHLD, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, signal.SIG_DFL)
    # Ctrl-C signals the whole process group; leave it to the agent to stop its workers.
    signal.signal(signal.SIGINT, signal.SIG_IGN)


def _neutralize_pipes(null: int, kept: set[int]) -> set[int]:
    """Replace inherited pipes with /dev/null, and return their descriptor numbers.

    Once a libuv loop has existed, libuv closes two pipes by number after every fork. Those numbers
    must never be reused for descriptors that are passed to a worker.
    """
    pipes = set()
    for path in list(Path("/proc/self/fd").iterdir()):
        fd = int(path.name)
        with contextlib.suppress(OSError):
            if fd not in kept and stat.S_ISFIFO(os.fstat(fd).st_mode):
                os.dup2(null, fd, inheritable=False)
                pipes.add(fd)
    return pipes


def _close_all_but(kept: set[int]) -> None:
    for fd in [int(path.name) for path in Path("/proc/self/fd").iterdir()]:
        if fd not in kept:
            try:
                os.close(fd)
            except OSError:
                pass  # the descriptor used to list the directory
