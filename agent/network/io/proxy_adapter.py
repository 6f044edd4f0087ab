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

from agent.network.io.adapter import ALONE_MAX_S, RENEW_EVERY_S, Store
from agent.network.proxy import ProxiedClients
from protocol.codec import encode_frame
from protocol.errors import BadFrame, ProtocolError
from protocol.framing import FrameReader
from protocol.io import clock as machine_clock
from protocol.messages import Carried, Datagram, Message, PluggedIn, Rehomed, Renewed
from protocol.names import Epoch

_RECEIVE_BYTES = 256 * 1024


@dataclass(frozen=True, slots=True)
class Cable:
    """The tunnel for VMs in `subnet`: from this node's address `here` to the relay at `there`."""

    subnet: str
    here: str
    there: str
    port: int


def cable_of(cables: Sequence[Cable], address: str) -> Cable | None:
    """Return the tunnel for a VM address, or None if the VM uses a real interface."""
    fitting = (one for one in cables if address and IPv4Address(address) in IPv4Network(one.subnet))
    return next(fitting, None)


class ProxiedAdapter:
    """The guest's connections through the relay. Each client occupies one slot."""

    def __init__(self, address: str, cable: Cable, epoch: Callable[[], Epoch]) -> None:
        """`epoch` returns the guest's current epoch."""
        self._address, self._plug, self._epoch = address, cable, epoch
        self._clients = ProxiedClients()
        self._cable: socket.socket | None = None
        self._frames = FrameReader()
        self._out = bytearray()
        self._renewed_at = 0.0
        self._ready = select.epoll()
        self.fd = self._ready.fileno()

    # ---- guest side

    def asking(self) -> Iterator[int]:
        """Yield the slots with data or a disconnect. Replies are flushed when iteration ends."""
        self._listen()
        try:
            yield from self._clients.asking()
        finally:
            self._speak()

    def port(self, place: int) -> int:
        return self._clients.port(place)

    def hear(self, place: int, most: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """
        return self._clients.hear(place, most)

    def say(self, place: int, data: bytes) -> bool:
        """Queue data.

        Return False if the send window is full, rather than wait for a slow client.
        """
        return self._clients.say(place, data)

    def leave(self, place: int) -> None:
        self._clients.leave(place)

    def datagram(self) -> tuple[bytes, tuple[str, int]] | None:
        self._listen()
        return self._clients.datagram()

    def send_back(self, data: bytes, peer: tuple[str, int]) -> None:
        self._clients.send_back(data, peer)

    # ---- worker side

    def make(self) -> None:
        """Do nothing, as the relay owns the address."""

    def plug_in(self, stored: Callable[[], bytes], left_s: float) -> None:
        """Restore the `stored` client streams and open the tunnel."""
        self._clients = ProxiedClients(stored())
        self._connect(left_s)

    def live(self, left_s: float) -> None:
        """Send the remaining lease time to the relay, or reconnect if the tunnel is down."""
        now = time.monotonic()
        if now < self._renewed_at + RENEW_EVERY_S:
            return
        if self._cable is None:
            self._connect(left_s)
        else:
            self._renewed_at = now
            self._say(Renewed(_until_s(left_s)))

    def pull_out(self, store: Store, room_bytes: int) -> None:
        """Close the tunnel and checkpoint the client streams."""
        self._drop()
        store(self._clients.packed(room_bytes))

    # ---- tunnel

    def _connect(self, left_s: float) -> None:
        """Open the tunnel without blocking, since the guest has a lease and may be in its blackout.

        If the relay is unreachable, the guest runs anyway and `renew` retries.
        """
        self._renewed_at = time.monotonic()
        cable = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            cable.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            cable.bind((self._plug.here, 0))
            with contextlib.suppress(BlockingIOError):  # output is buffered until it is connected
                cable.connect((self._plug.there, self._plug.port))
        except OSError:
            cable.close()
            return
        self._cable, self._frames = cable, FrameReader()
        self._ready.register(cable, select.EPOLLIN)
        known = self._clients.plugged_in()
        self._say(PluggedIn(self._address, self._epoch(), _until_s(left_s), known))

    def _drop(self) -> None:
        if self._cable is not None:
            self._cable.close()
            self._cable = None
        self._out.clear()

    def _listen(self) -> None:
        try:
            while self._cable is not None:
                data = self._cable.recv(_RECEIVE_BYTES)
                if not data:
                    self._drop()
                for message in self._frames.feed(data):
                    self._obey(message)
        except BlockingIOError:
            pass
        except (OSError, ProtocolError):  # the next tunnel resumes from the saved offsets
            self._drop()

    def _obey(self, message: Message) -> None:
        match message:
            case Rehomed():
                self._clients.rehomed(message)
            case Carried():
                self._clients.arrived(message)
            case Datagram():
                self._clients.thrown(message)
            case _:
                raise BadFrame(f"unexpected {type(message).__name__} from the relay")

    def _speak(self) -> None:
        if self._cable is not None:
            self._say(*self._clients.next())

    def _say(self, *messages: Message) -> None:
        """Send messages. Bytes that do not fit in the socket buffer go out with the next call."""
        self._out += b"".join(map(encode_frame, messages))
        if self._out and self._cable is not None:
            with contextlib.suppress(BlockingIOError):
                try:
                    del self._out[: self._cable.send(self._out)]
                except ConnectionError:
                    self._drop()


def _until_s(left_s: float) -> float:
    """Return the lease expiry on the machine-wide clock (CLOCK_BOOTTIME)."""
    return machine_clock.boottime() + min(left_s, ALONE_MAX_S)
