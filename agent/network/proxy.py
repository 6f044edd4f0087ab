"""The VM's side of proxied client connections, for fabrics where addresses cannot move.

The lab's relay terminates the clients' TCP connections and tunnels their data to the node that runs
the VM. While the guest is paused, the stream offsets are stored in its memory and migrate with it.
That data may have crossed the network, so it is validated on load.
"""

import struct
from collections import deque
from collections.abc import Iterator

from agent.network.tcp_state import PLACES, PORTS, ConnectionsLost
from protocol.errors import BadFrame
from protocol.messages.cables import Carried, ClientAt, Datagram, Rehomed
from protocol.proxy_stream import CLIENTS_MAX, WINDOW_BYTES, End, port_of

DATAGRAMS_MAX = 1024
NOWHERE = PLACES
"""The slot of a client that the guest has closed, until the relay acknowledges that."""

_HEAD = struct.Struct("<QHBQQI")
_COUNTS = struct.Struct("<II")


class ProxiedClients:
    """Maps the guest's client slots to tunnel streams. Performs no I/O."""

    def __init__(self, stored: bytes = b"") -> None:
        """Restore from the output of `serialize`. Raises ConnectionStateError if it is invalid."""
        self._ends, self._places, self._lost = _unpacked(stored)
        self._clients = {place: client for client, place in self._places.items()}
        taken = {*self._clients, *self._lost}
        self._free = [place for place in range(PLACES - 1, -1, -1) if place not in taken]
        self._news: dict[int, None] = {}
        self._due: dict[int, None] = {}
        self._is_resumed = False
        self._datagrams = deque[Datagram](maxlen=DATAGRAMS_MAX)
        self._sent_back: list[Datagram] = []

    # ---- guest side

    def asking(self) -> Iterator[int]:
        """Yield the slots whose client has sent data or disconnected."""
        yield from tuple(self._lost)
        for client in tuple(self._news):
            if client in self._places:
                yield self._places[client]

    def port(self, place: int) -> int:
        return port_of(self._clients[place])

    def hear(self, place: int, most: int) -> bytes | None:
        """Read from a client.

        Return None if no data is available, and b"" if it has disconnected.
        """
        if place not in self._clients:
            return b""
        client = self._clients[place]
        said = self._ends[client].hear(most)
        if not self._ends[client].has_news:
            self._news.pop(client, None)
        self._due[client] = None
        return said

    def say(self, place: int, data: bytes) -> bool:
        """Queue data.

        Return False if the send window is full, rather than wait for a slow client.
        """
        client = self._clients.get(place)
        if client is None or len(data) > self._ends[client].room_bytes:
            return False
        self._ends[client].say(data)
        self._due[client] = None
        return True

    def leave(self, place: int) -> None:
        client = self._clients.pop(place, None)
        if client is None:
            self._lost.remove(place)
        else:
            self._let_go(client)
        self._free.append(place)

    def datagram(self) -> tuple[bytes, tuple[str, int]] | None:
        if not self._datagrams:
            return None
        came = self._datagrams.popleft()
        return came.data, (came.host, came.port)

    def send_back(self, data: bytes, peer: tuple[str, int]) -> None:
        self._sent_back.append(Datagram(*peer, data))

    def _let_go(self, client: int) -> None:
        """Close a client's stream. It is kept until the relay has acknowledged the close."""
        self._places.pop(client, None)
        self._news.pop(client, None)
        self._ends[client].leave()
        self._due[client] = None

    # ---- tunnel side

    def plugged_in(self) -> tuple[ClientAt, ...]:
        """Return all stream offsets for a new tunnel. No stream data is sent until `on_resumed`."""
        self._is_resumed = False
        self._news.clear()
        for end in self._ends.values():
            end.cut()
        return tuple(ClientAt(client, end.heard) for client, end in self._ends.items())

    def rehomed(self, answer: Rehomed) -> None:
        """Resume the streams in the relay's reply, and drop all others."""
        heard = {one.client: one.heard for one in answer.clients}
        for client, end in tuple(self._ends.items()):
            if client not in heard or not end.resume(heard[client]):
                self._lose(client)
        self._due = dict.fromkeys(self._ends)
        self._is_resumed = True

    def _lose(self, client: int) -> None:
        """Drop a stream.

        If its slot is still open, the guest sees the disconnect in its next step.
        """
        del self._ends[client]
        place = self._places.pop(client, None)
        if place is not None:
            del self._clients[place]
            self._lost.append(place)

    def arrived(self, said: Carried) -> None:
        """Process a segment. Raises BadFrame if it is invalid, which makes the tunnel unusable."""
        if not self._is_resumed:
            raise BadFrame(
                f"data for client {said.client} arrived before the relay's handshake reply"
            )
        client = said.client
        if client not in self._ends:
            if said.at or said.heard or len(self._ends) >= 2 * CLIENTS_MAX:
                raise BadFrame(f"unknown client {client} cannot continue a stream")
            if port_of(client) not in PORTS:
                raise BadFrame(f"client {client} connected to a closed port")
            self._ends[client] = End()
            if self._free:
                place = self._free.pop()
                self._places[client], self._clients[place] = place, client
            else:
                self._let_go(client)
        end = self._ends[client]
        end.arrived(said)
        if end.has_news:
            self._news[client] = None
        self._due[client] = None

    def thrown(self, datagram: Datagram) -> None:
        """Queue a datagram. The oldest is dropped if the queue is full."""
        self._datagrams.append(datagram)

    def next(self) -> Iterator[Carried | Datagram]:
        """Yield all messages that are due to be sent over the tunnel."""
        yield from self._sent_back
        self._sent_back.clear()
        if not self._is_resumed:
            return
        for client in tuple(self._due):
            if client in self._ends:
                end = self._ends[client]
                while said := end.next(client):
                    yield said
                if end.is_over:
                    del self._ends[client]
        self._due.clear()

    # ---- checkpointing

    def packed(self, room_bytes: int) -> bytes:
        """Serialise as many streams as fit. The rest appear disconnected when the guest resumes."""
        parts, gone = [], list(self._lost)
        used = _COUNTS.size + 2 * PLACES
        for client, end in self._ends.items():
            place, unheard = self._places.get(client, NOWHERE), end.unheard
            used += _HEAD.size + len(unheard)
            if used > room_bytes:
                used -= _HEAD.size + len(unheard)
                gone += [place] if place != NOWHERE else []
                continue
            flags = end.has_ended | end.has_heard_all << 1 | end.is_deaf << 2
            head = _HEAD.pack(client, place, flags, end.heard, end.first, len(unheard))
            parts.append(head + unheard)
        counts = _COUNTS.pack(len(parts), len(gone))
        return b"".join((counts, struct.pack(f"<{len(gone)}H", *gone), *parts))


def _unpacked(data: bytes) -> tuple[dict[int, End], dict[int, int], list[int]]:
    """Return the streams and slots by client id, and the slots of disconnected clients."""
    ends: dict[int, End] = {}
    places: dict[int, int] = {}
    if not data:
        return ends, places, []
    try:
        count, gone_count = _COUNTS.unpack_from(data)
        gone = list(struct.unpack_from(f"<{min(gone_count, PLACES)}H", data, _COUNTS.size))
        at = _COUNTS.size + 2 * len(gone)
        for _ in range(count):
            client, place, flags, heard, first, length = _HEAD.unpack_from(data, at)
            at += _HEAD.size
            if length > WINDOW_BYTES + 1 or at + length > len(data) or client in ends:
                raise ConnectionsLost(f"The saved stream of client {client} is invalid.")
            if port_of(client) not in PORTS:
                raise ConnectionsLost(f"Saved client {client} uses a port that is not served.")
            ends[client] = End(
                heard,
                first,
                data[at : at + length],
                has_ended=bool(flags & 1),
                has_heard_all=bool(flags & 2),
                is_deaf=bool(flags & 4),
            )
            at += length
            if place != NOWHERE:
                places[client] = place
    except struct.error:
        raise ConnectionsLost("The VM's saved connection state is truncated.") from None
    taken = [*gone, *places.values()]
    if len({*taken}) < len(taken) or max(taken, default=0) >= PLACES:
        raise ConnectionsLost("The VM's saved connections have a duplicate or invalid slot.")
    return ends, places, gone
