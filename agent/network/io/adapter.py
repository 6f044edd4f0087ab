"""The network adapter of one VM: an interface of its own on its node's network, in a namespace that
only the VM's worker has, with the VM's address and its TCP connections.

It is plugged in only while the guest may run. So no two nodes answer at one address, and what is
lost with a worker is gone from the network, too. When it is pulled out the connections are written
into the VM's pages, with which they travel; the worker that the guest goes on in takes them from
there, unless it still has them itself.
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
"""How long what is left of an earlier worker may keep the VM's adapter on this node."""

RENEW_EVERY_S = 0.25
ALONE_MAX_S = 3600

Store = Callable[[bytes], None]


class Adapter:
    """What the guest of one VM talks to its clients through. A place is one client's."""

    def __init__(self, address: str) -> None:
        if not address:
            raise NotReady("The VM has no address at which its guest could answer clients.")
        self._address = IPv4Address(address)
        self._mac = b"\x52\x56" + self._address.packed
        self._prefix = 32
        self._renewed_at = 0.0
        self._netlink: Netlink | None = None
        self._raw: socket.socket | None = None
        self._frames: socket.socket | None = None
        self._listeners: dict[int, socket.socket] = {}
        """By descriptor."""

        self._datagrams: socket.socket | None = None
        self._socks: dict[int, socket.socket] = {}
        self._places: dict[int, int] = {}
        """By descriptor."""

        self._ports = [0] * PLACES
        self._standing: list[Connection] = []
        """As they were when the adapter was pulled out."""

        self._lost: list[int] = []
        self._free = list(range(PLACES - 1, -1, -1))
        self._ready = select.epoll()
        self.fd = self._ready.fileno()

    # ---- for the guest

    def asking(self) -> Iterator[int]:
        """Whose client has said something, or has gone."""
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
        """What came, None if nothing did, nothing once the client has gone."""
        if place not in self._socks:
            return b""
        try:
            return self._socks[place].recv(most)
        except BlockingIOError:
            return None
        except OSError:
            return b""

    def say(self, place: int, data: bytes) -> bool:
        """Whether the client takes it all; one that does not is not worth waiting for."""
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
        except OSError:  # there is none
            return None

    def send_back(self, data: bytes, peer: tuple[str, int]) -> None:
        assert self._datagrams is not None, "something has come"
        with contextlib.suppress(OSError):  # datagrams may be lost
            self._datagrams.sendto(data, peer)

    def _close(self, place: int) -> None:
        sock = self._socks.pop(place)
        del self._places[sock.fileno()]
        sock.close()

    def _accept(self, listener: socket.socket) -> None:
        port = listener.getsockname()[1]
        with contextlib.suppress(OSError):  # nobody is left at the door, or who was has gone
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

    # ---- for the worker

    def make(self) -> None:
        """The interface, not plugged in. From here on this process is in its namespace."""
        outside = Netlink()
        try:
            parent, prefix = _wire_of(self._address)
            if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
            for which in ("all", "default"):  # it would speak as soon as it is plugged in
                with contextlib.suppress(OSError):
                    Path(f"/proc/sys/net/ipv6/conf/{which}/disable_ipv6").write_text("1")
            here = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
            try:
                outside.add_macvlan(_NAME, _INDEX, self._mac, parent, here)
            finally:
                os.close(here)
            self._netlink = Netlink()
            self._netlink.set_up(LOOPBACK, True)
            # While the plug is out the kernel must still believe that there are ways to clients.
            self._netlink.add_default_route(LOOPBACK)
            self._prefix = prefix
            # Both are kept, since the kernel takes its time to close them, and hear nothing.
            self._raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
            self._frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
            self._frames.bind((_NAME, 0))
        except OSError as error:
            why = f"The network adapter with {self._address} cannot be made: {error.strerror}."
            raise NotReady(why) from error
        finally:
            outside.close()

    def plug_in(self, stored: Callable[[], bytes], left_s: float) -> None:
        """Go on with the connections that are here, else with those that are `stored`."""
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
        """Have the address as long as the lease lasts. The kernel takes it away by itself, so that
        nobody answers for a worker that is frozen.
        """
        now = time.monotonic()
        if now < self._renewed_at + RENEW_EVERY_S:
            return
        self._renewed_at = now
        assert self._netlink is not None, "it was made"
        seconds = min(max(1, int(left_s)), ALONE_MAX_S)
        for index, prefix in ((LOOPBACK, 32), (_INDEX, self._prefix)):
            address = IPv4Interface(f"{self._address}/{prefix}")
            self._netlink.set_address(index, address, seconds)

    def pull_out(self, store: Store, room_bytes: int) -> None:
        """Nothing comes and nothing goes any more; the connections stay here, and are stored."""
        for listener in self._listeners.values():
            self._accept(listener)
        found = {place: self._taken_out(place) for place in self._socks}
        assert self._netlink is not None, "it was plugged in"
        self._netlink.set_up(_INDEX, False)
        for place, (heard, _) in list(found.items()):
            now = tcp_repair.segments_heard(self._socks[place])
            if now is None:
                self._drop(place)
                del found[place]
            elif now != heard:  # its client spoke before it was told
                found[place] = self._taken_out(place)
        self._standing = [one for _, one in found.values()]
        data, left = packed(self._standing, self._lost, room_bytes)
        for place in left:
            self._drop(place)
        self._standing = [one for one in self._standing if one.place in self._socks]
        store(data)

    def _taken_out(self, place: int) -> tuple[int | None, Connection]:
        """What had come when it was frozen, and the connection."""
        sock = self._socks[place]
        tcp_repair.freeze(sock)
        heard = tcp_repair.segments_heard(sock)
        one = tcp_repair.taken_out(sock, place, self._ports[place])
        self._tell(one, is_open=False)
        return heard, one

    def _tell(self, one: Connection, *, is_open: bool) -> None:
        """Hold back, or go on: nobody shall speak while the plug is out, since it would be lost."""
        assert self._raw is not None, "it was made"
        with contextlib.suppress(OSError):  # it repeats what is lost, only later
            packet = window_packet(one, self._address.packed, is_open=is_open)
            self._raw.sendto(packet, (socket.inet_ntoa(one.peer[0]), 0))

    def _drop(self, place: int) -> None:
        """The guest hears of it with its next step."""
        self._close(place)
        self._lost.append(place)

    def _connect(self) -> None:
        assert self._netlink is not None, "it was made"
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
        """Make the connections, frozen; what was never sent is returned. One that the kernel does
        not take is lost alone.
        """
        here = {*stored.gone, *(one.place for one in stored.connections)}
        self._free = [place for place in self._free if place not in here]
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
        """Gratuitous ARP: switches learn where the address is now, and so do neighbours."""
        own, everybody = self._address.packed, b"\xff" * 6
        words = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1) + self._mac + own + bytes(6) + own
        assert self._frames is not None, "it was made"
        self._frames.send(everybody + self._mac + b"\x08\x06" + words)


def _bound_queues(sock: socket.socket, most: int = QUEUE_BYTES) -> None:
    """What is under way of one connection has to fit the VM's pages."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, most)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, most)


def _wire_of(address: IPv4Address) -> tuple[int, int]:
    """This node's interface on the network of `address`, and the length of that one's prefix."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for index, name in socket.if_nameindex():
            asked = struct.pack("256s", name.encode()[:15])
            try:
                own, mask = (
                    socket.inet_ntoa(fcntl.ioctl(sock, request, asked)[20:24])
                    for request in (_ADDRESS_OF, _MASK_OF)
                )
            except OSError:  # it has no address
                continue
            network = IPv4Interface(f"{own}/{mask}").network
            if address in network and not network.is_loopback:
                return index, network.prefixlen
    raise OSError(errno.ENETUNREACH, f"this node is on no network with {address}")
