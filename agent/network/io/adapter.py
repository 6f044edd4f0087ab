"""A VM's network adapter: a macvlan interface in the worker's private network namespace.

The interface is up only while the guest may run, so two nodes never answer at the same address, and
it disappears with the worker. On disconnect, the TCP connections are checkpointed into the VM's
memory and migrate with it. The worker that resumes the guest restores them from there, unless it
still has the sockets.

A connection that the guest has closed keeps its socket and its slot until the client has
acknowledged everything, so that the rest migrates too.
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
from agent.network.tcp_state import (
    CONNECTION_SLOTS,
    ECHO_PORT,
    PORTS,
    Connection,
    SavedConnections,
    deserialize_connections,
    serialize_connections,
)
from agent.network.window_packets import window_packet
from protocol.errors import NotReady

QUEUE_BYTES = 32 * 1024
DATAGRAM_BYTES_MAX = 4096
_CLONE_NEWNET = 0x40000000
_NAME, _INDEX = "vm", 77
_BACKLOG = 512
_SIOCGIFADDR, _SIOCGIFNETMASK = 0x8915, 0x891B
_BUSY_TIMEOUT_S = 3.0
"""How long to retry while the interface of an earlier worker on this node is still in the way."""

RENEW_INTERVAL_S = 0.25
LIFETIME_MAX_S = 3600

Store = Callable[[bytes], None]


class Adapter:
    """The guest's sockets on its own interface. Each client occupies one slot."""

    def __init__(self, address: str, mac: bytes = b"") -> None:
        if not address:
            raise NotReady("The VM has no IP address on which to serve clients.")
        self._address = IPv4Address(address)
        self._mac = mac or b"\x52\x56" + self._address.packed
        self._prefix = 32
        self._renewed_at = 0.0
        self._netlink: Netlink | None = None
        self._raw: socket.socket | None = None
        self._frames: socket.socket | None = None
        self._listeners: dict[int, socket.socket] = {}
        """Listening sockets by file descriptor."""

        self._datagrams: socket.socket | None = None
        self._socks: dict[int, socket.socket] = {}
        self._slots: dict[int, int] = {}
        """Slots by file descriptor."""

        self._ports = [0] * CONNECTION_SLOTS
        self._frozen: list[Connection] = []
        """The connections as checkpointed at the last disconnect."""

        self._closing: dict[int, None] = {}
        """The slots that the guest has closed, oldest first."""

        self._restored_half_closed: set[int] = set()
        """The slots whose client had closed its side before they were restored here."""

        self._lost: list[int] = []
        self._free = list(range(CONNECTION_SLOTS - 1, -1, -1))
        self._ready = select.epoll()
        self.fd = self._ready.fileno()

    # ---- guest side

    def readable_slots(self) -> Iterator[int]:
        """Accept new clients, and yield the slots whose client has sent data or disconnected."""
        while self._lost:
            yield self._lost.pop()
        readable = []
        for fd, _ in self._ready.poll(0):
            slot = self._slots.get(fd)
            if fd in self._listeners:
                self._accept(self._listeners[fd])
            elif slot in self._closing:
                self._finish_closing(slot)
            elif slot is not None:
                readable.append(slot)
        yield from readable

    def port(self, slot: int) -> int:
        return self._ports[slot]

    def recv(self, slot: int, max_bytes: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """
        if slot not in self._socks:
            return b""
        try:
            return self._socks[slot].recv(max_bytes)
        except BlockingIOError:
            return None
        except OSError:
            return b""

    def send(self, slot: int, data: bytes) -> bool:
        """Send without waiting for a slow client, and return whether all data was accepted."""
        try:
            return self._socks[slot].send(data) == len(data)
        except OSError:
            return False

    def close_slot(self, slot: int) -> None:
        """Send the client the end of the stream, after all that `send` has accepted."""
        if slot not in self._socks:
            self._free.append(slot)
            return
        self._closing[slot] = None
        sock = self._socks[slot]
        with contextlib.suppress(OSError):  # the client has reset it
            sock.shutdown(socket.SHUT_WR)
        # The socket now stays writable, so each change of its state is an edge.
        self._ready.modify(sock, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)

    def _finish_closing(self, slot: int) -> None:
        """Discard the client's input, and free the slot if it has acknowledged the end."""
        while self.recv(slot, QUEUE_BYTES):  # or closing the socket would reset the connection
            pass
        if not tcp_repair.is_sending(self._socks[slot]):
            self._drop(slot)

    def recv_datagram(self) -> tuple[bytes, tuple[str, int]] | None:
        if self._datagrams is None:
            return None
        try:
            return self._datagrams.recvfrom(DATAGRAM_BYTES_MAX)
        except OSError:  # no datagram is waiting
            return None

    def send_datagram(self, data: bytes, peer: tuple[str, int]) -> None:
        assert self._datagrams is not None, "the adapter was never connected"
        with contextlib.suppress(OSError):  # delivery is best effort
            self._datagrams.sendto(data, peer)

    def _accept(self, listener: socket.socket) -> None:
        port = listener.getsockname()[1]
        with contextlib.suppress(OSError):  # the backlog is empty, or the client has gone
            while True:
                sock, _ = listener.accept()
                if self._closing and not self._free:  # the kernel goes on sending, on this node
                    self._drop(next(iter(self._closing)))
                if self._free:
                    sock.setblocking(False)
                    self._register(sock, self._free.pop(), port)
                else:
                    sock.close()

    def _register(self, sock: socket.socket, slot: int, port: int) -> None:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socks[slot], self._slots[sock.fileno()] = sock, slot
        self._ports[slot] = port
        self._ready.register(sock, select.EPOLLIN)

    # ---- worker side

    def create(self) -> None:
        """Move this process into a new network namespace, and create the interface there, down."""
        outside = Netlink()
        try:
            parent, prefix = _find_parent_interface(self._address)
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
            message = f"Cannot create the network adapter for {self._address}: {error.strerror}."
            raise NotReady(message) from error
        finally:
            outside.close()

    def connect(self, stored: Callable[[], bytes], lease_left_s: float) -> None:
        """Bring the interface up, and resume the local connections or else the `stored` ones."""
        self._renewed_at = 0.0
        self.renew(lease_left_s)
        is_restored = not self._listeners
        if is_restored:
            self._restore(deserialize_connections(stored()))
            self._listen()
        self._bring_up()
        self._announce()
        for connection in self._frozen:
            self._send_window_update(connection, is_open=True)
            tcp_repair.thaw(
                self._socks[connection.slot], probe=bool(connection.unacked or connection.unsent)
            )
        for connection in self._frozen if is_restored else ():
            self._send_rest(connection)

    def _send_rest(self, connection: Connection) -> None:
        """Queue what a restored connection had yet to send, and limit its buffers again."""
        slot = connection.slot
        if connection.unsent and not self.send(slot, connection.unsent):
            self._drop(slot)
            return
        if connection.has_queues:
            _limit_buffers(self._socks[slot])
        if connection.is_closing:
            self.close_slot(slot)

    def renew(self, lease_left_s: float) -> None:
        """Renew the address for the remaining lease time.

        The kernel removes it on expiry, so that it does not keep answering for a frozen worker.
        """
        now = time.monotonic()
        if now < self._renewed_at + RENEW_INTERVAL_S:
            return
        self._renewed_at = now
        assert self._netlink is not None, "the interface was not created"
        seconds = min(max(1, int(lease_left_s)), LIFETIME_MAX_S)
        for index, prefix in ((LOOPBACK, 32), (_INDEX, self._prefix)):
            address = IPv4Interface(f"{self._address}/{prefix}")
            self._netlink.set_address(index, address, seconds)

    def disconnect(self, store: Store, room_bytes: int) -> None:
        """Take the interface down and checkpoint the connections. The sockets stay open, frozen."""
        for listener in self._listeners.values():
            self._accept(listener)
        checkpoints = self._checkpoint_all(list(self._socks))
        assert self._netlink is not None, "the interface was not created"
        self._netlink.set_up(_INDEX, False)
        for slot, (segments, _) in list(checkpoints.items()):
            now = tcp_repair.segments_received(self._socks[slot])
            if now is None:
                self._drop(slot)
                del checkpoints[slot]
            elif now != segments:  # a segment arrived before the window was closed
                del checkpoints[slot]
                checkpoints |= self._checkpoint_all([slot])
        self._frozen = [connection for _, connection in checkpoints.values()]
        data, dropped = serialize_connections(self._frozen, self._lost, room_bytes)
        for slot in dropped:
            self._drop(slot)
        self._frozen = [connection for connection in self._frozen if connection.slot in self._socks]
        store(data)

    def _checkpoint_all(self, slots: list[int]) -> dict[int, tuple[int | None, Connection]]:
        """Checkpoint the connections, and drop those that the kernel refuses, e.g. reset ones."""
        checkpoints = {}
        for slot in slots:
            try:
                checkpoints[slot] = self._checkpoint(slot)
            except OSError:
                self._drop(slot)
        return checkpoints

    def _checkpoint(self, slot: int) -> tuple[int | None, Connection]:
        """Freeze a connection and close its window. Return its segment count and its state."""
        sock = self._socks[slot]
        tcp_repair.freeze(sock)
        segments = tcp_repair.segments_received(sock)
        connection = tcp_repair.checkpoint(
            sock, slot, self._ports[slot], had_peer_closed=slot in self._restored_half_closed
        )
        self._send_window_update(connection, is_open=False)
        return segments, connection

    def _send_window_update(self, connection: Connection, *, is_open: bool) -> None:
        """Close or reopen the peer's window.

        Data sent while the interface is down would be lost.
        """
        assert self._raw is not None, "the interface was not created"
        with contextlib.suppress(OSError):  # TCP recovers by retransmission, only slower
            packet = window_packet(connection, self._address.packed, is_open=is_open)
            self._raw.sendto(packet, (socket.inet_ntoa(connection.peer[0]), 0))

    def _drop(self, slot: int) -> None:
        """Close a connection. Unless the guest has closed it, it sees that in its next step."""
        sock = self._socks.pop(slot)
        del self._slots[sock.fileno()]
        sock.close()
        self._restored_half_closed.discard(slot)
        if slot in self._closing:
            del self._closing[slot]
            self._free.append(slot)
        else:
            self._lost.append(slot)

    def _bring_up(self) -> None:
        assert self._netlink is not None, "the interface was not created"
        until_s = time.monotonic() + _BUSY_TIMEOUT_S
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
            _limit_buffers(listener)
            listener.bind((str(self._address), port))
            listener.listen(_BACKLOG)
            self._listeners[listener.fileno()] = listener
            self._ready.register(listener, select.EPOLLIN)
        self._datagrams = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._datagrams.bind((str(self._address), ECHO_PORT))
        self._ready.register(self._datagrams, select.EPOLLIN)

    def _restore(self, stored: SavedConnections) -> None:
        """Recreate the connections, frozen.

        A connection with queued data gets larger buffers, so that the data fits. They return to
        their normal size once the connection has resumed.

        A connection that the kernel rejects is dropped without affecting the others.
        """
        in_use = {*stored.gone, *(connection.slot for connection in stored.connections)}
        self._free = [slot for slot in self._free if slot not in in_use]
        self._lost = list(stored.gone)
        for connection in stored.connections:
            sock = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
            try:
                _limit_buffers(sock, QUEUE_BYTES * (4 if connection.has_queues else 1))
                tcp_repair.freeze(sock)
                tcp_repair.restore(sock, connection, str(self._address))
            except OSError:
                sock.close()
                self._lost.append(connection.slot)
            else:
                self._register(sock, connection.slot, connection.port)
                self._frozen.append(connection)
                if connection.has_peer_closed:
                    self._restored_half_closed.add(connection.slot)

    def _announce(self) -> None:
        """Send a gratuitous ARP, so that switches and neighbours learn the new location."""
        local_address, broadcast = self._address.packed, b"\xff" * 6
        arp = (
            struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1)
            + self._mac
            + local_address
            + bytes(6)
            + local_address
        )
        assert self._frames is not None, "the interface was not created"
        self._frames.send(broadcast + self._mac + b"\x08\x06" + arp)


def _limit_buffers(sock: socket.socket, most: int = QUEUE_BYTES) -> None:
    """Limit the socket buffers, so that a connection's queues fit in the VM's memory."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, most)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, most)


def _find_parent_interface(address: IPv4Address) -> tuple[int, int]:
    """Return the index and prefix length of this node's interface on the network of `address`."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for index, name in socket.if_nameindex():
            ifreq = struct.pack("256s", name.encode()[:15])
            try:
                local_address, mask = (
                    socket.inet_ntoa(fcntl.ioctl(sock, request, ifreq)[20:24])
                    for request in (_SIOCGIFADDR, _SIOCGIFNETMASK)
                )
            except OSError:  # the interface has no address
                continue
            network = IPv4Interface(f"{local_address}/{mask}").network
            if address in network and not network.is_loopback:
                return index, network.prefixlen
    raise OSError(errno.ENETUNREACH, f"this node has no interface on the network of {address}")
