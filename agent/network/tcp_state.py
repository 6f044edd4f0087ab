"""Serialises checkpointed TCP connections, which migrate in the VM's memory.

The data may have crossed the network, so it is validated on load.
"""

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from protocol.errors import ClusterError

_HEAD = struct.Struct("<HH4sHIIHBBBI20sIII")
_COUNTS = struct.Struct("<II")
QUEUE_BYTES_MAX = 1 << 20
PLACES = 1024
"""Maximum number of connections per VM."""

ECHO_PORT, WEB_PORT, KEYS_PORT = 7, 80, 6379
PORTS = (ECHO_PORT, WEB_PORT, KEYS_PORT)
"""The ports on which a VM serves clients."""


class ConnectionsLost(ClusterError):
    """The connection state in the VM's memory is invalid."""

    definite = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """The kernel state of one frozen TCP connection.

    - `slot`: its index among the VM's connections.
    - `port`: the local port.
    - `rcv_nxt`, `write_seq`: the next sequence numbers to receive and to write.
    - `unread`: data received but not yet read by the guest.
    - `unacked`: data sent but not yet acknowledged.
    - `unsent`: data queued behind that.
    - `window`: the kernel's `tcp_repair_window` structure.
    """

    place: int
    port: int
    peer: tuple[bytes, int]
    heard: int
    said: int
    segment_bytes: int
    scales: tuple[int, int]
    has_sack: bool
    has_clock: bool
    clock: int
    window: bytes
    unread: bytes = b""
    unheard: bytes = b""
    unsent: bytes = b""


@dataclass(frozen=True, slots=True)
class Stored:
    """An adapter's saved state. `gone` lists slots whose disconnect the guest has not seen yet."""

    connections: tuple[Connection, ...] = ()
    gone: tuple[int, ...] = ()


def packed(
    connections: Iterable[Connection], gone: Sequence[int], room_bytes: int
) -> tuple[bytes, tuple[int, ...]]:
    """Serialise as many connections as fit. Return the data and the slots of those dropped."""
    parts, left = [], []
    used = _COUNTS.size + 2 * PLACES
    for one in connections:
        queues = (one.unread, one.unheard, one.unsent)
        host, port = one.peer
        options = one.has_sack | one.has_clock << 1
        head = _HEAD.pack(
            one.place,
            one.port,
            host,
            port,
            one.heard,
            one.said,
            one.segment_bytes,
            *one.scales,
            options,
            one.clock,
            one.window,
            *map(len, queues),
        )
        length = len(head) + sum(map(len, queues))
        if used + length > room_bytes:
            left.append(one.place)
            continue
        parts += [head, *queues]
        used += length
    places = (*gone, *left)
    counts = _COUNTS.pack(len(parts) // 4, len(places))
    return b"".join((counts, struct.pack(f"<{len(places)}H", *places), *parts)), tuple(left)


def unpacked(data: bytes) -> Stored:
    """Parse the output of `serialize_connections`, ignoring trailing bytes.

    Raises ConnectionStateError if it is invalid.
    """
    if not data:
        return Stored()
    try:
        count, gone_count = _COUNTS.unpack_from(data)
        gone = struct.unpack_from(f"<{min(gone_count, PLACES)}H", data, _COUNTS.size)
        found: list[Connection] = []
        at = _COUNTS.size + 2 * len(gone)
        while len(found) < count:
            (
                place,
                own,
                host,
                port,
                heard,
                said,
                segment,
                sends,
                hears,
                options,
                clock,
                window,
                *lengths,
            ) = _HEAD.unpack_from(data, at)
            at += _HEAD.size
            queues = []
            for length in lengths:
                queues.append(data[at : at + length])
                at += length
            if max(lengths) > QUEUE_BYTES_MAX or at > len(data):
                raise ConnectionsLost(f"Saved connection {len(found) + 1} has an invalid length.")
            found.append(
                Connection(
                    place=place,
                    port=own,
                    peer=(host, port),
                    heard=heard,
                    said=said,
                    segment_bytes=segment,
                    scales=(sends, hears),
                    has_sack=bool(options & 1),
                    has_clock=bool(options & 2),
                    clock=clock,
                    window=window,
                    unread=queues[0],
                    unheard=queues[1],
                    unsent=queues[2],
                )
            )
    except struct.error:
        raise ConnectionsLost("The VM's saved connection state is truncated.") from None
    places = {*gone, *(one.place for one in found)}
    if len(places) < len(gone) + len(found) or max(places, default=0) >= PLACES:
        raise ConnectionsLost("The VM's saved connections have a duplicate or invalid slot.")
    if not {one.port for one in found} <= {*PORTS}:
        raise ConnectionsLost("A saved connection uses a port that is not served.")
    return Stored(tuple(found), gone)
