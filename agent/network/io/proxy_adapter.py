"""A VM network adapter that tunnels to the lab's relay.

The relay owns the VM's address and its clients' TCP connections. The interface is that of
`Adapter`, and so is the rule: it is connected only while the guest may run.
"""

import contextlib
import select
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from agent.network.io.adapter import LIFETIME_MAX_S, RENEW_INTERVAL_S, Store
from agent.network.proxy import ProxiedClients
from protocol.codec import encode_frame
from protocol.errors import BadFrame, ProtocolError
from protocol.framing import FrameReader
from protocol.io import clock as machine_clock
from protocol.messages import Datagram, Message, TunnelData, TunnelOpen, TunnelRenew, TunnelResumed
from protocol.names import Epoch

_RECEIVE_BYTES = 256 * 1024


@dataclass(frozen=True, slots=True)
class TunnelConfig:
    """The tunnel for VMs in `subnet`: from this node's address `local_address` to the relay at
    `relay_address`.
    """

    subnet: str
    local_address: str
    relay_address: str
    port: int


def find_tunnel(tunnels: Sequence[TunnelConfig], address: str) -> TunnelConfig | None:
    """Return the tunnel for a VM address, or None if the VM uses a real interface."""
    matches = (
        tunnel
        for tunnel in tunnels
        if address and IPv4Address(address) in IPv4Network(tunnel.subnet)
    )
    return next(matches, None)


class ProxiedAdapter:
    """The guest's connections through the relay. Each client occupies one slot."""

    def __init__(self, address: str, tunnel: TunnelConfig, epoch: Callable[[], Epoch]) -> None:
        """`epoch` returns the guest's current epoch."""
        self._address, self._config, self._epoch = address, tunnel, epoch
        self._clients = ProxiedClients()
        self._socket: socket.socket | None = None
        self._frames = FrameReader()
        self._out = bytearray()
        self._renewed_at = 0.0
        self._ready = select.epoll()
        self.fd = self._ready.fileno()

    # ---- guest side

    def readable_slots(self) -> Iterator[int]:
        """Yield the slots with data or a disconnect. Replies are flushed when iteration ends."""
        self._receive()
        try:
            yield from self._clients.readable_slots()
        finally:
            self._flush()

    def port(self, slot: int) -> int:
        return self._clients.port(slot)

    def recv(self, slot: int, max_bytes: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """
        return self._clients.recv(slot, max_bytes)

    def send(self, slot: int, data: bytes) -> bool:
        """Queue data.

        Return False if the send window is full, rather than wait for a slow client.
        """
        return self._clients.send(slot, data)

    def close_slot(self, slot: int) -> None:
        self._clients.close_slot(slot)

    def recv_datagram(self) -> tuple[bytes, tuple[str, int]] | None:
        self._receive()
        return self._clients.recv_datagram()

    def send_datagram(self, data: bytes, peer: tuple[str, int]) -> None:
        self._clients.send_datagram(data, peer)

    # ---- worker side

    def create(self) -> None:
        """Do nothing, as the relay owns the address."""

    def connect(self, stored: Callable[[], bytes], lease_left_s: float) -> None:
        """Restore the `stored` client streams and open the tunnel."""
        self._clients = ProxiedClients(stored())
        self._open_tunnel(lease_left_s)

    def renew(self, lease_left_s: float) -> None:
        """Send the remaining lease time to the relay, or reconnect if the tunnel is down."""
        now = time.monotonic()
        if now < self._renewed_at + RENEW_INTERVAL_S:
            return
        if self._socket is None:
            self._open_tunnel(lease_left_s)
        else:
            self._renewed_at = now
            self._send_messages(TunnelRenew(_lease_expiry_s(lease_left_s)))

    def disconnect(self, store: Store, room_bytes: int) -> None:
        """Close the tunnel and checkpoint the client streams."""
        self._close_tunnel()
        store(self._clients.serialize(room_bytes))

    # ---- tunnel

    def _open_tunnel(self, lease_left_s: float) -> None:
        """Open the tunnel without blocking, since the guest has a lease and may be in its blackout.

        If the relay is unreachable, the guest runs anyway and `renew` retries.
        """
        self._renewed_at = time.monotonic()
        tunnel = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            tunnel.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            tunnel.bind((self._config.local_address, 0))
            with contextlib.suppress(BlockingIOError):  # output is buffered until it is connected
                tunnel.connect((self._config.relay_address, self._config.port))
        except OSError:
            tunnel.close()
            return
        self._socket, self._frames = tunnel, FrameReader()
        self._ready.register(tunnel, select.EPOLLIN)
        offsets = self._clients.on_tunnel_open()
        self._send_messages(
            TunnelOpen(self._address, self._epoch(), _lease_expiry_s(lease_left_s), offsets)
        )

    def _close_tunnel(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None
        self._out.clear()

    def _receive(self) -> None:
        try:
            while self._socket is not None:
                data = self._socket.recv(_RECEIVE_BYTES)
                if not data:
                    self._close_tunnel()
                for message in self._frames.feed(data):
                    self._dispatch(message)
        except BlockingIOError:
            pass
        except (OSError, ProtocolError):  # the next tunnel resumes from the saved offsets
            self._close_tunnel()

    def _dispatch(self, message: Message) -> None:
        match message:
            case TunnelResumed():
                self._clients.on_resumed(message)
            case TunnelData():
                self._clients.on_segment(message)
            case Datagram():
                self._clients.on_datagram(message)
            case _:
                raise BadFrame(f"unexpected {type(message).__name__} from the relay")

    def _flush(self) -> None:
        if self._socket is not None:
            self._send_messages(*self._clients.outgoing())

    def _send_messages(self, *messages: Message) -> None:
        """Send messages. Bytes that do not fit in the socket buffer go out with the next call."""
        self._out += b"".join(map(encode_frame, messages))
        if self._out and self._socket is not None:
            with contextlib.suppress(BlockingIOError):
                try:
                    del self._out[: self._socket.send(self._out)]
                except ConnectionError:
                    self._close_tunnel()


def _lease_expiry_s(lease_left_s: float) -> float:
    """Return the lease expiry on the machine-wide clock (CLOCK_BOOTTIME)."""
    return machine_clock.boottime() + min(lease_left_s, LIFETIME_MAX_S)
