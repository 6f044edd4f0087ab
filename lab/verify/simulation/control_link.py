"""A simulated agent's connection to the leader, paced by the real `LeaderDiscovery`."""

import itertools
from typing import TYPE_CHECKING

from agent import events
from agent.membership.leader_discovery import NEVER, LeaderDiscovery
from lab.verify.simulation.coordinator import SimCoordinator
from lab.verify.simulation.net import Link, LinkEnd
from protocol.messages import FromAgent, ToAgent
from protocol.names import NetworkName

if TYPE_CHECKING:
    from lab.verify.simulation.agent import SimAgent

CONNECT_S = 0.002
HANDSHAKE_POLL_S = 0.05


class SimControlLink:
    """Cycles through the coordinators and then the networks, as the agent of a live lab does."""

    def __init__(self, agent: "SimAgent") -> None:
        self._agent = agent
        self._cluster = agent.cluster
        self._clock = agent.machine.clock
        addresses = [
            (coordinator, network)
            for network in self._cluster.networks_of(agent.node)
            for coordinator in self._cluster.coordinators.values()
            if network in self._cluster.networks_of(coordinator.host)
        ]
        self._addresses = itertools.cycle(addresses)
        self._discovery = LeaderDiscovery(len(addresses), several=len(addresses) > 1)
        self._end: LinkEnd | None = None
        self._checks_at = NEVER
        self._excused_until = 0.0

    def connect(self) -> None:
        coordinator, network = next(self._addresses)
        if self._cluster.net.blocks_connection(network, self._agent.node, coordinator.host):
            self._agent.call_later(self._discovery.connect_timeout_s, self._on_attempt_failed)
        else:
            deadline = self._clock.now + self._discovery.handshake_timeout_s
            self._agent.call_later(CONNECT_S, self._on_reached, coordinator, network, deadline)

    def send(self, message: FromAgent) -> None:
        if self._end is not None:
            self._discovery.on_sent(message)
            self._end.link_ref[0].send(self._end, self._cluster.round_trip(message))
            self._watch_deadline()

    def close(self, reason: str) -> None:
        """Drop what is sent from now on. The core gets LinkDown after the current event."""
        if self._end is not None:
            self._end.link_ref[0].close(self._end, reason)
            self._agent.call_later(0.0, self._on_closed, self._end, reason)

    def excuse_silence(self, seconds: float) -> None:
        """Do not time out for so long, because the simulation itself suspends the leader."""
        self._excused_until = self._clock.now + seconds

    def _on_attempt_failed(self) -> None:
        self._agent.call_later(self._discovery.on_attempt_failed(), self.connect)

    def _on_reached(
        self, coordinator: SimCoordinator, network: NetworkName, deadline: float
    ) -> None:
        """The host has answered. A frozen process gets until `deadline` for the handshake."""
        agent = self._agent
        is_frozen = coordinator.process is not None and coordinator.process.frozen
        if is_frozen and self._clock.now < deadline:
            agent.call_later(HANDSHAKE_POLL_S, self._on_reached, coordinator, network, deadline)
            return
        if coordinator.process is None or is_frozen:
            self._on_attempt_failed()
            return
        end: LinkEnd = LinkEnd(
            agent.node,
            lambda message: agent.call_soon(self._on_message, end, message),
            lambda reason: agent.call_soon(self._on_closed, end, reason),
        )
        coordinator_end = LinkEnd(coordinator.host, lambda _: None, lambda _: None)
        link = Link(self._cluster.net, network, end, coordinator_end)
        end.link_ref.append(link)
        coordinator_end.link_ref.append(link)
        coordinator.process.accept(coordinator_end)
        self._end = end
        self._discovery.on_connected(self._clock.now)
        agent.feed(events.LinkUp())

    def _on_message(self, end: LinkEnd, message: ToAgent) -> None:
        if end is self._end:
            self._discovery.on_received(message, self._clock.now)
            self._watch_deadline()
            self._agent.feed(events.MessageReceived(message))

    def _on_closed(self, end: LinkEnd, reason: str) -> None:
        if end is self._end:
            self._end = None
            self._agent.call_later(self._discovery.on_disconnected(), self.connect)
            self._agent.feed(events.LinkDown(reason))

    def _watch_deadline(self) -> None:
        deadline = max(self._discovery.deadline, self._excused_until)
        if deadline < self._checks_at:
            self._checks_at = deadline
            when = self._clock.to_world_time(deadline) + 1e-6
            self._cluster.world.at(when, self._agent.call_soon, self._check_deadline, deadline)

    def _check_deadline(self, planned: float) -> None:
        if planned != self._checks_at:
            return
        self._checks_at = NEVER
        if self._end is None:
            return
        if self._clock.now < max(self._discovery.deadline, self._excused_until):
            self._watch_deadline()
            return
        self._discovery.on_timeout()
        self.close(f"no message from the coordinator for {self._discovery.idle_timeout_s:g} s")
