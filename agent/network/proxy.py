"""The VM's side of proxied client connections, for fabrics where addresses cannot move.

The lab's relay terminates the clients' TCP connections and tunnels their data to the node that runs
the VM. While the guest is paused, the stream offsets are stored in its memory and migrate with it.
That data may have crossed the network, so it is validated on load.
"""

import struct
from collections import deque
from collections.abc import Iterator

from agent.network.tcp_state import CONNECTION_SLOTS, PORTS, ConnectionStateError
from protocol.errors import BadFrame
from protocol.messages.tunnel import ClientOffset, Datagram, TunnelData, TunnelResumed
from protocol.proxy_stream import CLIENTS_MAX, WINDOW_BYTES, ProxyStream, client_port

DATAGRAMS_MAX = 1024
NO_SLOT = CONNECTION_SLOTS
"""The slot of a client that the guest has closed, until the relay acknowledges that."""

_HEAD = struct.Struct("<QHBQQI")
_COUNTS = struct.Struct("<II")


class ProxiedClients:
    """Maps the guest's client slots to tunnel streams. Performs no I/O."""

    def __init__(self, stored: bytes = b"") -> None:
        """Restore from the output of `serialize`. Raises ConnectionStateError if it is invalid."""
        self._streams, self._slots, self._lost = _deserialize(stored)
        self._clients = {slot: client for client, slot in self._slots.items()}
        taken = {*self._clients, *self._lost}
        self._free = [slot for slot in range(CONNECTION_SLOTS - 1, -1, -1) if slot not in taken]
        self._readable: dict[int, None] = {}
        self._due: dict[int, None] = {}
        self._is_resumed = False
        self._datagrams = deque[Datagram](maxlen=DATAGRAMS_MAX)
        self._outgoing_datagrams: list[Datagram] = []

    # ---- guest side

    def readable_slots(self) -> Iterator[int]:
        """Yield the slots whose client has sent data or disconnected."""
        yield from tuple(self._lost)
        for client in tuple(self._readable):
            if client in self._slots:
                yield self._slots[client]

    def port(self, slot: int) -> int:
        return client_port(self._clients[slot])

    def recv(self, slot: int, max_bytes: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """
        if slot not in self._clients:
            return b""
        client = self._clients[slot]
        received = self._streams[client].read(max_bytes)
        if not self._streams[client].is_readable:
            self._readable.pop(client, None)
        self._due[client] = None
        return received

    def send(self, slot: int, data: bytes) -> bool:
        """Queue data.

        Return False if the send window is full, rather than wait for a slow client.
        """
        client = self._clients.get(slot)
        if client is None or len(data) > self._streams[client].room_bytes:
            return False
        self._streams[client].write(data)
        self._due[client] = None
        return True

    def close_slot(self, slot: int) -> None:
        client = self._clients.pop(slot, None)
        if client is None:
            self._lost.remove(slot)
        else:
            self._close_stream(client)
        self._free.append(slot)

    def recv_datagram(self) -> tuple[bytes, tuple[str, int]] | None:
        if not self._datagrams:
            return None
        datagram = self._datagrams.popleft()
        return datagram.data, (datagram.host, datagram.port)

    def send_datagram(self, data: bytes, peer: tuple[str, int]) -> None:
        self._outgoing_datagrams.append(Datagram(*peer, data))

    def _close_stream(self, client: int) -> None:
        """Close a client's stream. It is kept until the relay has acknowledged the close."""
        self._slots.pop(client, None)
        self._readable.pop(client, None)
        self._streams[client].close()
        self._due[client] = None

    # ---- tunnel side

    def on_tunnel_open(self) -> tuple[ClientOffset, ...]:
        """Return all stream offsets for a new tunnel. No stream data is sent until `on_resumed`."""
        self._is_resumed = False
        self._readable.clear()
        for stream in self._streams.values():
            stream.on_disconnect()
        return tuple(
            ClientOffset(client, stream.read_offset) for client, stream in self._streams.items()
        )

    def on_resumed(self, answer: TunnelResumed) -> None:
        """Resume the streams in the relay's reply, and drop all others."""
        read_offset = {entry.client: entry.read_offset for entry in answer.clients}
        for client, stream in tuple(self._streams.items()):
            if client not in read_offset or not stream.resume(read_offset[client]):
                self._drop_stream(client)
        self._due = dict.fromkeys(self._streams)
        self._is_resumed = True

    def _drop_stream(self, client: int) -> None:
        """Drop a stream.

        If its slot is still open, the guest sees the disconnect in its next step.
        """
        del self._streams[client]
        slot = self._slots.pop(client, None)
        if slot is not None:
            del self._clients[slot]
            self._lost.append(slot)

    def on_segment(self, received: TunnelData) -> None:
        """Process a segment. Raises BadFrame if it is invalid, which makes the tunnel unusable."""
        if not self._is_resumed:
            raise BadFrame(
                f"data for client {received.client} arrived before the relay's handshake reply"
            )
        client = received.client
        if client not in self._streams:
            if received.offset or received.ack or len(self._streams) >= 2 * CLIENTS_MAX:
                raise BadFrame(f"unknown client {client} cannot continue a stream")
            if client_port(client) not in PORTS:
                raise BadFrame(f"client {client} connected to a closed port")
            self._streams[client] = ProxyStream()
            if self._free:
                slot = self._free.pop()
                self._slots[client], self._clients[slot] = slot, client
            else:
                self._close_stream(client)
        stream = self._streams[client]
        stream.on_segment(received)
        if stream.is_readable:
            self._readable[client] = None
        self._due[client] = None

    def on_datagram(self, datagram: Datagram) -> None:
        """Queue a datagram. The oldest is dropped if the queue is full."""
        self._datagrams.append(datagram)

    def outgoing(self) -> Iterator[TunnelData | Datagram]:
        """Yield all messages that are due to be sent over the tunnel."""
        yield from self._outgoing_datagrams
        self._outgoing_datagrams.clear()
        if not self._is_resumed:
            return
        for client in tuple(self._due):
            if client in self._streams:
                stream = self._streams[client]
                while received := stream.next_segment(client):
                    yield received
                if stream.is_finished:
                    del self._streams[client]
        self._due.clear()

    # ---- checkpointing

    def serialize(self, room_bytes: int) -> bytes:
        """Serialise as many streams as fit. The rest appear disconnected when the guest resumes."""
        parts, gone = [], list(self._lost)
        used = _COUNTS.size + 2 * CONNECTION_SLOTS
        for client, stream in self._streams.items():
            slot, unacked = self._slots.get(client, NO_SLOT), stream.unacked
            used += _HEAD.size + len(unacked)
            if used > room_bytes:
                used -= _HEAD.size + len(unacked)
                gone += [slot] if slot != NO_SLOT else []
                continue
            flags = stream.is_write_closed | stream.has_read_eof << 1 | stream.is_discarding << 2
            head = _HEAD.pack(
                client, slot, flags, stream.read_offset, stream.acked_offset, len(unacked)
            )
            parts.append(head + unacked)
        counts = _COUNTS.pack(len(parts), len(gone))
        return b"".join((counts, struct.pack(f"<{len(gone)}H", *gone), *parts))


def _deserialize(data: bytes) -> tuple[dict[int, ProxyStream], dict[int, int], list[int]]:
    """Return the streams and slots by client id, and the slots of disconnected clients."""
    streams: dict[int, ProxyStream] = {}
    slots: dict[int, int] = {}
    if not data:
        return streams, slots, []
    try:
        count, gone_count = _COUNTS.unpack_from(data)
        gone = list(
            struct.unpack_from(f"<{min(gone_count, CONNECTION_SLOTS)}H", data, _COUNTS.size)
        )
        at = _COUNTS.size + 2 * len(gone)
        for _ in range(count):
            client, slot, flags, read_offset, first, length = _HEAD.unpack_from(data, at)
            at += _HEAD.size
            if length > WINDOW_BYTES + 1 or at + length > len(data) or client in streams:
                raise ConnectionStateError(f"The saved stream of client {client} is invalid.")
            if client_port(client) not in PORTS:
                raise ConnectionStateError(f"Saved client {client} uses a port that is not served.")
            streams[client] = ProxyStream(
                read_offset,
                first,
                data[at : at + length],
                is_write_closed=bool(flags & 1),
                has_read_eof=bool(flags & 2),
                is_discarding=bool(flags & 4),
            )
            at += length
            if slot != NO_SLOT:
                slots[client] = slot
    except struct.error:
        raise ConnectionStateError("The VM's saved connection state is truncated.") from None
    taken = [*gone, *slots.values()]
    if len({*taken}) < len(taken) or max(taken, default=0) >= CONNECTION_SLOTS:
        raise ConnectionStateError("The VM's saved connections have a duplicate or invalid slot.")
    return streams, slots, gone
