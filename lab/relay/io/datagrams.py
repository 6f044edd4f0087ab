"""The relay's UDP proxy, with one socket for each address and port that it owns."""

import asyncio
import contextlib
import socket
from dataclasses import dataclass

from lab.links.link import Delivery
from lab.relay.faults import Way
from lab.relay.io.switch import Switch
from lab.relay.plan import Door

BUFFER_BYTES = 1 << 20
"""Large enough that datagrams are delayed rather than dropped while the relay is busy."""

HEADERS_BYTES = 42
"""Ethernet, IP and UDP headers, which count towards a link's rate."""


@dataclass(slots=True)
class Datagram:
    """A datagram in flight. It leaves the relay from the sender's address."""

    out: "Ear"
    to: tuple[str, int]

    def arrived(self, content: bytes, delivery: Delivery) -> None:
        del delivery
        if self.out.transport is not None and not self.out.transport.is_closing():
            with contextlib.suppress(OSError):
                self.out.transport.sendto(content, self.to)


class Ear(asyncio.DatagramProtocol):
    """The socket at one host's address: receives datagrams for the host and sends those from it."""

    def __init__(self, door: Door, switch: Switch, ears: "Ears") -> None:
        self.door, self.switch, self.ears = door, switch, ears
        self.transport: asyncio.DatagramTransport | None = None

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        sender = self.ears.host_at(str(addr[0]))
        out = None if sender is None else self.ears.by_host.get((sender, self.door.port))
        if sender is None or out is None:
            return  # not a host on this network
        way = Way(self.door.network, sender, self.door.host)
        to = Datagram(out, (self.door.behind, self.door.port))
        self.switch.send(way, data, to, HEADERS_BYTES, kind=self.door.kind)

    def error_received(self, exc: Exception) -> None:
        """Ignore the error: a datagram for a backend that is not listening is simply lost."""


class Ears:
    """All UDP endpoints of one network."""

    def __init__(self, doors: list[Door], switch: Switch) -> None:
        self._doors, self._switch = [door for door in doors if not door.is_stream], switch
        self._hosts = {door.behind: door.host for door in doors}
        self.by_host: dict[tuple[str, int], Ear] = {}

    def host_at(self, address: str) -> str | None:
        return self._hosts.get(address)

    async def open(self) -> None:
        loop = asyncio.get_running_loop()
        for door in self._doors:
            sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            sock.setblocking(False)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            sock.bind((door.address, door.port))
            ear = Ear(door, self._switch, self)
            ear.transport, _ = await loop.create_datagram_endpoint(lambda ear=ear: ear, sock=sock)  # type: ignore[misc]
            self.by_host[door.host, door.port] = ear

    def close(self) -> None:
        for ear in self.by_host.values():
            if ear.transport is not None:
                ear.transport.close()
