"""A VM's network adapter: a macvlan interface in the worker's private network namespace.

The interface is up only while the guest may run, so two nodes never answer at the same address, and
it disappears with the worker. On disconnect, the TCP connections are checkpointed into the VM's
memory and migrate with it. The worker that resumes the guest restores them from there, unless it
still has the sockets.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import select
import socket
import struct
import time
from collections.abc import Callable, Iterator
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path

from agent.network.io import tcp_repair
from agent.network.io.netlink import LOOPBACK, Netlink
from agent.network.tcp_state import ECHO_PORT, PLACES, PORTS, Connection, Stored, packed, unpacked
from agent.network.window_packets import window_packet
from protocol.errors import NotReady

QUEUE_BYTES = 32 * 1024
DATAGRAM_BYTES_MAX = 4096
_CLONE_NEWNET = 0x40000000
_NAME, _INDEX = "vm", 77
_BACKLOG = 512
_ADDRESS_OF, _MASK_OF = 0x8915, 0x891B
_BUSY_MAX_S = 3.0
"""How long to retry while the interface of an earlier worker on this node is still in the way."""

RENEW_EVERY_S = 0.25
ALONE_MAX_S = 3600

Store = Callable[[bytes], None]


class Adapter:
    """The guest's sockets on its own interface. Each client occupies one slot."""

    def __init__(self, address: str) -> None:
        if not address:
            raise NotReady("The VM has no IP address on which to serve clients.")
        self._address = IPv4Address(address)
        self._mac = b"\x52\x56" + self._address.packed
        self._prefix = 32
        self._renewed_at = 0.0
        self._netlink: Netlink | None = None
        self._raw: socket.socket | None = None
        self._frames: socket.socket | None = None
        self._listeners: dict[int, socket.socket] = {}
        """Listening sockets by file descriptor."""

        self._datagrams: socket.socket | None = None
        self._socks: dict[int, socket.socket] = {}
        self._places: dict[int, int] = {}
        """Slots by file descriptor."""

        self._ports = [0] * PLACES
        self._standing: list[Connection] = []
        """The connections as checkpointed at the last disconnect."""

        self._lost: list[int] = []
        self._free = list(range(PLACES - 1, -1, -1))
        self._ready = select.epoll()
        self.fd = self._ready.fileno()

    # ---- guest side

    def asking(self) -> Iterator[int]:
        """Accept new clients, and yield the slots whose client has sent data or disconnected."""
        while self._lost:
            yield self._lost.pop()
        for fd, _ in self._ready.poll(0):
            if fd in self._places:
                yield self._places[fd]
            elif fd in self._listeners:
                self._accept(self._listeners[fd])

    def port(self, place: int) -> int:
        return self._ports[place]

    def hear(self, place: int, most: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """
        if place not in self._socks:
            return b""
        try:
            return self._socks[place].recv(most)
        except BlockingIOError:
            return None
        except OSError:
            return b""

    def say(self, place: int, data: bytes) -> bool:
        """Send without waiting for a slow client, and return whether all data was accepted."""
        try:
            return self._socks[place].send(data) == len(data)
        except OSError:
            return False

    def leave(self, place: int) -> None:
        if place in self._socks:
            self._close(place)
        self._free.append(place)

    def datagram(self) -> tuple[bytes, tuple[str, int]] | None:
        if self._datagrams is None:
            return None
        try:
            return self._datagrams.recvfrom(DATAGRAM_BYTES_MAX)
        except OSError:  # no datagram is waiting
            return None

    def send_back(self, data: bytes, peer: tuple[str, int]) -> None:
        assert self._datagrams is not None, "the adapter was never connected"
        with contextlib.suppress(OSError):  # delivery is best effort
            self._datagrams.sendto(data, peer)

    def _close(self, place: int) -> None:
        sock = self._socks.pop(place)
        del self._places[sock.fileno()]
        sock.close()

    def _accept(self, listener: socket.socket) -> None:
        port = listener.getsockname()[1]
        with contextlib.suppress(OSError):  # the backlog is empty, or the client has gone
            while True:
                sock, _ = listener.accept()
                if self._free:
                    sock.setblocking(False)
                    self._keep(sock, self._free.pop(), port)
                else:
                    sock.close()

    def _keep(self, sock: socket.socket, place: int, port: int) -> None:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socks[place], self._places[sock.fileno()] = sock, place
        self._ports[place] = port
        self._ready.register(sock, select.EPOLLIN)

    # ---- worker side

    def make(self) -> None:
        """Move this process into a new network namespace, and create the interface there, down."""
        outside = Netlink()
        try:
            parent, prefix = _wire_of(self._address)
            if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
            for which in ("all", "default"):  # IPv6 would send packets as soon as the link is up
                with contextlib.suppress(OSError):
                    Path(f"/proc/sys/net/ipv6/conf/{which}/disable_ipv6").write_text("1")
            namespace_fd = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
            try:
                outside.add_macvlan(_NAME, _INDEX, self._mac, parent, namespace_fd)
            finally:
                os.close(namespace_fd)
            self._netlink = Netlink()
            self._netlink.set_up(LOOPBACK, True)
            # Keep clients routable while the interface is down.
            self._netlink.add_default_route(LOOPBACK)
            self._prefix = prefix
            # Both are send-only and stay open, because closing them is slow in the kernel.
            self._raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
            self._frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
            self._frames.bind((_NAME, 0))
        except OSError as error:
            why = f"Cannot create the network adapter for {self._address}: {error.strerror}."
            raise NotReady(why) from error
        finally:
            outside.close()

    def plug_in(self, stored: Callable[[], bytes], left_s: float) -> None:
        """Bring the interface up, and resume the local connections or else the `stored` ones."""
        unsent = []
        self._renewed_at = 0.0
        self.live(left_s)
        if not self._listeners:
            unsent = self._restore(unpacked(stored()))
            self._listen()
        self._connect()
        self._announce()
        for one in self._standing:
            self._tell(one, is_open=True)
            tcp_repair.thaw(self._socks[one.place], asks=bool(one.unheard or one.unsent))
        for place, data in unsent:
            if not self.say(place, data):
                self._drop(place)

    def live(self, left_s: float) -> None:
        """Renew the address for the remaining lease time.

        The kernel removes it on expiry, so that it does not keep answering for a frozen worker.
        """
        now = time.monotonic()
        if now < self._renewed_at + RENEW_EVERY_S:
            return
        self._renewed_at = now
        assert self._netlink is not None, "the interface was not created"
        seconds = min(max(1, int(left_s)), ALONE_MAX_S)
        for index, prefix in ((LOOPBACK, 32), (_INDEX, self._prefix)):
            address = IPv4Interface(f"{self._address}/{prefix}")
            self._netlink.set_address(index, address, seconds)

    def pull_out(self, store: Store, room_bytes: int) -> None:
        """Take the interface down and checkpoint the connections. The sockets stay open, frozen."""
        for listener in self._listeners.values():
            self._accept(listener)
        found = {place: self._taken_out(place) for place in self._socks}
        assert self._netlink is not None, "the interface was not created"
        self._netlink.set_up(_INDEX, False)
        for place, (heard, _) in list(found.items()):
            now = tcp_repair.segments_heard(self._socks[place])
            if now is None:
                self._drop(place)
                del found[place]
            elif now != heard:  # a segment arrived before the window was closed
                found[place] = self._taken_out(place)
        self._standing = [one for _, one in found.values()]
        data, left = packed(self._standing, self._lost, room_bytes)
        for place in left:
            self._drop(place)
        self._standing = [one for one in self._standing if one.place in self._socks]
        store(data)

    def _taken_out(self, place: int) -> tuple[int | None, Connection]:
        """Freeze a connection and close its window. Return its segment count and its state."""
        sock = self._socks[place]
        tcp_repair.freeze(sock)
        heard = tcp_repair.segments_heard(sock)
        one = tcp_repair.taken_out(sock, place, self._ports[place])
        self._tell(one, is_open=False)
        return heard, one

    def _tell(self, one: Connection, *, is_open: bool) -> None:
        """Close or reopen the peer's window.

        Data sent while the interface is down would be lost.
        """
        assert self._raw is not None, "the interface was not created"
        with contextlib.suppress(OSError):  # TCP recovers by retransmission, only slower
            packet = window_packet(one, self._address.packed, is_open=is_open)
            self._raw.sendto(packet, (socket.inet_ntoa(one.peer[0]), 0))

    def _drop(self, place: int) -> None:
        """Close a connection. The guest sees the disconnect in its next step."""
        self._close(place)
        self._lost.append(place)

    def _connect(self) -> None:
        assert self._netlink is not None, "the interface was not created"
        until_s = time.monotonic() + _BUSY_MAX_S
        while True:
            try:
                self._netlink.set_up(_INDEX, True)
            except OSError as error:
                if error.errno not in (errno.EBUSY, errno.EADDRINUSE) or time.monotonic() > until_s:
                    raise
                time.sleep(0.01)
            else:
                return

    def _listen(self) -> None:
        for port in PORTS:
            listener = socket.socket()
            listener.setblocking(False)
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            _bound_queues(listener)
            listener.bind((str(self._address), port))
            listener.listen(_BACKLOG)
            self._listeners[listener.fileno()] = listener
            self._ready.register(listener, select.EPOLLIN)
        self._datagrams = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._datagrams.bind((str(self._address), ECHO_PORT))
        self._ready.register(self._datagrams, select.EPOLLIN)

    def _restore(self, stored: Stored) -> list[tuple[int, bytes]]:
        """Recreate the connections, frozen, and return their unsent data.

        A connection that the kernel rejects is dropped without affecting the others.
        """
        in_use = {*stored.gone, *(one.place for one in stored.connections)}
        self._free = [place for place in self._free if place not in in_use]
        self._lost = list(stored.gone)
        for one in stored.connections:
            sock = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
            has_queues = bool(one.unread or one.unheard)
            try:
                _bound_queues(sock, QUEUE_BYTES * (4 if has_queues else 1))  # they may grow here
                tcp_repair.freeze(sock)
                tcp_repair.put_in(sock, one, str(self._address))
                if has_queues:
                    _bound_queues(sock)
            except OSError:
                sock.close()
                self._lost.append(one.place)
            else:
                self._keep(sock, one.place, one.port)
                self._standing.append(one)
        return [(one.place, one.unsent) for one in self._standing if one.unsent]

    def _announce(self) -> None:
        """Send a gratuitous ARP, so that switches and neighbours learn the new location."""
        own, everybody = self._address.packed, b"\xff" * 6
        words = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1) + self._mac + own + bytes(6) + own
        assert self._frames is not None, "the interface was not created"
        self._frames.send(everybody + self._mac + b"\x08\x06" + words)


def _bound_queues(sock: socket.socket, most: int = QUEUE_BYTES) -> None:
    """Limit the socket buffers, so that a connection's queues fit in the VM's memory."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, most)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, most)


def _wire_of(address: IPv4Address) -> tuple[int, int]:
    """Return the index and prefix length of this node's interface on the network of `address`."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for index, name in socket.if_nameindex():
            asked = struct.pack("256s", name.encode()[:15])
            try:
                own, mask = (
                    socket.inet_ntoa(fcntl.ioctl(sock, request, asked)[20:24])
                    for request in (_ADDRESS_OF, _MASK_OF)
                )
            except OSError:  # the interface has no address
                continue
            network = IPv4Interface(f"{own}/{mask}").network
            if address in network and not network.is_loopback:
                return index, network.prefixlen
    raise OSError(errno.ENETUNREACH, f"this node has no interface on the network of {address}")
