"""Serialises checkpointed TCP connections, which migrate in the VM's memory.

The data may have crossed the network, so it is validated on load.
"""

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from protocol.errors import ClusterError
from protocol.guest_ports import SERVICE_WORKLOAD_PORTS

_HEAD = struct.Struct("<HH4sHIIHBBBI20sIII")
_COUNTS = struct.Struct("<II")
QUEUE_BYTES_MAX = 1 << 20
CONNECTION_SLOTS = 1024
"""Maximum number of connections per VM."""

ECHO_PORT = SERVICE_WORKLOAD_PORTS["echo"]
HTTP_PORT = SERVICE_WORKLOAD_PORTS["http"]
REDIS_PORT = SERVICE_WORKLOAD_PORTS["redis"]
PORTS = tuple(SERVICE_WORKLOAD_PORTS.values())
"""The ports on which a VM serves clients."""


class ConnectionStateError(ClusterError):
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
    - `is_closing`: the guest has closed it. A FIN follows the data, and is not part of `write_seq`.
    - `has_peer_closed`: the client's FIN follows `unread`, and is part of `rcv_nxt`.
    """

    slot: int
    port: int
    peer: tuple[bytes, int]
    rcv_nxt: int
    write_seq: int
    segment_bytes: int
    scales: tuple[int, int]
    has_sack: bool
    has_timestamps: bool
    timestamp: int
    window: bytes
    unread: bytes = b""
    unacked: bytes = b""
    unsent: bytes = b""
    is_closing: bool = False
    has_peer_closed: bool = False

    @property
    def has_queues(self) -> bool:
        return bool(self.unread or self.unacked or self.unsent)


@dataclass(frozen=True, slots=True)
class SavedConnections:
    """An adapter's saved state. `gone` lists slots whose disconnect the guest has not seen yet."""

    connections: tuple[Connection, ...] = ()
    gone: tuple[int, ...] = ()


def serialize_connections(
    connections: Iterable[Connection], gone: Sequence[int], room_bytes: int
) -> tuple[bytes, tuple[int, ...]]:
    """Serialise as many connections as fit. Return the data and the slots of those dropped."""
    parts, dropped = [], []
    used = _COUNTS.size + 2 * CONNECTION_SLOTS
    for connection in connections:
        queues = (connection.unread, connection.unacked, connection.unsent)
        host, port = connection.peer
        options = connection.has_sack | connection.has_timestamps << 1
        options |= connection.is_closing << 2 | connection.has_peer_closed << 3
        head = _HEAD.pack(
            connection.slot,
            connection.port,
            host,
            port,
            connection.rcv_nxt,
            connection.write_seq,
            connection.segment_bytes,
            *connection.scales,
            options,
            connection.timestamp,
            connection.window,
            *map(len, queues),
        )
        length = len(head) + sum(map(len, queues))
        if used + length > room_bytes:
            dropped.append(connection.slot)
            continue
        parts += [head, *queues]
        used += length
    slots = (*gone, *dropped)
    counts = _COUNTS.pack(len(parts) // 4, len(slots))
    return b"".join((counts, struct.pack(f"<{len(slots)}H", *slots), *parts)), tuple(dropped)


def deserialize_connections(data: bytes) -> SavedConnections:
    """Parse the output of `serialize_connections`, ignoring trailing bytes.

    Raises ConnectionStateError if it is invalid.
    """
    if not data:
        return SavedConnections()
    try:
        count, gone_count = _COUNTS.unpack_from(data)
        gone = struct.unpack_from(f"<{min(gone_count, CONNECTION_SLOTS)}H", data, _COUNTS.size)
        connections: list[Connection] = []
        at = _COUNTS.size + 2 * len(gone)
        while len(connections) < count:
            (
                slot,
                local_port,
                host,
                port,
                rcv_nxt,
                write_seq,
                segment,
                send_scale,
                receive_scale,
                options,
                timestamp,
                window,
                *lengths,
            ) = _HEAD.unpack_from(data, at)
            at += _HEAD.size
            queues = []
            for length in lengths:
                queues.append(data[at : at + length])
                at += length
            if max(lengths) > QUEUE_BYTES_MAX or at > len(data):
                raise ConnectionStateError(
                    f"Saved connection {len(connections) + 1} has an invalid length."
                )
            connections.append(
                Connection(
                    slot=slot,
                    port=local_port,
                    peer=(host, port),
                    rcv_nxt=rcv_nxt,
                    write_seq=write_seq,
                    segment_bytes=segment,
                    scales=(send_scale, receive_scale),
                    has_sack=bool(options & 1),
                    has_timestamps=bool(options & 2),
                    timestamp=timestamp,
                    window=window,
                    unread=queues[0],
                    unacked=queues[1],
                    unsent=queues[2],
                    is_closing=bool(options & 4),
                    has_peer_closed=bool(options & 8),
                )
            )
    except struct.error:
        raise ConnectionStateError("The VM's saved connection state is truncated.") from None
    slots = {*gone, *(connection.slot for connection in connections)}
    if len(slots) < len(gone) + len(connections) or max(slots, default=0) >= CONNECTION_SLOTS:
        raise ConnectionStateError("The VM's saved connections have a duplicate or invalid slot.")
    if not {connection.port for connection in connections} <= {*PORTS}:
        raise ConnectionStateError("A saved connection uses a port that is not served.")
    return SavedConnections(tuple(connections), gone)
