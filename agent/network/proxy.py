"""The clients of a VM on a fabric where nothing can move between nodes: the lab's relay keeps their
connections, and carries what they say over the cable to wherever the VM's adapter is plugged in.

How far each has come lies in the VM's pages while the guest stands still, and travels with them.
What comes back out of pages came over the network, so nothing in it is believed unseen.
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
"""The place of a client that the guest has left, until the relay knows."""

_HEAD = struct.Struct("<QHBQQI")
_COUNTS = struct.Struct("<II")


class ProxiedClients:
    """Whom the guest answers, and what is to be said over the cable. A place is one client's."""

    def __init__(self, stored: bytes = b"") -> None:
        """`stored`: what `packed` made; ConnectionsLost if it is not that."""
        self._ends, self._places, self._lost = _unpacked(stored)
        self._clients = {place: client for client, place in self._places.items()}
        taken = {*self._clients, *self._lost}
        self._free = [place for place in range(PLACES - 1, -1, -1) if place not in taken]
        self._news: dict[int, None] = {}
        self._due: dict[int, None] = {}
        self._is_resumed = False
        self._datagrams = deque[Datagram](maxlen=DATAGRAMS_MAX)
        self._sent_back: list[Datagram] = []

    # ---- for the guest

    def asking(self) -> Iterator[int]:
        """Whose client has said something, or has gone."""
        yield from tuple(self._lost)
        for client in tuple(self._news):
            if client in self._places:
                yield self._places[client]

    def port(self, place: int) -> int:
        return port_of(self._clients[place])

    def hear(self, place: int, most: int) -> bytes | None:
        """What came, None if nothing did, nothing once the client has gone."""
        if place not in self._clients:
            return b""
        client = self._clients[place]
        said = self._ends[client].hear(most)
        if not self._ends[client].has_news:
            self._news.pop(client, None)
        self._due[client] = None
        return said

    def say(self, place: int, data: bytes) -> bool:
        """Whether there is room for it; a client that does not listen is not worth waiting for."""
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
        """The guest has nothing to do with it any more; the relay has yet to hear that."""
        self._places.pop(client, None)
        self._news.pop(client, None)
        self._ends[client].leave()
        self._due[client] = None

    # ---- for the cable

    def plugged_in(self) -> tuple[ClientAt, ...]:
        """How far everybody has come, for a new cable. Nothing is said over it until `rehomed`."""
        self._is_resumed = False
        self._news.clear()
        for end in self._ends.values():
            end.cut()
        return tuple(ClientAt(client, end.heard) for client, end in self._ends.items())

    def rehomed(self, answer: Rehomed) -> None:
        """Who is not in the relay's answer has gone."""
        heard = {one.client: one.heard for one in answer.clients}
        for client, end in tuple(self._ends.items()):
            if client not in heard or not end.resume(heard[client]):
                self._lose(client)
        self._due = dict.fromkeys(self._ends)
        self._is_resumed = True

    def _lose(self, client: int) -> None:
        """The guest hears of it with its next step, if it has not left by itself."""
        del self._ends[client]
        place = self._places.pop(client, None)
        if place is not None:
            del self._clients[place]
            self._lost.append(place)

    def arrived(self, said: Carried) -> None:
        """BadFrame if that cannot be, and then this cable is beyond use."""
        if not self._is_resumed:
            raise BadFrame(f"client {said.client} says something before the relay has answered")
        client = said.client
        if client not in self._ends:
            if said.at or said.heard or len(self._ends) >= 2 * CLIENTS_MAX:
                raise BadFrame(f"client {client} goes on, and nobody here knows it")
            if port_of(client) not in PORTS:
                raise BadFrame(f"client {client} came to a port where nobody is")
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
        """The oldest are lost if the guest takes none."""
        self._datagrams.append(datagram)

    def next(self) -> Iterator[Carried | Datagram]:
        """All that there is to say over the cable now."""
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

    # ---- for the VM's pages

    def packed(self, room_bytes: int) -> bytes:
        """Everybody for whom there is room; the others have gone when the guest runs again."""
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
    """Ends and places by client, and the places whose client has gone."""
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
                raise ConnectionsLost(f"What client {client} of the VM has yet to hear has no end.")
            if port_of(client) not in PORTS:
                raise ConnectionsLost(f"Client {client} of the VM is at a port where nobody is.")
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
        raise ConnectionsLost("The VM's pages end in the middle of a connection.") from None
    taken = [*gone, *places.values()]
    if len({*taken}) < len(taken) or max(taken, default=0) >= PLACES:
        raise ConnectionsLost("Two clients of the VM have one place, or one has none.")
    return ends, places, gone
