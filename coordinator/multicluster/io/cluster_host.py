"""Hosts several clusters in one coordinator, each in its own slot.

A slot has its own store, terms and core. It knows only which resources the others hold
(`coordinator.store.neighbours`). All slots share one listening address, and each connection
goes to the slot whose store knows the node or its cluster. Unclustered nodes stay in the first slot
until another claims them.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence

from coordinator.eventlog.io.event_stream import EventStream
from coordinator.io.api.route import Call, Reply, Route, to_reply
from coordinator.leadership.io.role import RoleSwitch
from coordinator.membership.installations import SetInstallation
from coordinator.multicluster.claims import claims_shared_resources, requested_nodes
from coordinator.multicluster.io.slot import ClusterSlot, SlotHost, StandaloneDriver
from coordinator.multicluster.routing import (
    nodes_to_reconnect,
    route_connection,
    slot_for_new_cluster,
)
from coordinator.requests import Declined, Request, Response
from coordinator.status.snapshot import StatusSnapshot
from coordinator.store.cache import StoreCache
from coordinator.store.interface import Store
from coordinator.store.neighbours import Neighbours, collect_neighbours
from coordinator.store.rows import CLUSTER, VIEW
from coordinator.store.validation_row import ValidationRow
from protocol.error_codes import ErrorCode
from protocol.errors import PeerUnreachable, ProtocolError, StoreError, StoreIndefinite
from protocol.io import timeouts
from protocol.io.link import Link
from protocol.messages import Hello
from protocol.names import NodeName, Timing
from protocol.naming import same_name

READY_TIMEOUT_S = 10.0
"""Time allowed for an unclustered node to reconnect, or for a new slot to start leading."""

POLL_INTERVAL_S = 0.02
RESOURCE_PREFIXES = (CLUSTER, VIEW, "node/", "vm/", "disk/")
"""Key prefixes of the rows that show which resources a cluster holds."""

ROWS_MAX = 10_000

SlotFactory = Callable[[int], Awaitable[tuple[Store, RoleSwitch | StandaloneDriver]]]
"""Opens the store and the backend of the slot with the given number, counted from 1."""


class ClusterHost(SlotHost):
    """All slots of one coordinator. Coordinators that share a store have only one."""

    def __init__(self, open_slot: SlotFactory, timing: Timing, *, grows: bool = True) -> None:
        self._open_slot, self._timing, self._grows = open_slot, timing, grows
        self._slots: list[ClusterSlot] = []
        self._links: dict[NodeName, tuple[Link, int]] = {}
        self._wanted: dict[NodeName, int] = {}
        self._claim_lock, self._form_lock = asyncio.Lock(), asyncio.Lock()
        self._group = asyncio.TaskGroup()
        self._started, self._stopped = asyncio.Event(), asyncio.Event()

    # ---- Lifecycle

    @property
    def first(self) -> ClusterSlot:
        return self._slots[0]

    async def open(self, number: int) -> ClusterSlot:
        """Open the slot with this number, counted from 1. `run` starts it."""
        store, backend = await self._open_slot(number)
        slot = ClusterSlot(store, backend, self._timing, self)
        self._slots.append(slot)
        return slot

    async def run(self, api: str) -> None:
        """Run all slots until `stop`. An exception in one core ends them all."""
        async with self._group:
            for slot in self._slots:
                self._group.create_task(slot.run(api))
            self._started.set()
            await self._stopped.wait()

    def stop(self) -> None:
        self._stopped.set()
        for slot in self._slots:
            slot.backend.stop()

    async def close(self) -> None:
        for slot in self._slots:
            await slot.store.close()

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
        slots = self._slots if len(self._slots) > 1 else []
        known = [await slot.match_hello(hello) for slot in slots]
        index = route_connection(hello, known, self._wanted.get(hello.node, 0))
        self._links[hello.node] = entry = link, index
        try:
            await self._slots[index].serve(link)
        finally:
            if self._links.get(hello.node) is entry:
                del self._links[hello.node]

    # ---- API requests

    def of(self, cluster: str) -> tuple[Mapping[str, Route], EventStream] | None:
        """Return the routes and event stream of the named cluster, matched case-insensitively."""
        for slot in self._slots:
            name = slot.backend.snapshot().cluster_name
            if name is not None and same_name(name, cluster):
                return slot.routes, slot.feed
        return None

    def snapshots(self) -> Sequence[StatusSnapshot]:
        return [slot.backend.snapshot() for slot in self._slots]

    def status_for(self, slot: ClusterSlot) -> StatusSnapshot:
        """Return the slot's status, with the free nodes and installations of all slots."""
        own = slot.backend.snapshot()
        if len(self._slots) == 1:
            return own
        free = {node["name"]: node for snapshot in self.snapshots() for node in snapshot.available}
        installations = {
            row["node"]: row for snapshot in self.snapshots() for row in snapshot.installations
        }
        return own.with_parts(
            available=tuple(free[name] for name in sorted(free)),
            installations=tuple(installations[name] for name in sorted(installations)),
        )

    async def ask(self, slot: ClusterSlot, request: Request) -> Response:
        """Forward a request, serializing those that may claim shared resources.

        If the caller disconnects, the request continues and the next one still waits for it.
        """
        if isinstance(request, SetInstallation):
            slot = next((other for other in self._slots if other.is_connected(request.node)), slot)
        if len(self._slots) == 1 or self._stopped.is_set() or not claims_shared_resources(request):
            return await slot.backend.ask(request)
        return await asyncio.shield(self._group.create_task(self._run_claim(slot, request)))

    async def _run_claim(self, slot: ClusterSlot, request: Request) -> Response:
        """Run a claiming request under the lock.

        The lock is released as soon as the claim is stored. The response may come much later, after
        a view is committed.
        """
        nodes = requested_nodes(request)
        async with self._claim_lock, self._attract_nodes(nodes, slot):
            try:
                other_clusters = await self._neighbours(slot)
            except (StoreError, StoreIndefinite) as exc:
                return Declined(ErrorCode.STORE_FAILED, str(exc))
            assert isinstance(slot.backend, StandaloneDriver), (
                "coordinators that share a store have only one slot"
            )
            await slot.backend.update_neighbours(other_clusters)
            answer = self._group.create_task(slot.backend.ask(request))
            await self._until(lambda: answer.done() or slot.has_members(nodes))
        return await answer

    async def _neighbours(self, slot: ClusterSlot) -> Neighbours:
        """Read the other slots' resources from their stores, as a new core may not have yet."""
        caches, validations = [], []
        for other in (candidate for candidate in self._slots if candidate is not slot):
            cache = StoreCache()
            for prefix in RESOURCE_PREFIXES:
                for row in await other.store.range(prefix, limit=ROWS_MAX):
                    cache.apply_row(row)
            caches.append(cache)
            rows = other.backend.snapshot().validations
            validations += [ValidationRow(data["validation"], data).summary for data in rows]
        return collect_neighbours(
            caches, [validation for validation in validations if validation is not None]
        )

    @contextlib.asynccontextmanager
    async def _attract_nodes(
        self, nodes: Collection[NodeName], slot: ClusterSlot
    ) -> AsyncIterator[None]:
        """Make unclustered nodes reconnect to this slot. Its core reports any other problem."""
        links, index = dict(self._links), self._slots.index(slot)
        free = {node: at for node, (_, at) in links.items() if node in self._slots[at].free_nodes}
        reconnecting = nodes_to_reconnect(nodes, free, index)
        self._wanted = dict.fromkeys(nodes, index)
        try:
            for node in reconnecting:
                await links[node][0].close()
            await self._until(lambda: reconnecting <= slot.free_nodes)
            yield
        finally:
            self._wanted = {}

    # ---- Forming another cluster

    async def form(self, call: Call) -> Reply:
        """Form a cluster in the first vacant slot, or in a new one."""
        async with self._form_lock:
            index = slot_for_new_cluster([_is_vacant(slot) for slot in self._slots], self._grows)
            if isinstance(index, Declined):
                return to_reply(index, index.status)
            slot = self._slots[index] if index < len(self._slots) else await self._add_slot()
            return await slot.operations.cluster.form_cluster(call)

    async def _add_slot(self) -> ClusterSlot:
        await self._started.wait()
        slot = await self.open(len(self._slots) + 1)
        self._group.create_task(slot.run(""))
        await self._until(lambda: slot.backend.snapshot().leads)
        return slot

    async def _until(self, condition: Callable[[], bool]) -> None:
        """Poll until the condition is true, the host stops, or `READY_TIMEOUT_S` passes."""
        with contextlib.suppress(TimeoutError):
            async with timeouts.timeout(READY_TIMEOUT_S):
                # There is no event to wait on for these conditions.
                while not (condition() or self._stopped.is_set()):  # noqa: ASYNC110
                    await asyncio.sleep(POLL_INTERVAL_S)


def _is_vacant(slot: ClusterSlot) -> bool:
    """Return whether the slot has no cluster. One that is still loading declines requests."""
    return slot.backend.snapshot().cluster_name is None
