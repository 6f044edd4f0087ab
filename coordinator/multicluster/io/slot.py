"""A cluster slot: the store, backend and API for one existing or future cluster."""

import asyncio
from collections.abc import Collection
from typing import Protocol

from coordinator.io.api.event_stream import Feed
from coordinator.io.api.handlers.multicluster import House
from coordinator.io.api.handlers.registry import Operations, routes
from coordinator.io.driver import Driver, Occupant
from coordinator.leadership.io.role import Seat
from coordinator.multicluster.routing import Known
from coordinator.requests import Request, Response
from coordinator.status.snapshot import Picture
from coordinator.store.interface import Store
from coordinator.store.rows import CLUSTER, node_key
from coordinator.store.tombstones import gone_cluster_key
from protocol.io.link import Link
from protocol.messages import Hello
from protocol.names import NodeName, Timing


class LoneSeat(Driver):
    """The driver of a store's only coordinator, which leads without an election."""

    async def run(self, api: str = "") -> None:
        await super().run()


class Neighbourhood(House, Protocol):
    """The host as a slot sees it. It mediates requests that may conflict with other slots."""

    def seen_from(self, room: "Room") -> Picture: ...

    async def ask(self, room: "Room", request: Request) -> Response: ...


class Room(Occupant):
    """One cluster's slot. To the API it has the same interface as a driver."""

    def __init__(
        self, store: Store, seat: Seat | LoneSeat, timing: Timing, around: Neighbourhood
    ) -> None:
        self.store, self.seat = store, seat
        self._around = around
        self.feed = Feed(store, self.picture)
        seat.watched_by(self.feed)
        self.operations = Operations(self, self.feed, timing, house=around)
        self.routes = {route.name: route for route in routes(self.operations)}

    async def run(self, api: str) -> None:
        """Run the backend and the event stream until the backend is stopped."""
        async with asyncio.TaskGroup() as group:
            telling = group.create_task(self.feed.run())
            await self.seat.run(api)
            telling.cancel()

    def picture(self) -> Picture:
        return self._around.seen_from(self)

    async def ask(self, request: Request) -> Response:
        return await self._around.ask(self, request)

    async def serve(self, link: Link) -> None:
        await self.seat.serve(link)

    @property
    def free(self) -> set[NodeName]:
        """The unclustered nodes that are connected to this slot."""
        return {NodeName(node["name"]) for node in self.seat.picture().available}

    def has(self, node: NodeName) -> bool:
        """Return whether the node is connected to this slot."""
        return any(row["node"] == node for row in self.seat.picture().installations)

    def has_taken(self, nodes: Collection[NodeName]) -> bool:
        """Return whether `nodes` is not empty and all of them belong to this slot's cluster."""
        members = {node["name"] for node in self.seat.picture().nodes}
        return bool(nodes) and members.issuperset(nodes)

    async def known(self, hello: Hello) -> Known:
        """Look up a connecting node and its cluster in this slot's store."""
        node = await self.store.get(node_key(hello.node))
        if hello.cluster is None:
            return Known(node.value is not None, cluster=False)
        now = (await self.store.get(CLUSTER)).value
        gone = await self.store.get(gone_cluster_key(hello.cluster))
        is_its = now is not None and now["id"] == hello.cluster
        return Known(node.value is not None, is_its or gone.value is not None)
