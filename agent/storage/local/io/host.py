"""Serves one location of drive C: to this node, and to the nodes that move a VM into it."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, cast

from agent.storage.csv import client_events
from agent.storage.csv.client_events import ClientEvent, Placement
from agent.storage.csv.io.framing import Buffers
from agent.storage.csv.io.owner_link import NO_DATA
from agent.storage.csv.io.ownership import Peer
from agent.storage.csv.io.service import Reply, VolumeService
from agent.storage.csv.owner import NOT_OWNER
from agent.storage.io.disk_loop import run_to_completion
from agent.storage.local.io.mount import LocalMount
from protocol import messages
from protocol.messages import VolumeAnswer, VolumeRequest
from protocol.names import Incarnation

if TYPE_CHECKING:
    from agent.storage.csv.io.mount import Mount

STRANGER = "The client is not a member of this node's view."


class LocationHost:
    """What `VolumeServer` needs of a volume's owner. There is no lease and nothing to fence."""

    def __init__(
        self, me: Incarnation, mount: LocalMount, is_member: Callable[[Incarnation], bool]
    ) -> None:
        self.me = me
        self.service = VolumeService(None, cast("Mount", mount), lambda: True)
        self._is_member = is_member
        self._peers: dict[Incarnation, Peer] = {}

    def check_attach(self, hello: messages.Attach) -> str:
        return "" if self._is_member(hello.incarnation) else STRANGER

    async def admit(self, client: Incarnation, peer: Peer) -> None:
        """Wait for the requests of the client's earlier connection, which may still write."""
        if (previous := self._peers.get(client)) is not None:
            previous.drop("The same node opened a new connection.")
            await previous.wait_idle()
        self._peers[client] = peer

    def drop_strangers(self) -> None:
        for client in [client for client in self._peers if not self._is_member(client)]:
            self._peers.pop(client).drop(STRANGER)
            self.service.forget_opens(client)

    async def serve(
        self, client: Incarnation, request: VolumeRequest, payload: memoryview | None
    ) -> Reply:
        if client != self.me and not self._is_member(client):
            return messages.Failed(request.request, NOT_OWNER, STRANGER, True), None
        if isinstance(request, messages.Redirect):
            return messages.Done(request.request), None
        if isinstance(request, messages.GoDirect | messages.ConvertExtents):
            reason = "Local storage has no direct I/O."
            return messages.Failed(request.request, "WrongKind", reason, True), None
        return await self.service.serve(client, request, payload)


class HostLink:
    """An `OwnerLink` to a location of this node. It cannot fail."""

    def __init__(
        self, host: LocationHost, placement: Placement, feed: Callable[[ClientEvent], None]
    ) -> None:
        self._host, self._placement, self._feed = host, placement, feed

    async def run(self) -> None:
        self._feed(client_events.OwnerConnected(self._placement.epoch))
        await asyncio.Event().wait()

    async def send_request(
        self, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> VolumeAnswer:
        payload = memoryview(b"".join(data)) if data else None
        reply, read = await run_to_completion(self._host.serve(self._host.me, request, payload))
        if read is not None:
            target[:] = read
        return reply

    def reconnect(self, reason: str) -> None:
        raise AssertionError(f"a node never denies its own request: {reason}")
