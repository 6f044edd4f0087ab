"""The relay's UDP proxy, with one socket for each address and port that it owns."""

import asyncio
import contextlib
import socket
from dataclasses import dataclass

from lab.net.links.link import Delivery
from lab.net.relay.faults import NetworkPath
from lab.net.relay.io.switch import Switch
from lab.net.relay.plan import Listener

BUFFER_BYTES = 1 << 20
"""Large enough that datagrams are delayed rather than dropped while the relay is busy."""

HEADERS_BYTES = 42
"""Ethernet, IP and UDP headers, which count towards a link's rate."""


@dataclass(slots=True)
class Datagram:
    """A datagram in flight. It leaves the relay from the sender's address."""

    out: "UdpEndpoint"
    to: tuple[str, int]

    def on_delivery(self, content: bytes, delivery: Delivery) -> None:
        del delivery
        if self.out.transport is not None and not self.out.transport.is_closing():
            with contextlib.suppress(OSError):
                self.out.transport.sendto(content, self.to)


class UdpEndpoint(asyncio.DatagramProtocol):
    """The socket at one host's address: receives datagrams for the host and sends those from it."""

    def __init__(self, listener: Listener, switch: Switch, proxy: "UdpProxy") -> None:
        self.listener, self.switch, self.proxy = listener, switch, proxy
        self.transport: asyncio.DatagramTransport | None = None

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        sender = self.proxy.host_at(str(addr[0]))
        out = None if sender is None else self.proxy.by_host.get((sender, self.listener.port))
        if sender is None or out is None:
            return  # not a host on this network
        path = NetworkPath(self.listener.network, sender, self.listener.host)
        to = Datagram(out, (self.listener.behind, self.listener.port))
        self.switch.send(path, data, to, HEADERS_BYTES, kind=self.listener.kind)

    def error_received(self, exc: Exception) -> None:
        """Ignore the error: a datagram for a backend that is not listening is simply lost."""


class UdpProxy:
    """All UDP endpoints of one network."""

    def __init__(self, switch: Switch) -> None:
        self._switch = switch
        self._hosts: dict[str, str] = {}
        self.by_host: dict[tuple[str, int], UdpEndpoint] = {}

    def host_at(self, address: str) -> str | None:
        return self._hosts.get(address)

    async def listen(self, listener: Listener) -> None:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        sock.setblocking(False)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
        sock.bind((listener.address, listener.port))
        endpoint = UdpEndpoint(listener, self._switch, self)
        loop = asyncio.get_running_loop()
        endpoint.transport, _ = await loop.create_datagram_endpoint(lambda: endpoint, sock=sock)
        self._hosts[listener.behind] = listener.host
        self.by_host[listener.host, listener.port] = endpoint

    def close(self) -> None:
        for endpoint in self.by_host.values():
            if endpoint.transport is not None:
                endpoint.transport.close()
