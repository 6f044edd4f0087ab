"""Synthetic agents that speak the control protocol without running a node.

Many share one event loop. They uphold no invariants and serve only as load: they grant every lease
request and report a VM as started without running it.
"""

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass

from agent.events import HeartbeatReceived
from agent.membership.io.heartbeat_socket import HeartbeatSockets
from protocol.auth.io.authenticator import HANDSHAKE_TIMEOUT_S, NO_SECRET, Authenticator
from protocol.errors import PeerUnreachable
from protocol.io.clock import boottime
from protocol.io.link import Link, open_link
from protocol.messages import (
    Heartbeat,
    HeartbeatAnswer,
    HeartbeatMessage,
    Hello,
    Message,
    Ping,
    Pong,
    ProposeView,
    RouteReport,
    StartVm,
    StopVm,
    ViewAcked,
    VmReport,
    VmStarted,
    VmStopped,
    Welcome,
)
from protocol.names import (
    ClusterId,
    Endpoint,
    Hold,
    Incarnation,
    NetworkName,
    NodeName,
    Term,
    Timing,
    View,
    ViewNumber,
    VmName,
)

NO_VIEW = ViewNumber(0)


@dataclass(frozen=True, slots=True)
class SyntheticNode:
    """A synthetic node's name and its address on each network."""

    node: NodeName
    addresses: Mapping[NetworkName, str]


class SyntheticAgent:
    """A control link, plus the heartbeats that real agents need to consider the node up."""

    def __init__(
        self,
        place: SyntheticNode,
        peers: frozenset[NodeName],
        memory_bytes: int,
        auth: Authenticator,
    ) -> None:
        """`peers` are the other synthetic nodes, which count as reachable without heartbeats."""
        self.incarnation = Incarnation(f"{place.node}-synthetic")
        self.views: list[ViewNumber] = []
        """The proposed views, in order of arrival."""

        self._place = place
        self._peers = peers
        self._memory_bytes = memory_bytes
        self._auth = auth
        self._beats = HeartbeatSockets(self._on_heartbeats, auth=auth)
        self._cluster, self._term, self._timing = ClusterId(""), Term(0), Timing()
        self._view: View | None = None
        self._last_heartbeat_at: dict[tuple[NodeName, NetworkName], float] = {}
        self._vms: dict[VmName, VmReport] = {}
        self._seq = itertools.count(1)

    async def run(self, coordinator: Mapping[NetworkName, tuple[str, int]]) -> None:
        """Connect on the first shared network and answer messages until the link closes."""
        await self._beats.listen(self._place.addresses, 0)
        network = next(name for name in self._place.addresses if name in coordinator)
        host, port = coordinator[network]
        link = await open_link(host, port, local_addr=self._place.addresses[network])
        beating = asyncio.create_task(self._beat())
        try:
            await link.authenticate(self._auth, HANDSHAKE_TIMEOUT_S)
            await link.send(self._hello())
            async for message in link:
                await self._on_message(link, message)
        except PeerUnreachable:
            return  # the coordinator has exited, so the measurement is over
        finally:
            beating.cancel()
            self._beats.close()
            await link.close()

    # ---- the control link

    def _hello(self) -> Hello:
        endpoint = Endpoint(tuple(self._place.addresses.items()), self._beats.port, 1)
        node, memory_bytes = self._place.node, self._memory_bytes
        return Hello(
            node, self.incarnation, None, Term(0), NO_VIEW, None, endpoint, memory_bytes, "none"
        )

    async def _on_message(self, link: Link, message: Message) -> None:
        match message:
            case Welcome(cluster, term, _, timing):
                self._cluster, self._term, self._timing = cluster, term, timing
            case ProposeView(cluster, term, view):
                self._view = view
                self.views.append(view.number)
                await link.send(ViewAcked(cluster, term, self.incarnation, view.number))
            case Ping(_, term, seq):
                self._term = term
                await link.send(self._pong(seq))
            case StartVm(cluster, term, _, vm, epoch):
                self._vms[vm] = VmReport(vm, epoch, True, Hold.NONE)
                await link.send(VmStarted(cluster, term, self.incarnation, vm, epoch))
            case StopVm(cluster, term, _, vm, epoch):
                self._vms.pop(vm, None)
                await link.send(VmStopped(cluster, term, self.incarnation, vm, epoch))

    def _pong(self, seq: int) -> Pong:
        now = boottime()
        members = () if self._view is None else self._view.members
        routes = tuple(
            RouteReport(member.node, network, self._is_up(member.node, network, now))
            for member in members
            for network, _ in member.endpoint.addresses
            if member.node != self._place.node
        )
        return Pong(
            self._cluster,
            self._term,
            self.incarnation,
            seq,
            NO_VIEW if self._view is None else self._view.number,
            self._timing.grant_s,
            routes,
            tuple(self._vms.values()),
        )

    def _is_up(self, node: NodeName, network: NetworkName, now: float) -> bool:
        if node in self._peers:
            return True
        return now - self._last_heartbeat_at.get((node, network), -1e9) <= self._timing.grant_s

    # ---- heartbeats

    def _on_heartbeats(self, batch: list[HeartbeatReceived]) -> None:
        for event in batch:
            self._on_heartbeat(event.network, event.message)

    def _on_heartbeat(self, network: NetworkName, message: HeartbeatMessage) -> None:
        if not isinstance(message, Heartbeat) or self._view is None:
            return
        self._last_heartbeat_at[(message.sender, network)] = boottime()
        for member in self._view.members:
            if member.node == message.sender:
                address = dict(member.endpoint.addresses)[network]
                answer = HeartbeatAnswer(
                    self._cluster,
                    self._place.node,
                    self.incarnation,
                    message.sender,
                    message.incarnation,
                    message.seq,
                    self._view.number,
                    self._view.votes.index,
                    self._timing.grant_s,
                )
                self._beats.send(network, address, member.endpoint.heartbeat_port, answer)

    async def _beat(self) -> None:
        """Send heartbeats to the real agents, spread evenly over the heartbeat interval."""
        while True:
            routes = [] if self._view is None else self._routes(self._view)
            for route in routes:
                self._send_beat(*route)
                await asyncio.sleep(self._timing.delay_s / len(routes))
            if not routes:
                await asyncio.sleep(self._timing.delay_s / 10)

    def _routes(self, view: View) -> list[tuple[NodeName, NetworkName, str, int]]:
        return [
            (member.node, network, address, member.endpoint.heartbeat_port)
            for member in view.members
            for network, address in member.endpoint.addresses
            if member.node not in self._peers and member.node != self._place.node
        ]

    def _send_beat(self, node: NodeName, network: NetworkName, address: str, port: int) -> None:
        assert self._view is not None
        is_up = self._is_up(node, network, boottime())
        beat = Heartbeat(
            self._cluster,
            self._place.node,
            self.incarnation,
            node,
            next(self._seq),
            is_up,
            self._view.number,
        )
        self._beats.send(network, address, port, beat)


@contextlib.asynccontextmanager
async def run_synthetic_agents(
    nodes: Sequence[SyntheticNode],
    coordinator: Mapping[NetworkName, tuple[str, int]],
    memory_bytes: int,
    auth: Authenticator = NO_SECRET,
) -> AsyncIterator[tuple[SyntheticAgent, ...]]:
    """Yield a synthetic agent for each node, connected to the coordinator."""
    names = frozenset(place.node for place in nodes)
    agents = tuple(SyntheticAgent(place, names, memory_bytes, auth) for place in nodes)
    tasks = [asyncio.create_task(agent.run(coordinator)) for agent in agents]
    try:
        yield agents
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
