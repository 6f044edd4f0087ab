"""The relay of a lab in containers: one network model for the packets of every `detour`.

A container sends the lab's links, its routes and the active faults, with its packet socket. The
reply is one byte. So the relay needs no configuration, no network and no privilege.
"""

import asyncio
import contextlib
import json
import pathlib
import socket
from functools import partial

from lab.net.compose.addressing import load_links
from lab.net.fabric.shaping import ETHERTYPE_IP
from lab.net.netns.relayed import relay_topology
from lab.net.relay import faults
from lab.net.relay.frames import ip_addresses
from lab.net.relay.io.frames import Path, offer_frames
from lab.net.relay.io.program import PreciseSelector
from lab.net.relay.io.switch import Switch
from lab.net.relay.network import NetworkModel
from protocol.io.unix_server import start_unix_server

REQUEST_BYTES_MAX = 2**20


class LinkRelay:
    def __init__(self) -> None:
        self._links = ""
        self._switch: Switch | None = None

    def model(self, links: str) -> Switch:
        """Return the model of these links. Containers of an edited Compose file bring others."""
        if self._switch is None or links != self._links:
            topology = load_links(links)
            wires = NetworkModel(relay_topology(topology), topology.name, are_counted=False)
            self._switch = Switch(wires)
            self._links = links
        return self._switch

    async def serve(self, listener: socket.socket, load_socket: pathlib.Path) -> None:
        listener.setblocking(False)
        async with await start_unix_server(_hang_up, load_socket):
            while True:
                connection, _ = await asyncio.get_running_loop().sock_accept(listener)
                Container(self, connection).start()


async def _hang_up(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.close()


class Container:
    """One container's connection. Its packet socket is read for as long as that is open."""

    def __init__(self, relay: LinkRelay, connection: socket.socket) -> None:
        self._relay = relay
        self._connection = connection
        self._packets: socket.socket | None = None
        self._loop = asyncio.get_running_loop()

    def start(self) -> None:
        self._loop.add_reader(self._connection, self._on_request)

    def _on_request(self) -> None:
        with contextlib.suppress(ConnectionError):
            message, descriptors, _, _ = socket.recv_fds(self._connection, REQUEST_BYTES_MAX, 1)
            if message:
                self._apply(message, descriptors[0])
                self._connection.send(b".")
                return
        for sock in filter(None, (self._connection, self._packets)):
            self._loop.remove_reader(sock)
            sock.close()

    def _apply(self, message: bytes, descriptor: int) -> None:
        if self._packets is None:
            self._packets = socket.socket(fileno=descriptor)
        else:
            socket.close(descriptor)  # the same socket again; packets in flight use the first copy
        request = json.loads(message)
        switch = self._relay.model(request["links"])
        switch.wires.set_faults(faults.load(request["faults"]), switch.now())
        switch.deliver_due()
        paths = {
            socket.inet_aton(route["source"]) + socket.inet_aton(route["destination"]): Path(
                faults.NetworkPath(**route["path"]), self._packets, (route["device"], ETHERTYPE_IP)
            )
            for route in request["routes"]
        }

        def find_path(frame: bytes, _mark: int) -> Path | None:
            return paths.get(ip_addresses(frame))

        self._loop.add_reader(
            self._packets, partial(offer_frames, self._packets, switch, find_path)
        )


def run(listener: socket.socket, load_socket: pathlib.Path) -> None:
    with asyncio.Runner(
        loop_factory=lambda: asyncio.SelectorEventLoop(PreciseSelector())
    ) as runner:
        runner.run(LinkRelay().serve(listener, load_socket))
