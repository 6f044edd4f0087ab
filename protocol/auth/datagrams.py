"""Authentication and replay protection for datagrams, without clocks or stored state.

```text
data       0xA1, destination address and port (6), flow (8), receiver (8), counter (8), message, tag
challenge  0xA2, flow (8), receiver (8), counter (8), tag
```

A *flow* is a random number for what one socket sends to one destination, and `counter` counts its
datagrams. `receiver` is a random number that the receiving socket chose when it was opened. A
socket accepts a datagram that has its own address and number, and a counter that it has not seen in
that flow. It answers one with another number by a challenge, from which the sender learns the
current one. So a recorded datagram is rejected at any other address, and after any restart.

This runs for every heartbeat, so the usual case is one dictionary look-up and one hash.
"""

import hashlib
import ipaddress
from collections import deque
from collections.abc import Callable, Iterable
from hmac import compare_digest

from protocol.auth.failures import Problem
from protocol.auth.handshake import Rejected
from protocol.auth.secret import TAG_BYTES, ClusterSecret
from protocol.codec import PROTOCOL_VERSION

Address = tuple[str, int]

DATA, CHALLENGE = b"\xa1", b"\xa2"
ID_BYTES = 8
WINDOW = 64
"""A datagram is dropped if one that was sent this many later in its flow has overtaken it."""

FLOWS_MAX = 4096
"""Flows per socket and direction. Beyond that, all are forgotten and start with a new challenge."""

RESENT_MAX = 4
"""How many of a flow's latest messages are kept, to send them again after a challenge."""

_FLOW_AT, _RECEIVER_AT, _COUNTER_AT, _MESSAGE_AT = 7, 15, 23, 31
_WINDOW_MASK = (1 << WINDOW) - 1


class _Outgoing:
    __slots__ = ("address", "challenged_at", "counter", "header", "recent")

    def __init__(self, address: Address, header: bytes) -> None:
        self.address = address
        self.header = header
        self.counter = 0
        self.challenged_at = 0
        """The counter when the receiver's number last changed. Older challenges are stale."""

        self.recent: deque[bytes] = deque(maxlen=RESENT_MAX)


class _Incoming:
    """The replay window, as in IPsec. Bit n of `seen` stands for the counter `highest` - n."""

    __slots__ = ("highest", "seen")

    def __init__(self) -> None:
        self.highest = 0
        self.seen = 0


class DatagramGuard:
    """Seals and opens the datagrams of one socket."""

    def __init__(
        self,
        secret: ClusterSecret,
        addresses: Iterable[Address],
        random_bytes: Callable[[int], bytes],
        transmit: Callable[[bytes, Address], object],
    ) -> None:
        """Peers reach the socket at `addresses`. `transmit` sends what a challenge requires."""
        self._keyed = hashlib.blake2b(key=secret.key("datagram"), digest_size=TAG_BYTES)
        self._addresses = frozenset(map(_pack_address, addresses))
        self._random_bytes = random_bytes
        self._transmit = transmit
        self._receiver = random_bytes(ID_BYTES)
        self._incoming: dict[bytes, _Incoming] = {}
        self._outgoing: dict[Address, _Outgoing] = {}
        self._by_flow: dict[bytes, _Outgoing] = {}

    def seal(self, message: bytes, to: Address) -> bytes:
        """Return the datagram that carries `message`. Raises ValueError for an invalid address."""
        flow = self._outgoing.get(to) or self._start_flow(to)
        flow.counter += 1
        flow.recent.append(message)
        data = flow.header + flow.counter.to_bytes(8, "big") + message
        mac = self._keyed.copy()
        mac.update(data)
        return data + mac.digest()

    def open(self, datagram: bytes, sender: Address) -> bytes | None:
        """Return the message, or None for a duplicate, a replay or a challenge.

        Raises `Rejected`, and changes nothing, if the datagram is not authentic.
        """
        data = datagram[:-TAG_BYTES]
        mac = self._keyed.copy()
        mac.update(data)
        if not compare_digest(mac.digest(), datagram[-TAG_BYTES:]):
            raise Rejected(_diagnose(datagram))
        window = self._incoming.get(data[:_COUNTER_AT]) or self._on_unknown_flow(data, sender)
        if window is None:
            return None
        ahead = int.from_bytes(data[_COUNTER_AT:_MESSAGE_AT], "big") - window.highest
        if ahead > 0:
            window.highest += ahead
            window.seen = (window.seen << ahead | 1) & _WINDOW_MASK if ahead < WINDOW else 1
        elif -ahead >= WINDOW or window.seen >> -ahead & 1:
            return None
        else:
            window.seen |= 1 << -ahead
        return data[_MESSAGE_AT:]

    def _start_flow(self, to: Address) -> _Outgoing:
        destination, number = _pack_address(to), self._random_bytes(ID_BYTES)
        if len(self._outgoing) >= FLOWS_MAX:
            self._outgoing.clear()
            self._by_flow.clear()
        flow = _Outgoing(to, DATA + destination + number + bytes(ID_BYTES))
        self._outgoing[to] = self._by_flow[number] = flow
        return flow

    def _on_unknown_flow(self, data: bytes, sender: Address) -> _Incoming | None:
        if data[:1] == CHALLENGE:
            self._on_challenge(data[1:9], data[9:17], int.from_bytes(data[17:], "big"))
            return None
        if data[1:_FLOW_AT] not in self._addresses:
            raise Rejected(Problem.MISDIRECTED)
        if data[_RECEIVER_AT:_COUNTER_AT] == self._receiver:
            if len(self._incoming) < FLOWS_MAX:
                window = self._incoming[data[:_COUNTER_AT]] = _Incoming()
                return window
            # Windows may be forgotten only together with the number that their datagrams carry.
            self._incoming.clear()
            self._receiver = self._random_bytes(ID_BYTES)
        flow, counter = data[_FLOW_AT:_RECEIVER_AT], data[_COUNTER_AT:_MESSAGE_AT]
        challenge = CHALLENGE + flow + self._receiver + counter
        mac = self._keyed.copy()
        mac.update(challenge)
        self._transmit(challenge + mac.digest(), sender)
        return None

    def _on_challenge(self, number: bytes, receiver: bytes, counter: int) -> None:
        """Adopt the receiver's number, and resend what it has dropped, so no period is lost."""
        flow = self._by_flow.get(number)
        if flow is None or counter <= flow.challenged_at or flow.header.endswith(receiver):
            return
        flow.header = flow.header[:_RECEIVER_AT] + receiver
        flow.challenged_at = flow.counter
        dropped = list(flow.recent)[counter - flow.counter - 1 :]
        for message in dropped:
            self._transmit(self.seal(message, flow.address), flow.address)


def is_sealed(datagram: bytes) -> bool:
    """Return whether the datagram looks like one from a program with a secret."""
    return datagram[:1] in (DATA, CHALLENGE) and len(datagram) > _COUNTER_AT + TAG_BYTES


def _diagnose(datagram: bytes) -> Problem:
    if is_sealed(datagram):
        return Problem.WRONG_SECRET
    is_plain = bool(datagram) and datagram[0] == PROTOCOL_VERSION
    return Problem.PEER_LACKS_SECRET if is_plain else Problem.NOT_HVLAB


def _pack_address(address: Address) -> bytes:
    host, port = address
    if not 0 <= port <= 65535:
        raise ValueError(f"invalid port {port}")
    return ipaddress.IPv4Address(host).packed + port.to_bytes(2, "big")
