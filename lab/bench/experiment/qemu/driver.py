"""Migrate a heartbeat-emitting guest between two local QEMU processes, driven over QMP.

The source's RAM has the same content as hvlab's VM, and the target's is populated before timing
starts. The guest is emulated (TCG). As root, the pair gets a network namespace so that it uses the
same TCP congestion control as hvlab; otherwise it uses the machine's, as `congestion` reports.
"""

import asyncio
import contextlib
import logging
import os
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.mapping import HUGE_BYTES
from lab.bench.experiment.qemu.guests import CONGESTION, Qemu
from lab.bench.experiment.qemu.qmp import (
    HeartbeatLog,
    QemuConfig,
    QemuLoad,
    argv,
    check_guest,
    gap_s,
)
from lab.bench.experiment.testbed import Measurement, NotAvailable
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy.worker_probe import cpu_s
from lab.process.procfs import Process, cpu_times, stat
from protocol.io.clock import boottime

BEATS_BEFORE, BEATS_AFTER = 60, 40
SWEEP_MAX_S = 4.0
READY_TIMEOUT_S, MIGRATION_TIMEOUT_S, POLL_INTERVAL_S = 30.0, 120.0, 0.002
_CONFIGURE_NETWORK = (
    *("sh", "-c"),
    f"ip link set lo up && echo {CONGESTION} > /proc/sys/net/ipv4/tcp_congestion_control"
    ' && exec "$@"',
    "sh",
)
OWN_NETWORK = ("unshare", "--net", *_CONFIGURE_NETWORK)


@dataclass(frozen=True, slots=True)
class NodePair:
    """The agents of a netns lab in whose namespaces QEMU runs, to migrate over their link."""

    source: Process
    target: Process
    target_address: str


@dataclass(slots=True)
class _Instance:
    """One QEMU process of the pair."""

    child: subprocess.Popen[bytes]
    process: Process
    monitor: Any
    heartbeats: HeartbeatLog


async def measure_migration(
    qemu: Qemu,
    config: QemuConfig,
    load: QemuLoad,
    content: VmMemory,
    folder: Path,
    nodes: NodePair | None = None,
) -> Measurement:
    """Boot a guest whose RAM holds `content`, and migrate it. Raises LabError if it is lost."""
    ram = Path("/dev/shm") / f"hvlab-bench-{os.getpid()}-{folder.name}.ram"
    size = str(content.memory_bytes)
    options = (f"id=ram0,size={content.memory_bytes}", "prealloc=on")
    try:
        _fill(ram, content)
        source_backend = f"memory-backend-file,{options[0]},mem-path={ram},share=on,{options[1]}"
        source_backend += f",align={HUGE_BYTES}"
        boot = qemu.boot(config, load)
        args = argv(qemu.program, (size, source_backend), boot, _sockets(folder, "source"))
        prefix = list(OWN_NETWORK) if qemu.own_network else []
        if nodes is not None:
            prefix = [*_in_network_of(nodes.source), *_CONFIGURE_NETWORK]
        async with _running([*prefix, *args], _sockets(folder, "source")) as source:
            await _until("QEMU's guest did not boot", lambda: _has_heartbeats(source, BEATS_BEFORE))
            target_backend = f"memory-backend-ram,{','.join(options)}"
            args = argv(qemu.program, (size, target_backend), boot, _sockets(folder, "target"))
            prefix = _in_network_of(source.process) if qemu.own_network else []
            if nodes is not None:
                prefix = _in_network_of(nodes.target)
            incoming = [*prefix, *args, "-incoming", "defer"]
            async with _running(incoming, _sockets(folder, "target")) as target:
                return await _migrate(source, target, config, load, content.memory_bytes, nodes)
    finally:
        ram.unlink(missing_ok=True)


def _in_network_of(process: Process) -> list[str]:
    return ["nsenter", f"--net=/proc/{process.pid}/ns/net", "--"]


async def _migrate(
    source: _Instance,
    target: _Instance,
    config: QemuConfig,
    load: QemuLoad,
    memory_bytes: int,
    nodes: NodePair | None,
) -> Measurement:
    from qemu.qmp import ExecuteError

    capabilities = {"capabilities": config.capabilities}
    for end in (source, target):
        try:
            await end.monitor.execute("migrate-set-capabilities", capabilities)
        except ExecuteError as error:  # such as post-copy without userfaultfd
            raise NotAvailable(f"QEMU cannot run this case here: {error}.") from error
        await end.monitor.execute("migrate-set-parameters", config.parameters)
    host = "127.0.0.1" if nodes is None else nodes.target_address
    await target.monitor.execute("migrate-incoming", {"uri": f"tcp:{host}:0"})
    address = (await target.monitor.execute("query-migrate"))["socket-address"][0]
    cpu = [cpu_s(end.process) for end in (source, target)]
    began, before = boottime(), cpu_times()
    uri = f"tcp:{address['host']}:{address['port']}"
    await source.monitor.execute("migrate", {"uri": uri})
    info = await _wait_for_completion(source, config)
    total_s = boottime() - began
    cpu_after = [cpu_s(end.process) for end in (source, target)]
    failure = "" if info["status"] == "completed" else str(info.get("error-desc", info["status"]))
    if not failure:
        await _wait_for_heartbeats(target, load)
        failure = check_guest(source.heartbeats, target.heartbeats)
    if failure:
        raise NotAvailable(f"QEMU's guest did not survive the migration: {failure}")
    if nodes is None:
        total_s = info.get("total-time", total_s * 1e3) / 1e3
    elif config.post_copy_after is None:  # QEMU's own time ends with pages still on their way
        total_s = target.heartbeats.moments[0] - began
    pause_s = gap_s(source.heartbeats, target.heartbeats)
    return Measurement(
        total_s=total_s,
        copy_s=total_s,
        blackout_s=info.get("downtime", 0) / 1e3,
        gap_s=pause_s,
        observed_gap_s=pause_s,
        cpu_s=sum(cpu_after) - sum(cpu),
        wire_bytes=info.get("ram", {}).get("transferred", 0),
        memory_bytes=memory_bytes,
        stolen_share=cpu_times().stolen_since(before),
    )


async def _wait_for_completion(source: _Instance, config: QemuConfig) -> dict[str, Any]:
    """Poll until the migration ends and return QEMU's status. Start post-copy when it is due."""
    from qemu.qmp import ExecuteError

    switched = config.post_copy_after is None
    async for _ in Poll(MIGRATION_TIMEOUT_S, POLL_INTERVAL_S):
        info: dict[str, Any] = await source.monitor.execute("query-migrate")
        status = info.get("status")
        # QEMU reports completion just before it fills in the total time.
        if status in ("failed", "cancelled") or (
            status == "completed" and info.get("total-time") != 0
        ):
            return info
        passes = info.get("ram", {}).get("dirty-sync-count", 0)
        if not switched and status == "active" and passes >= (config.post_copy_after or 0):
            # QEMU refuses during setup; the next iteration retries.
            with contextlib.suppress(ExecuteError):
                await source.monitor.execute("migrate-start-postcopy")
                switched = True
    raise LabError(f"QEMU's migration did not finish within {MIGRATION_TIMEOUT_S:g} s")


async def _wait_for_heartbeats(target: _Instance, load: QemuLoad) -> None:
    """Wait for enough heartbeats to cover one sweep of the working set, up to SWEEP_MAX_S."""
    beats = max(BEATS_AFTER, int(min(load.sweep_s, SWEEP_MAX_S) / 0.005))
    with contextlib.suppress(LabError):  # on timeout, check the heartbeats received so far
        await _until(
            "QEMU's guest sent too few heartbeats",
            lambda: _has_heartbeats(target, beats),
            SWEEP_MAX_S * 2,
        )


def _has_heartbeats(end: _Instance, count: int) -> bool:
    if end.child.poll() is not None:
        raise LabError(f"QEMU exited with status {end.child.returncode}")
    return len(end.heartbeats.beats) >= count


def _sockets(folder: Path, name: str) -> dict[str, str]:
    return {kind: str(folder / f"{name}.{kind}") for kind in ("qmp", "beats")}


def _fill(path: Path, content: VmMemory) -> None:
    """Copy `content` to a RAM-backed file, in huge pages like hvlab's own VM memory."""
    with path.open("w+b") as file:
        os.posix_fallocate(file.fileno(), 0, content.memory_bytes)
        ram = VmMemory(file.fileno(), content.memory_bytes, by_page=False)
        ram.populate()
        ram.array[:] = content.array


@asynccontextmanager
async def _running(args: list[str], sockets: dict[str, str]) -> AsyncIterator[_Instance]:
    """Run QEMU with its monitor connected, and kill it on exit."""
    from qemu.qmp import QMPClient

    logging.getLogger("qemu.qmp").setLevel(logging.CRITICAL)  # it logs every disconnect as an error
    heartbeats, gone = HeartbeatLog(), asyncio.Event()

    async def listen(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while content := await reader.read(4096):
            heartbeats.add(boottime(), content)
        writer.close()
        gone.set()

    _remove_sockets(sockets)
    server = await asyncio.start_unix_server(listen, sockets["beats"])
    child = _spawn(args)
    monitor = QMPClient()
    try:
        await _until("QEMU did not start", lambda: _is_listening(child, Path(sockets["qmp"])))
        await _connect(lambda: monitor.connect(sockets["qmp"]), child)
        status = stat(child.pid)
        if status is None:
            raise LabError("QEMU exited right after it started")
        yield _Instance(child, status.process, monitor, heartbeats)
    finally:
        with contextlib.suppress(Exception):  # it may have exited, and is killed anyway
            await monitor.disconnect()
        child.kill()
        child.communicate()
        server.close()
        if heartbeats.beats:
            await gone.wait()


def _remove_sockets(sockets: dict[str, str]) -> None:
    for path in sockets.values():
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).unlink(missing_ok=True)


def _spawn(args: list[str]) -> subprocess.Popen[bytes]:
    return subprocess.Popen(args, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)


async def _connect(connect: Callable[[], Awaitable[None]], child: subprocess.Popen[bytes]) -> None:
    """Connect with retries: the socket file appears just before QEMU listens on it."""
    from qemu.qmp import ConnectError

    for _ in range(int(READY_TIMEOUT_S / 0.05)):
        try:
            return await connect()
        except ConnectError:
            _is_listening(child, Path("/"))
            await asyncio.sleep(0.05)
    raise LabError(f"QEMU's monitor did not answer within {READY_TIMEOUT_S:g} s")


def _is_listening(child: subprocess.Popen[bytes], path: Path) -> bool:
    if child.poll() is not None:
        stderr = b"" if child.stderr is None else child.stderr.read()
        raise LabError(f"QEMU exited at start-up: {stderr.decode(errors='replace').strip()[-300:]}")
    return path.exists()


async def _until(
    failure: str, condition: Callable[[], bool], within_s: float = READY_TIMEOUT_S
) -> None:
    async for _ in Poll(within_s, POLL_INTERVAL_S):
        if condition():
            return
    raise LabError(f"{failure} within {within_s:g} s")
