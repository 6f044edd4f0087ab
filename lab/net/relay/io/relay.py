"""The relay server: its listeners, its network model and its control socket.

Requests and replies are single lines of JSON. `{"do": "hurt", "faults": [...]}` replaces the active
faults, `{"do": "hits"}` returns how many packets each has matched since, and `{"do": "counters"}`
returns the packet counters. `{"do": "reload"}` reads the topology and the listeners again.
"""

import asyncio
import contextlib
import dataclasses
import json
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from lab.common.errors import LabError
from lab.net.fabric.layout import VmNetwork
from lab.net.netns.relayed import relay_topology
from lab.net.relay.faults import Fault, load
from lab.net.relay.io.datagrams import UdpProxy
from lab.net.relay.io.frames import FrameForwarder
from lab.net.relay.io.streams import TcpAcceptor
from lab.net.relay.io.switch import Switch
from lab.net.relay.io.vm_ports import VmPorts
from lab.net.relay.network import NetworkModel
from lab.net.relay.plan import Listener
from protocol.io.os_errors import in_words
from protocol.io.owner_gate import OwnerGate
from protocol.io.unix_path import short_path
from protocol.io.unix_server import start_unix_server

if TYPE_CHECKING:
    from lab.topology.topology import Topology

REQUEST_BYTES_MAX = 64 * 1024

ReadFiles = Callable[[], tuple["Topology", list[Listener] | None]]


class Relay:
    """A lab's listeners, the links between them and the virtual switches of its VMs.

    If `listeners` is None, it forwards the frames that the netns switch diverts to it.
    """

    def __init__(
        self,
        topology: "Topology",
        listeners: list[Listener] | None,
        seed: str = "",
        vm_networks: Sequence[VmNetwork] = (),
        read_files: ReadFiles | None = None,
    ) -> None:
        in_switch = listeners is None
        modelled = relay_topology(topology) if in_switch else topology
        self.switch = Switch(NetworkModel(modelled, seed, are_counted=not in_switch))
        self._frames = FrameForwarder(topology, self.switch) if in_switch else None
        self._udp_proxies: dict[str, UdpProxy] = {}
        self._acceptors: list[TcpAcceptor] = []
        self._first_listeners = listeners or []
        self._listening: set[Listener] = set()
        self._hosts: dict[str, dict[str, tuple[str, str]]] = {}
        """By network and backend address: each host's name and address. Acceptors share it."""

        self._gate = OwnerGate()
        self._read_files = read_files
        self._vm_ports = [VmPorts(network) for network in vm_networks]
        self._server: asyncio.Server | None = None
        self._baselines: list[tuple[Fault, int]] = []
        """Each active fault, with its count of packets when it was set."""

    async def open(self, control: Path) -> None:
        if self._frames is not None:
            self._frames.open()
        await self._listen(self._first_listeners)
        for ports in self._vm_ports:
            await ports.open()
        self._server = await start_unix_server(self._serve, control, limit=REQUEST_BYTES_MAX)

    async def _listen(self, listeners: Sequence[Listener]) -> None:
        """Open the listeners that are not open yet."""
        for listener in listeners:
            hosts = self._hosts.setdefault(listener.network, {})
            hosts[listener.behind] = (listener.host, listener.address)
        for listener in listeners:
            if listener in self._listening:
                continue
            network = listener.network
            if listener.is_stream:
                acceptor = TcpAcceptor(listener, self._hosts[network], self.switch, self._gate)
                self._acceptors.append(acceptor)
                await acceptor.open()
            else:
                await self._udp_proxies.setdefault(network, UdpProxy(self.switch)).listen(listener)
            self._listening.add(listener)

    async def _reload(self, read_files: ReadFiles) -> dict[str, Any]:
        try:
            topology, listeners = await asyncio.to_thread(read_files)
            modelled = relay_topology(topology) if listeners is None else topology
            faults = [fault for fault, _ in self._baselines]
            self.switch.wires.follow(modelled, faults, self.switch.now())
            self.switch.deliver_due()
            await self._listen(listeners or ())
        except (LabError, OSError, ValueError) as exc:
            return {"error": f"cannot follow the topology: {in_words(exc)}"}
        return {}

    async def close(self) -> None:
        if self._server is not None:
            self._server.close()
        if self._frames is not None:
            self._frames.close()
        for proxy in self._udp_proxies.values():
            proxy.close()
        for acceptor in self._acceptors:
            await acceptor.close()
        for ports in self._vm_ports:
            await ports.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(ConnectionError, asyncio.LimitOverrunError, ValueError):
            while line := await reader.readline():
                writer.write(json.dumps(await self._reply(line)).encode() + b"\n")
                await writer.drain()
        writer.close()

    async def _reply(self, line: bytes) -> dict[str, Any]:
        with contextlib.suppress(ValueError):
            match json.loads(line):
                case {"do": "reload", **options} if self._read_files is not None:
                    return {} if options.get("dry_run") else await self._reload(self._read_files)
        return self.handle_request(line)

    def handle_request(self, line: bytes) -> dict[str, Any]:
        """Return the reply to a request line. For an invalid request it has an `error` key."""
        try:
            return self._dispatch(json.loads(line))
        except (ValueError, KeyError, TypeError, AttributeError) as exc:
            return {"error": f"invalid relay request: {exc}"}

    def _dispatch(self, request: dict[str, Any]) -> dict[str, Any]:
        count = self.switch.wires.packets_matching
        match request["do"]:
            case "hurt":
                faults = load(request["faults"])
                path_count = self.switch.wires.set_faults(faults, self.switch.now())
                self._baselines = [(fault, count(fault)) for fault in faults]
                self.switch.deliver_due()
                return {"paths": path_count}
            case "hits":
                return {"hits": [count(fault) - before for fault, before in self._baselines]}
            case "counters":
                return {"wires": self._counter_rows()}
            case other:
                raise ValueError(f"unknown operation {other!r}: expected hits, hurt or counters")

    def _counter_rows(self) -> list[dict[str, Any]]:
        return [
            {
                **{"network": network, "host": host, "direction": direction, "kind": kind.value},
                **dataclasses.asdict(counters),
            }
            for network, host, direction, kind, counters in self.switch.wires.nic_counters()
        ]


async def send_request(control: Path, request: dict[str, Any]) -> dict[str, Any]:
    """Send a request to the relay at `control`. Raises ValueError if it replies with an error."""
    with short_path(control) as path:
        reader, writer = await asyncio.open_unix_connection(path, limit=1 << 22)
    try:
        writer.write(json.dumps(request).encode() + b"\n")
        reply: dict[str, Any] = json.loads(await reader.readline())
    finally:
        writer.close()
    if "error" in reply:
        raise ValueError(reply["error"])
    return reply
