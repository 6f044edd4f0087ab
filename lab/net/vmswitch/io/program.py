"""The VM switch's listeners and main loop."""

import asyncio
import contextlib
import json
import logging
import os
import signal
import socket
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path

import uvloop

from cli.docker_commands import FOLDER_VARIABLE as LAB_FOLDER_VARIABLE
from lab.common.errors import LabError
from lab.net.fabric.switch_config import GuestNetwork, control_path, read_networks, socket_path
from lab.net.vmswitch.io.adapter import AdapterPort
from lab.net.vmswitch.io.consoles import ConsolePort
from lab.net.vmswitch.io.faults import FaultDriver
from lab.net.vmswitch.io.links import read_messages, serve_worker
from lab.net.vmswitch.io.network import Segment
from lab.net.vmswitch.ssh_key import ensure_key, public_path
from lab.process.home import find_record
from lab.process.namespaces import emptied_afterwards, run_in_namespace
from protocol.errors import BadFrame, ProtocolError
from protocol.io import short_log, timeouts
from protocol.io.kernel import peer_credentials
from protocol.io.owner_gate import OwnerGate
from protocol.io.unix_path import short_path
from protocol.vm_switch import Attach, ClientOf, SwitchMessage, Watch

MAINTENANCE_INTERVAL_S = 1.0
PROBE_TIMEOUT_S = 3.0

log = logging.getLogger(__name__)


class VmSwitch:
    """A TCP listener for the frames of each network, and UNIX sockets for consoles and control."""

    def __init__(
        self, networks: Sequence[GuestNetwork], authorized_key: Callable[[], str], lab_folder: Path
    ) -> None:
        self._faults = FaultDriver(lab_folder)
        self._segments = {
            network: Segment(network, authorized_key, self._faults) for network in networks
        }
        self._consoles: defaultdict[str, ConsolePort] = defaultdict(ConsolePort)
        self._servers: list[asyncio.Server] = []
        self._links: dict[asyncio.StreamWriter, asyncio.Task[None] | None] = {}

    async def open(self, folder: Path) -> list[int]:
        """Start listening, and return the TCP port of each network. Raises OSError."""
        # In this order no change of the faults is missed, and no frame passes without them.
        sock = _bind_unix(control_path(folder))
        self._servers.append(await asyncio.start_server(self._serve_control, sock=sock))
        self._faults.reload()
        ports = []
        for network, segment in self._segments.items():
            listen = partial(socket.create_server, (network.behind, network.port))
            sock = run_in_namespace(network.namespace, listen)
            ports.append(sock.getsockname()[1])
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # links inherit it
            # On netns, workers connect from the nodes' namespaces.
            trusted = [network.subnet] if network.namespace else network.workers
            gate = OwnerGate([IPv4Network(subnet) for subnet in trusted])
            serve = partial(self._serve_frames, gate, segment)
            self._servers.append(await asyncio.start_server(serve, sock=sock))
        sock = _bind_unix(socket_path(folder))
        self._servers.append(await asyncio.start_server(partial(self._serve, None), sock=sock))
        return ports

    async def _serve_control(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Answer one request of `control`. Every reply lists the hits."""
        with contextlib.closing(writer), contextlib.suppress(ConnectionError, ValueError):
            reply: dict[str, object] = {}
            match json.loads(await reader.readline()):
                case {"do": "reload"}:
                    self._faults.reload()
                    for adapter in self._adapters():
                        adapter.follow_faults()
                case {"do": "probe", "address": str(address), "port": int(port)}:
                    reply["listens"] = await self._probe(address, port)
                case {"do": "forget-traffic"}:
                    for each in (*self._adapters(), *self._consoles.values()):
                        each.forget_traffic()
                case {"do": "is-open"}:
                    reply["is_open"] = all(each.is_open_to_clients for each in self._adapters())
            for adapter in self._adapters():
                adapter.count_failed_connects()
            writer.write(json.dumps({**reply, "hits": self._faults.hits}).encode() + b"\n")
            await writer.drain()

    def _adapters(self) -> list[AdapterPort]:
        return [port for segment in self._segments.values() for port in segment.ports.values()]

    async def _probe(self, address: str, port: int) -> bool:
        for segment in self._segments.values():
            if adapter := segment.ports.get((address, 0)):
                with contextlib.suppress(TimeoutError):
                    return await asyncio.wait_for(adapter.probe(port), PROBE_TIMEOUT_S)
        return False

    async def _serve_frames(
        self,
        gate: OwnerGate,
        segment: Segment,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        if gate.admits_transport(writer.transport):
            await self._serve(segment, reader, writer)
        else:
            writer.transport.abort()

    async def _serve(
        self, segment: Segment | None, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Serve one connection: for the frames of `segment`, or else for a console."""
        self._links[writer] = asyncio.current_task()
        messages = read_messages(reader)
        try:
            match await anext(messages, None):
                case Attach(address) as first:
                    port = self._consoles[address] if segment is None else segment.port_for(first)
                    await serve_worker(first, messages, writer, port)
                case Watch(address) if segment is None:
                    await self._consoles[address].serve_terminal(messages, writer)
                case ClientOf() as greeting if segment is None:
                    await self._serve_client(greeting, messages, writer)
                case None:
                    pass
                case other:
                    raise BadFrame(f"a link must not start with {type(other).__name__}")
        except ConnectionError:
            pass
        except (ProtocolError, OSError, ValueError) as error:
            log.warning("closed a link: %s", error)
        finally:
            writer.close()
            del self._links[writer]

    async def _serve_client(
        self,
        greeting: ClientOf,
        messages: AsyncIterator[SwitchMessage],
        writer: asyncio.StreamWriter,
    ) -> None:
        network = greeting.network
        segments = [segment for segment in self._segments.values() if segment.name == network]
        attach = await anext(messages, None)
        if not segments or not isinstance(attach, Attach):
            raise BadFrame(f"a client of {network[:40]!r} must attach to a network of the switch")
        port = segments[0].port_for_client(attach)
        programs = contextlib.ExitStack()
        if greeting.owns_namespace:
            holder, _ = peer_credentials(writer.get_extra_info("socket"))
            programs.enter_context(emptied_afterwards(holder))
        try:
            await serve_worker(attach, messages, writer, port)
        finally:
            await asyncio.to_thread(programs.close)

    def maintain(self) -> None:
        for segment in self._segments.values():
            segment.announce_guests()
        now = asyncio.get_running_loop().time()
        for port in self._adapters():
            port.maintain(now)

    async def close(self) -> None:
        for server in self._servers:
            server.close()
        for writer in self._links:
            writer.transport.abort()
        await asyncio.gather(*filter(None, self._links.values()))
        for segment in self._segments.values():
            segment.close()
        self._faults.cancel_timer()


def _bind_unix(path: Path) -> socket.socket:
    path.unlink(missing_ok=True)
    sock = socket.socket(socket.AF_UNIX)
    with short_path(path) as address:
        sock.bind(address)
    return sock


def run(folder: Path, *, ends_with_lab: bool = True) -> int:
    """Serve the lab in `folder` until it stops or SIGTERM arrives. Return the exit status."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    if short_log.is_enabled():
        logging.root.handlers[0].setFormatter(short_log.Formatter())
    try:
        uvloop.run(_serve_lab(folder, ends_with_lab))
    except (LabError, OSError, ValueError) as error:
        log.error("cannot run: %s", error)
        return 1
    return 0


async def _serve_lab(folder: Path, ends_with_lab: bool) -> None:
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    # In containers the switch has a folder of its own, and the faults are in the shared one.
    lab_folder = folder if ends_with_lab else Path(os.environ.get(LAB_FOLDER_VARIABLE, folder))
    switch = VmSwitch(read_networks(folder), partial(_authorized_key, folder), lab_folder)
    try:
        await switch.open(folder)
        while not stop.is_set() and (not ends_with_lab or _is_running(folder)):
            switch.maintain()
            with contextlib.suppress(TimeoutError):
                async with timeouts.timeout(MAINTENANCE_INTERVAL_S):
                    await stop.wait()
    finally:
        await switch.close()


def _is_running(folder: Path) -> bool:
    return (lab := find_record(folder)) is not None and lab.is_running()


def _authorized_key(folder: Path) -> str:
    try:
        return public_path(ensure_key(folder)).read_text(encoding="ascii").strip()
    except (LabError, OSError) as error:
        log.warning("the guest gets no ssh key: %s", error)
        return ""
