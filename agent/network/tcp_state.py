"""TCP connections on their way from one node to another, as bytes in the pages of their VM.

What comes back out of pages came over the network, so nothing in it is believed unseen.
"""

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from protocol.errors import ClusterError

_HEAD = struct.Struct("<HH4sHIIHBBBI20sIII")
_COUNTS = struct.Struct("<II")
QUEUE_BYTES_MAX = 1 << 20
PLACES = 1024
"""How many connections a VM has at most."""

ECHO_PORT, WEB_PORT, KEYS_PORT = 7, 80, 6379
PORTS = (ECHO_PORT, WEB_PORT, KEYS_PORT)
"""Where a VM's clients come to."""


class ConnectionsLost(ClusterError):
    """The pages hold no connections that somebody could have put there."""

    definite = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """What the kernel knows of one connection, once neither end of it can say anything here.

    `place`: which of the VM's it is. `port`: where its client came to. `heard` and `said`: the
    numbers of the next bytes either way. `unread`: what came, and the guest has not taken;
    `unheard`: what was sent, and perhaps never arrived; `unsent`: what waits behind that. `window`:
    how much each side may say, as the kernel has it.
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
    """All that a guest's adapter knows. `gone`: whose client has left, which the guest has yet to
    hear.
    """

    connections: tuple[Connection, ...] = ()
    gone: tuple[int, ...] = ()


def packed(
    connections: Iterable[Connection], gone: Sequence[int], room_bytes: int
) -> tuple[bytes, tuple[int, ...]]:
    """As many as there is room for, and the places of those that are gone now for want of it."""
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
    """What `packed` made, whatever lies behind it; ConnectionsLost if it is not that."""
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
                raise ConnectionsLost(f"Connection {len(found) + 1} of the VM has no end.")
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
        raise ConnectionsLost("The VM's pages end in the middle of a connection.") from None
    places = {*gone, *(one.place for one in found)}
    if len(places) < len(gone) + len(found) or max(places, default=0) >= PLACES:
        raise ConnectionsLost("Two connections of the VM have one place, or one has none.")
    if not {one.port for one in found} <= {*PORTS}:
        raise ConnectionsLost("A connection of the VM is at a port where it has no clients.")
    return Stored(tuple(found), gone)
