"""Runs one program in its container, and outlives it, so that a kill can be healed.

`python -m lab.containers.supervisor NAME` runs the command that the shared folder has for NAME, or
else the module and arguments that follow `--`. It becomes the unprivileged user, and keeps only
NET_ADMIN, which its program does not inherit. It takes requests from holders of the lab's secret:
`start` the program again, replace the faults of the `links`, read their `counters` and `hits`, and
lend a `socket` for a measurement.
"""

import asyncio
import contextlib
import hmac
import json
import math
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.containers import console_socket, readiness, stop_order
from lab.containers.detour import Detour
from lab.containers.interfaces import Interfaces
from lab.containers.program_log import copy_output
from lab.containers.wires import leave_root
from lab.deploy import in_use
from lab.deploy.shared_folder import (
    FOLDER,
    REMOVE_COMMAND,
    command_path,
    credential,
    prepared_lab,
    socket_path,
)
from lab.net.compose.addressing import STATE
from lab.net.fabric.cuts import Cut
from lab.net.netns import records
from lab.process.home import LabRecord, locked, update_record
from lab.process.namespaces import run_in_thread
from lab.process.procfs import Process, is_running, stat
from lab.process.spawn import first_line, kill, terminate
from lab.topology.topology import load_topology
from protocol.io import short_log
from protocol.io.breakpoints import FOLDER as BREAKPOINTS
from protocol.io.os_errors import in_words
from protocol.io.unix_server import start_unix_server

STOP_TIMEOUT_S = 8.0
DRIVES = "drives"
EXIT_POLL_INTERVAL_S = 0.25
NETWORK_POLL_INTERVAL_S = 1.0
REQUEST_BYTES_MAX = 2**20


class Supervisor:
    def __init__(self, lab: LabRecord, name: str, argv: Sequence[str], detour: Detour) -> None:
        self._lab = lab
        self._name = name
        self._argv = argv
        self._parts = in_use.parts_of_program(argv)
        self._detour = detour
        self._interfaces = Interfaces(load_topology(lab.topology_path), name, detour)
        self._child: subprocess.Popen[bytes] | None = None
        self._process: Process | None = None
        self._starting = asyncio.Lock()
        self._watcher: asyncio.Task[None] | None = None

    async def run(self, on_started: Callable[[], Awaitable[None]] | None = None) -> None:
        """Serve until cancelled. Raises LabError if the program's first start fails."""
        folder = self._lab.state_dir
        with locked(folder / "cuts.lock"):  # a change is either in the file, or comes as a request
            run_in_thread(partial(self._interfaces.configure, records.cuts(folder)))
            path = socket_path(folder, self._name)
            server = await start_unix_server(self._serve, path, limit=REQUEST_BYTES_MAX)
        marking = asyncio.create_task(in_use.mark_eventually(folder, self._parts))
        following = asyncio.create_task(self._follow_networks())
        try:
            await self._start()
            if on_started is not None:
                await on_started()
            await asyncio.Event().wait()
        finally:
            following.cancel()
            server.close()
            marking.cancel()
            await stop_order.until_saved(folder)
            if self._watcher is not None:
                self._watcher.cancel()
            if self._process is not None and self._child is not None:
                await terminate([self._process], STOP_TIMEOUT_S)
                self._child.wait()

    async def _follow_networks(self) -> None:
        """Shape a network that Docker reconnects, and say how to get a lost address back.

        A relay that has started again gets this container's routes in the same way.
        """
        before = None
        async for _ in Poll(math.inf, NETWORK_POLL_INTERVAL_S):
            absent = self._interfaces.absent_addresses()
            now = (absent, socket.if_nameindex())
            if now == before and not self._detour.has_lost_relay:
                continue
            before = now
            for network, address in absent.items():
                _warn(
                    f"This container lacks its address on {network}. Connect it with docker "
                    f"network connect --ip {address}, after a disconnect if it has another one."
                )
            try:
                run_in_thread(self._interfaces.reconfigure)
            except LabError as error:
                _warn(str(error))

    async def _start(self) -> Process:
        async with self._starting:
            if self._process is not None and self._child is not None:
                if is_running(self._process):
                    raise LabError("it is still running: kill it before a restart")
                if self._watcher is not None:
                    await self._watcher
                await kill([self._process])  # its guests, if only the agent has exited
                self._child.wait()
                short_log.log(f"Starting {self._name} again.")
            in_use.require_parts(self._lab.state_dir, self._parts, REMOVE_COMMAND)
            reader, writer = os.pipe()
            process = self._process = self._spawn(writer)
            update_record(self._lab, lambda now: now.with_process(self._name, process))
            if not await first_line(os.fdopen(reader, "rb", buffering=0)):
                raise LabError(
                    f"it exited before it was ready: see docker compose logs {self._name}"
                )
            self._watcher = asyncio.create_task(self._report_exit())
            return process

    async def _report_exit(self) -> None:
        assert self._child is not None
        status = await _exit_status(self._child)
        cause = f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"
        short_log.log(
            f"{self._name} {cause}. It stays down, so that the cluster sees the failure. "
            "Restart it with hvlab fault heal --all.",
            level="warning",
        )

    def _spawn(self, ready_fd: int) -> Process:
        argv = [*self._argv, "--ready-fd", str(ready_fd)]
        try:
            with copy_output(self._lab.log_path(self._name)) as output:
                self._child = subprocess.Popen(
                    argv, stdout=output, stderr=output, pass_fds=[ready_fd], start_new_session=True
                )
        finally:
            os.close(ready_fd)
        status = stat(self._child.pid)
        assert status is not None, "a child stays in the table until it is reaped"
        return status.process

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            request = json.loads(await reader.readline())
            reply = {"result": await self._handle(request, writer)}
        except (LabError, OSError) as error:
            reply = {"error": in_words(error)}
        except (ValueError, KeyError, TypeError) as error:
            reply = {"error": f"invalid request: {error}"}
        writer.write(json.dumps(reply).encode() + b"\n")
        writer.close()

    async def _handle(self, request: dict[str, Any], writer: asyncio.StreamWriter) -> object:
        if not hmac.compare_digest(request["credential"], credential(self._lab.state_dir)):
            raise LabError("the request lacks the lab's secret")
        match request["do"]:
            case "start":
                return asdict(await self._start())
            case "links":
                cuts = [Cut.from_dict(fields) for fields in request["cuts"]]
                return run_in_thread(partial(self._interfaces.configure, cuts))
            case "counters":
                return run_in_thread(partial(self._interfaces.counters, request["network"]))
            case "hits":
                return self._interfaces.matched_flows()
            case "socket":
                _send_socket(writer, is_stream=request["is_stream"])
                return None
        raise ValueError("expected start, links, counters, hits or socket")


def _send_socket(writer: asyncio.StreamWriter, *, is_stream: bool) -> None:
    """Pass a new socket of this container, with a space that precedes the reply."""
    kind = socket.SOCK_STREAM if is_stream else socket.SOCK_DGRAM
    with socket.socket(socket.AF_INET, kind) as lent, writer.get_extra_info("socket").dup() as link:
        socket.send_fds(link, [b" "], [lent.fileno()])


async def _exit_status(child: "subprocess.Popen[bytes]") -> int:
    async for _ in Poll(math.inf, EXIT_POLL_INTERVAL_S):
        if child.poll() is not None:
            break
    return child.returncode


def _warn(text: str) -> None:
    short_log.log(text, level="warning")


def _link_shared_folders(node_folder: Path) -> None:
    """Put the shared breakpoints and drives where an agent looks for those of its lab."""
    node_folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for link in (node_folder / BREAKPOINTS, STATE / DRIVES):
        with contextlib.suppress(FileExistsError):
            link.symlink_to(FOLDER / link.name)


async def _supervise(name: str, module_argv: Sequence[str], detour: Detour) -> None:
    task = asyncio.current_task()
    assert task is not None
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    lab = await prepared_lab()
    module_argv = module_argv or json.loads(command_path(FOLDER, name).read_bytes())
    if any(node.name == name for node in lab.nodes):
        _link_shared_folders(STATE / "nodes" / name)
    await Supervisor(lab, name, [sys.executable, "-m", *module_argv], detour).run(_report_ready)


async def _report_ready() -> None:
    await console_socket.until_ready(FOLDER)
    readiness.MARKER.touch()


def main(argv: Sequence[str]) -> None:
    name = argv[0]
    module_argv = argv[2:]
    short_log.enable()
    try:
        detour = leave_root()
        with contextlib.suppress(asyncio.CancelledError):
            asyncio.run(_supervise(name, module_argv, detour))
    except LabError as error:
        sys.exit(f"{name}: {error}")


if __name__ == "__main__":
    main(sys.argv[1:])
