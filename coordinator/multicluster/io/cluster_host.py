"""Hosts several clusters in one coordinator, each in its own slot.

A slot has its own store, terms and core. It knows only which resources the others hold
(`coordinator.multicluster.neighbours`). All slots share one listening address, and each connection
goes to the slot whose store knows the node or its cluster. Unclustered nodes stay in the first slot
until another claims them.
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
"""Time allowed for an unclustered node to reconnect, or for a new slot to start leading."""

LOOK_EVERY_S = 0.02
SHARED = (CLUSTER, VIEW, "node/", "vm/", "disk/")
"""Key prefixes of the rows that show which resources a cluster holds."""

ROWS_MAX = 10_000

Furnish = Callable[[int], Awaitable[tuple[Store, Seat | LoneSeat]]]
"""Opens the store and the backend of the slot with the given number, counted from 1."""


class Rooms(Neighbourhood):
    """All slots of one coordinator. Coordinators that share a store have only one."""

    def __init__(self, furnish: Furnish, timing: Timing, *, grows: bool = True) -> None:
        self._furnish, self._timing, self._grows = furnish, timing, grows
        self._rooms: list[Room] = []
        self._links: dict[NodeName, tuple[Link, int]] = {}
        self._wanted: dict[NodeName, int] = {}
        self._reaching, self._forming = asyncio.Lock(), asyncio.Lock()
        self._group = asyncio.TaskGroup()
        self._begun, self._stopped = asyncio.Event(), asyncio.Event()

    # ---- Lifecycle

    @property
    def first(self) -> Room:
        return self._rooms[0]

    async def open(self, number: int) -> Room:
        """Open the slot with this number, counted from 1. `run` starts it."""
        store, seat = await self._furnish(number)
        room = Room(store, seat, self._timing, self)
        self._rooms.append(room)
        return room

    async def run(self, api: str) -> None:
        """Run all slots until `stop`. An exception in one core ends them all."""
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

    # ---- Connection routing

    async def serve(self, link: Link) -> None:
        """Peek at the Hello and hand the connection to the responsible slot."""
        if not self._grows:
            return await self.first.serve(link)
        hello = None
        with contextlib.suppress(PeerUnreachable, ProtocolError):  # the first slot reports it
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

    # ---- API requests

    def of(self, cluster: str) -> tuple[Mapping[str, Route], Feed] | None:
        """Return the routes and event stream of the named cluster, matched case-insensitively."""
        for room in self._rooms:
            name = room.seat.picture().status["cluster"]
            if name is not None and name.lower() == cluster.lower():
                return room.routes, room.feed
        return None

    def pictures(self) -> Sequence[Picture]:
        return [room.seat.picture() for room in self._rooms]

    def seen_from(self, room: Room) -> Picture:
        """Return the slot's status, with the free nodes and installations of all slots."""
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
        """Forward a request, serializing those that may claim shared resources.

        If the caller disconnects, the request continues and the next one still waits for it.
        """
        if isinstance(request, SetInstallation):
            room = next((one for one in self._rooms if one.has(request.node)), room)
        if len(self._rooms) == 1 or self._stopped.is_set() or not reaches_out(request):
            return await room.seat.ask(request)
        return await asyncio.shield(self._group.create_task(self._reach(room, request)))

    async def _reach(self, room: Room, request: Request) -> Response:
        """Run a claiming request under the lock.

        The lock is released as soon as the claim is stored. The response may come much later, after
        a view is committed.
        """
        nodes = nodes_wanted(request)
        async with self._reaching, self._fetched(nodes, room):
            try:
                around = await self._neighbours(room)
            except (StoreError, StoreIndefinite) as exc:
                return Declined(503, "store-failed", str(exc))
            assert isinstance(room.seat, LoneSeat), (
                "coordinators that share a store have only one slot"
            )
            await room.seat.meet(around)
            answer = self._group.create_task(room.seat.ask(request))
            await self._until(lambda: answer.done() or room.has_taken(nodes))
        return await answer

    async def _neighbours(self, room: Room) -> Neighbours:
        """Read the other slots' resources from their stores, as a new core may not have yet."""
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
        """Make unclustered nodes reconnect to this slot. Its core reports any other problem."""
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

    # ---- Forming another cluster

    async def form(self, call: Call) -> Reply:
        """Form a cluster in the first vacant slot, or in a new one."""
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
        """Poll until the condition is true, the host stops, or `READY_TIMEOUT_S` passes."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(READY_WITHIN_S):
                # There is no event to wait on for these conditions.
                while not (true() or self._stopped.is_set()):  # noqa: ASYNC110
                    await asyncio.sleep(LOOK_EVERY_S)


def _is_vacant(room: Room) -> bool:
    """Return whether the slot has no cluster. One that is still loading declines requests."""
    return room.seat.picture().status["cluster"] is None
