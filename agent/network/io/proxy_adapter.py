"""The network adapter of a VM whose clients are proxied: a cable to the lab's relay, which has the
VM's address and the TCP connections of its clients.

The worker uses it as the one that is an interface, and by the same rule: it is plugged in only
while the guest may run.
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
    """Of VMs in `subnet`: from this node's address `here` to the relay, which has their clients."""

    subnet: str
    here: str
    there: str
    port: int


def cable_of(cables: Sequence[Cable], address: str) -> Cable | None:
    """That of a VM with this address; None if its adapter is an interface on its node's network."""
    fitting = (one for one in cables if address and IPv4Address(address) in IPv4Network(one.subnet))
    return next(fitting, None)


class ProxiedAdapter:
    """What the guest of one VM talks to its clients through. A place is one client's."""

    def __init__(self, address: str, cable: Cable, epoch: Callable[[], Epoch]) -> None:
        """`epoch` tells under which the guest runs."""
        self._address, self._plug, self._epoch = address, cable, epoch
        self._clients = ProxiedClients()
        self._cable: socket.socket | None = None
        self._frames = FrameReader()
        self._out = bytearray()
        self._renewed_at = 0.0
        self._ready = select.epoll()
        self.fd = self._ready.fileno()

    # ---- for the guest

    def asking(self) -> Iterator[int]:
        """Whose client has said something, or has gone. What is said to them leaves at the end."""
        self._listen()
        try:
            yield from self._clients.asking()
        finally:
            self._speak()

    def port(self, place: int) -> int:
        return self._clients.port(place)

    def hear(self, place: int, most: int) -> bytes | None:
        """What came, None if nothing did, nothing once the client has gone."""
        return self._clients.hear(place, most)

    def say(self, place: int, data: bytes) -> bool:
        """Whether there is room for it; a client that does not listen is not worth waiting for."""
        return self._clients.say(place, data)

    def leave(self, place: int) -> None:
        self._clients.leave(place)

    def datagram(self) -> tuple[bytes, tuple[str, int]] | None:
        self._listen()
        return self._clients.datagram()

    def send_back(self, data: bytes, peer: tuple[str, int]) -> None:
        self._clients.send_back(data, peer)

    # ---- for the worker

    def make(self) -> None:
        """There is nothing to make: the address is the relay's."""

    def plug_in(self, stored: Callable[[], bytes], left_s: float) -> None:
        """Go on with the clients that are `stored`."""
        self._clients = ProxiedClients(stored())
        self._connect(left_s)

    def live(self, left_s: float) -> None:
        """Tell the relay how long the guest may run; and find it again if the cable is broken."""
        now = time.monotonic()
        if now < self._renewed_at + RENEW_EVERY_S:
            return
        if self._cable is None:
            self._connect(left_s)
        else:
            self._renewed_at = now
            self._say(Renewed(_until_s(left_s)))

    def pull_out(self, store: Store, room_bytes: int) -> None:
        """Nothing comes and nothing goes any more; how far everybody has come is stored."""
        self._drop()
        store(self._clients.packed(room_bytes))

    # ---- the cable

    def _connect(self, left_s: float) -> None:
        """Without a relay the guest runs all the same, and `live` tries again. Nothing here waits:
        the guest has a lease, and may be in its blackout.
        """
        self._renewed_at = time.monotonic()
        cable = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            cable.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            cable.bind((self._plug.here, 0))
            with contextlib.suppress(BlockingIOError):  # what is said waits until it is connected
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
        except (OSError, ProtocolError):  # the next cable begins where both ends are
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
                raise BadFrame(f"{type(message).__name__} is not for an adapter")

    def _speak(self) -> None:
        if self._cable is not None:
            self._say(*self._clients.next())

    def _say(self, *messages: Message) -> None:
        """What finds no room now leaves with what is said next."""
        self._out += b"".join(map(encode_frame, messages))
        if self._out and self._cable is not None:
            with contextlib.suppress(BlockingIOError):
                try:
                    del self._out[: self._cable.send(self._out)]
                except ConnectionError:
                    self._drop()


def _until_s(left_s: float) -> float:
    """On the clock that all programs of a machine share."""
    return machine_clock.boottime() + min(left_s, ALONE_MAX_S)
