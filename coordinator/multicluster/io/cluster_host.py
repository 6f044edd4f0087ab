"""Several clusters with one coordinator: each is led in a room of its own.

A room has its own store, and so its own terms, and a core that knows nothing of the others but what
it must leave to them (`coordinator.multicluster.neighbours`). All listen at one address. A link
belongs to one room at a time: to that whose store knows the node or its cluster. Nodes of no
cluster are in the first room until another one fetches them.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace

from coordinator.io.api.event_stream import Feed
from coordinator.io.api.route import Call, Reply, Route, reply_to
from coordinator.leadership.io.role import Seat
from coordinator.multicluster.io.slot import LoneSeat, Neighbourhood, Room
from coordinator.multicluster.neighbours import Neighbours, neighbours, nodes_wanted, reaches_out
from coordinator.multicluster.routing import called, place_for_new, room_of
from coordinator.requests import Declined, Request, Response, SetInstallation
from coordinator.status.snapshot import Picture
from coordinator.store.cache import StoreCache
from coordinator.store.interface import Store
from coordinator.store.rows import CLUSTER, VIEW
from coordinator.store.validation_row import ValidationRow
from protocol.errors import PeerUnreachable, ProtocolError, StoreError, StoreIndefinite
from protocol.io.link import Link
from protocol.messages import Hello
from protocol.names import NodeName, Timing

READY_WITHIN_S = 10.0
"""So soon a free node is back whose link was closed, and a new room is led."""

LOOK_EVERY_S = 0.02
SHARED = (CLUSTER, VIEW, "node/", "vm/", "disk/")
"""The rows that tell what a cluster has."""

ROWS_MAX = 10_000

Furnish = Callable[[int], Awaitable[tuple[Store, Seat | LoneSeat]]]
"""Opens the store of a room by its number, the first is 1, and says who leads there."""


class Rooms(Neighbourhood):
    """All rooms of one coordinator. Where several coordinators share a store there is one."""

    def __init__(self, furnish: Furnish, timing: Timing, *, grows: bool = True) -> None:
        self._furnish, self._timing, self._grows = furnish, timing, grows
        self._rooms: list[Room] = []
        self._links: dict[NodeName, tuple[Link, int]] = {}
        self._wanted: dict[NodeName, int] = {}
        self._reaching, self._forming = asyncio.Lock(), asyncio.Lock()
        self._group = asyncio.TaskGroup()
        self._begun, self._stopped = asyncio.Event(), asyncio.Event()

    # ---- their lives

    @property
    def first(self) -> Room:
        return self._rooms[0]

    async def open(self, number: int) -> Room:
        """The room with this number, with what its store has; `run` leads there."""
        store, seat = await self._furnish(number)
        room = Room(store, seat, self._timing, self)
        self._rooms.append(room)
        return room

    async def run(self, api: str) -> None:
        """Lead in all rooms until `stop`. A core that contradicts itself ends them all."""
        async with self._group:
            for room in self._rooms:
                self._group.create_task(room.run(api))
            self._begun.set()
            await self._stopped.wait()

    def stop(self) -> None:
        self._stopped.set()
        for room in self._rooms:
            room.seat.stop()

    async def close(self) -> None:
        for room in self._rooms:
            await room.store.close()

    # ---- whose a link is

    async def serve(self, link: Link) -> None:
        """Hear who is there, and leave the link to the room that has to do with it."""
        if not self._grows:
            return await self.first.serve(link)
        hello = None
        with contextlib.suppress(PeerUnreachable, ProtocolError):  # the first room tells of it
            hello = await link.peek()
        if not isinstance(hello, Hello):
            return await self.first.serve(link)
        rooms = self._rooms if len(self._rooms) > 1 else []
        known = [await room.known(hello) for room in rooms]
        place = room_of(hello, known, self._wanted.get(hello.node, 0))
        self._links[hello.node] = here = link, place
        try:
            await self._rooms[place].serve(link)
        finally:
            if self._links.get(hello.node) is here:
                del self._links[hello.node]

    # ---- what people ask

    def of(self, cluster: str) -> tuple[Mapping[str, Route], Feed] | None:
        """The API of the cluster with that name, whatever its capitals."""
        for room in self._rooms:
            name = room.seat.picture().status["cluster"]
            if name is not None and name.lower() == cluster.lower():
                return room.routes, room.feed
        return None

    def pictures(self) -> Sequence[Picture]:
        return [room.seat.picture() for room in self._rooms]

    def seen_from(self, room: Room) -> Picture:
        """As its core has it, with the free nodes of all rooms, and how every node is set up."""
        own = room.seat.picture()
        if len(self._rooms) == 1:
            return own
        free = {node["name"]: node for one in self.pictures() for node in one.available}
        set_up = {row["node"]: row for one in self.pictures() for row in one.installations}
        return replace(
            own,
            available=tuple(free[name] for name in sorted(free)),
            installations=tuple(set_up[name] for name in sorted(set_up)),
        )

    async def ask(self, room: Room, request: Request) -> Response:
        """What could be another cluster's is asked for by one after the other. Whoever asks may
        hang up; what the core does of it goes on, and the next one waits for that.
        """
        if isinstance(request, SetInstallation):
            room = next((one for one in self._rooms if one.has(request.node)), room)
        if len(self._rooms) == 1 or self._stopped.is_set() or not reaches_out(request):
            return await room.seat.ask(request)
        return await asyncio.shield(self._group.create_task(self._reach(room, request)))

    async def _reach(self, room: Room, request: Request) -> Response:
        """The next one may reach as soon as the store tells what this one has taken. That may be
        long before its answer, which waits for a view to hold.
        """
        nodes = nodes_wanted(request)
        async with self._reaching, self._fetched(nodes, room):
            try:
                around = await self._neighbours(room)
            except (StoreError, StoreIndefinite) as exc:
                return Declined(503, "store-failed", str(exc))
            assert isinstance(room.seat, LoneSeat), "several coordinators have one room"
            await room.seat.meet(around)
            answer = self._group.create_task(room.seat.ask(request))
            await self._until(lambda: answer.done() or room.has_taken(nodes))
        return await answer

    async def _neighbours(self, room: Room) -> Neighbours:
        """From the stores: a core that has just begun may not have read its own yet."""
        books, judged = [], []
        for other in (one for one in self._rooms if one is not room):
            cache = StoreCache()
            for prefix in SHARED:
                for row in await other.store.range(prefix, limit=ROWS_MAX):
                    cache.apply_row(row)
            books.append(cache)
            rows = other.seat.picture().validations
            judged += [ValidationRow(data["validation"], data).judged for data in rows]
        return neighbours(books, [one for one in judged if one is not None])

    @contextlib.asynccontextmanager
    async def _fetched(self, nodes: Collection[NodeName], room: Room) -> AsyncIterator[None]:
        """Free nodes say Hello in this room; what else is wrong with any its core says."""
        links, place = dict(self._links), self._rooms.index(room)
        free = {node: at for node, (_, at) in links.items() if node in self._rooms[at].free}
        coming = called(nodes, free, place)
        self._wanted = dict.fromkeys(nodes, place)
        try:
            for node in coming:
                await links[node][0].close()
            await self._until(lambda: coming <= room.free)
            yield
        finally:
            self._wanted = {}

    # ---- one more cluster

    async def form(self, call: Call) -> Reply:
        """In the first room that has none, or in a new one."""
        async with self._forming:
            place = place_for_new([_is_vacant(room) for room in self._rooms], self._grows)
            if isinstance(place, Declined):
                return reply_to(place, place.status)
            room = self._rooms[place] if place < len(self._rooms) else await self._another()
            return await room.operations.cluster.form(call)

    async def _another(self) -> Room:
        await self._begun.wait()
        room = await self.open(len(self._rooms) + 1)
        self._group.create_task(room.run(""))
        await self._until(lambda: room.seat.picture().leads)
        return room

    async def _until(self, true: Callable[[], bool]) -> None:
        """Wait for it, for a while."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(READY_WITHIN_S):
                # What it looks at rings no bell.
                while not (true() or self._stopped.is_set()):  # noqa: ASYNC110
                    await asyncio.sleep(LOOK_EVERY_S)


def _is_vacant(room: Room) -> bool:
    """It leads no cluster; who has not read that yet says so when it is asked."""
    return room.seat.picture().status["cluster"] is None
