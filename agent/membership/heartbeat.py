"""Heartbeats: route liveness, and the lease grants that this node receives and issues.

The requester counts a grant from when it *sent* the heartbeat. The grantor counts from when it
replied, and adds a margin for clock drift. So a grant always expires on the requester first.
"""

import math
from collections.abc import Collection
from dataclasses import dataclass, field

from agent.actions import SendHeartbeat
from agent.membership.lease import NEVER, NO_LEASE, is_quorum_alone, lease_end
from protocol.messages import Heartbeat, HeartbeatAnswer, RouteReport
from protocol.names import ClusterId, Incarnation, NetworkName, NodeName, Timing, View

SINGLE_SENDS_MAX = 16
"""Up to this many routes, each heartbeat is sent and read on its own.

With more, waking up costs more than the heartbeats do, so they are sent and read in batches.
"""

SEND_BATCHES = 3
READS_PER_PERIOD = 12
READ_DELAY_MAX_S = 0.08

NO_ANSWER = 0
"""The sequence number of a heartbeat that only tests its route, and asks for no grant."""

ONE_REQUEST_THRESHOLD_MIN = 5
"""With many routes, a peer is asked for a grant on one of them only, until an answer is missing.

That can delay a renewal by one period, so it needs a lease of at least this many.
"""


class LeaseGrants:
    """The local expiry times of the lease grants that this node has issued, by incarnation."""

    def __init__(self) -> None:
        self._until: dict[Incarnation, float] = {}

    def grant(self, to: Incarnation, until: float) -> None:
        self._until[to] = max(until, self._until.get(to, NEVER))

    def last_expiry(self, keep: Collection[Incarnation]) -> float:
        """Return when the last grant to an incarnation outside `keep` expires."""
        return max((end for to, end in self._until.items() if to not in keep), default=NEVER)

    def drop_expired(self, now: float) -> None:
        self._until = {to: end for to, end in self._until.items() if end > now}


@dataclass(slots=True)
class Route:
    """The heartbeat state for one peer on one network."""

    node: NodeName
    incarnation: Incarnation
    network: NetworkName
    address: str
    port: int
    created_at: float
    last_received_at: float = NEVER
    peer_receives: bool = False
    sent: dict[int, float] = field(default_factory=dict)

    def is_receiving(self, now: float, timeout_s: float) -> bool:
        return now - self.last_received_at <= timeout_s

    def is_up(self, now: float, timeout_s: float) -> bool:
        """Return whether heartbeats get through in both directions."""
        return self.peer_receives and self.is_receiving(now, timeout_s)


@dataclass(frozen=True, slots=True)
class LeaseSnapshot:
    """A snapshot for the witness voter: the lease, the current grantors and the reachable peers."""

    lease_end_s: float
    grantors: frozenset[NodeName]
    """Includes this node."""

    has_witness_grant: bool
    """Another node holds the witness vote and has granted it to this one."""

    reachable: Collection[NodeName]
    witness_used_until_s: float
    """When every use of the witness vote that was granted or counted here expires."""


class Heartbeats:
    """The heartbeat state machine of one incarnation. Reads no clock and performs no I/O."""

    def __init__(
        self, node: NodeName, incarnation: Incarnation, networks: Collection[NetworkName]
    ) -> None:
        self.grants = LeaseGrants()
        self.lease_end_s = NO_LEASE
        self.witness_held_until_s = NEVER
        """Until when this node may use the witness vote. Set by `agent.witness.voter`."""

        self.witness_used_until_s = NEVER
        """When every use of the witness vote that was granted or counted here expires."""

        self.greets_peers = False
        """Send a heartbeat as soon as a route's first one arrives.

        Nodes that start together adopt their view moments apart, so their first heartbeats are
        lost on those that come later.
        """

        self._resumed_s = NEVER
        self._node = node
        self._incarnation = incarnation
        self._networks = frozenset(networks)
        self._cluster = ClusterId("")
        self._timing = Timing()
        self._view: View | None = None
        self._is_quorum_alone = False
        self._is_quorum_with_witness = False
        self._witness_end_s = NEVER
        self._members: dict[NodeName, Incarnation] = {}
        self._routes: dict[tuple[NodeName, NetworkName], Route] = {}
        self._ring: list[Route] = []
        self._grant_ends: dict[NodeName, float] = {}
        self._granted_on: dict[NodeName, Route] = {}
        """The route on which each peer last extended its grant."""

        self._asks_once = False
        self._weights: dict[NodeName, int] = {}
        self._votes_missing = 0
        """At least this many more votes must grant beyond the lease before it can grow."""

        self._reported: tuple[list[bool | None], tuple[RouteReport, ...]] = ([], ())
        self._seq = 0
        self._batches: list[list[Route]] = [[]]
        # Slot k sends batch k modulo their number, at base + k * step: evenly over the period.
        self._slot = 0
        self._base_s = 0.0
        self._step_s = self._timing.delay_s

    # ---- view and sending

    def adopt_view(self, view: View, cluster: ClusterId, timing: Timing, now: float) -> None:
        """Adopt `view`. The current lease stays valid, because grants are honoured across views."""
        votes_changed = self._view is None or self._view.votes.index != view.votes.index
        old = self._routes
        self._view, self._cluster, self._timing = view, cluster, timing
        self._is_quorum_alone = is_quorum_alone(view.votes, self._node)
        self._is_quorum_with_witness = is_quorum_alone(view.votes, self._node, holds_witness=True)
        self._members = {m.node: m.incarnation for m in view.members if m.node != self._node}
        routes = [
            Route(
                member.node,
                member.incarnation,
                network,
                address,
                member.endpoint.heartbeat_port,
                now,
            )
            for member in sorted(view.members, key=lambda member: member.node)
            for network, address in sorted(member.endpoint.addresses)
            if member.node != self._node and network in self._networks
        ]
        self._routes = {
            (r.node, r.network): _merge_route(old.get((r.node, r.network)), r) for r in routes
        }
        self._ring = list(self._routes.values())
        self._reported = ([], ())
        self._granted_on = {}
        self._asks_once = (
            len(self._ring) > SINGLE_SENDS_MAX and timing.threshold >= ONE_REQUEST_THRESHOLD_MIN
        )
        self._weights = dict(view.votes.votes)
        self._grant_ends = {
            node: end
            for node, end in self._grant_ends.items()
            if node in self._members and not votes_changed
        }
        if votes_changed:
            self._witness_end_s = NEVER
        self._slot, self._base_s = 0, now
        self._batches = _split_into_batches(self._ring)
        self._step_s = timing.delay_s / len(self._batches)
        self._renew(now)

    @property
    def read_delay_s(self) -> float:
        """How long received datagrams may wait, so that several are read at once."""
        if len(self._ring) <= SINGLE_SENDS_MAX:
            return 0.0
        return min(READ_DELAY_MAX_S, self._timing.delay_s / READS_PER_PERIOD)

    @property
    def next_send_s(self) -> float:
        return float("inf") if self._view is None else self._base_s + self._slot * self._step_s

    def discount_stall(self, now: float) -> bool:
        """Return whether this process has just stalled, and if so extend the routes' timeouts.

        The whole machine may have stalled, so the peers' silence in that time proves nothing.
        Grants are not extended.
        """
        stall_s = now - max(self.next_send_s, self._resumed_s)
        if stall_s <= self._timing.delay_s:
            return False
        self._resumed_s = now
        # The stall may have begun up to a period before the next heartbeat was due.
        excused_s = stall_s + self._timing.delay_s
        for route in self._ring:
            route.last_received_at = min(route.last_received_at + excused_s, now)
        return True

    def send_due(self, now: float) -> list[SendHeartbeat]:
        """Return the heartbeats that are due.

        After a long stall, send one per route, not a burst.
        """
        if self._view is None:
            return []
        sends: list[SendHeartbeat] = []
        count = len(self._batches)
        behind = int((now - self._base_s) / self._step_s) - self._slot
        if behind >= count:
            self._slot += behind - count + 1
        while self._base_s + self._slot * self._step_s <= now:
            sends += [
                self._make_heartbeat(route, now) for route in self._batches[self._slot % count]
            ]
            self._slot += 1
        if self._is_quorum_alone or (
            self._is_quorum_with_witness and now < self.witness_held_until_s
        ):
            self._renew(now)
        return sends

    def _make_heartbeat(self, route: Route, now: float) -> SendHeartbeat:
        assert self._view is not None
        seq, timing = NO_ANSWER, self._timing
        if self._needs_answer(route, now):
            seq = self._seq = self._seq + 1
            route.sent[seq] = now
            if len(route.sent) > timing.threshold + 1:
                del route.sent[next(iter(route.sent))]
        beat = Heartbeat(
            self._cluster,
            self._node,
            self._incarnation,
            route.node,
            seq,
            now - route.last_received_at <= timing.grant_s,
            self._view.number,
        )
        return SendHeartbeat(route.network, route.address, route.port, beat)

    def _needs_answer(self, route: Route, now: float) -> bool:
        """Return False if the peer answered in the last period, and on another route."""
        if not self._asks_once or self._granted_on.get(route.node, route) is route:
            return True
        asked_s = self._grant_ends[route.node] - self._timing.grant_s
        return now - asked_s > 1.5 * self._timing.delay_s

    # ---- receiving

    def on_heartbeat(
        self,
        network: NetworkName,
        beat: Heartbeat,
        may_grant: bool,
        now: float,
        waited_s: float = 0.0,
    ) -> list[SendHeartbeat]:
        """Record a peer's heartbeat and answer it, with a lease grant if allowed.

        `may_grant` is true if the restart wait is over and no pending view excludes the sender.
        The route's timeout counts from `waited_s` ago, so batched reads do not delay detection.
        """
        route = self._routes.get((beat.sender, network))
        view = self._view
        if route is None or view is None or beat.cluster != self._cluster or beat.to != self._node:
            return []
        grant_s = witness_s = 0.0
        greetings: list[SendHeartbeat] = []
        if beat.incarnation == route.incarnation:
            is_first = route.last_received_at == NEVER
            route.last_received_at = now - waited_s
            route.peer_receives = beat.hears_peer
            if is_first and self.greets_peers:
                greetings.append(self._make_heartbeat(route, now))
            if beat.seq == NO_ANSWER:
                return greetings
            if may_grant:
                grant_s = self._timing.grant_s
                self.grants.grant(beat.incarnation, now + self._timing.grant_expiry_s)
                witness_s = max(0.0, min(grant_s, self.witness_held_until_s - now))
                if witness_s > 0.0:
                    self._extend_witness_use(now + self._timing.grant_expiry_s)
        answer = HeartbeatAnswer(
            self._cluster,
            self._node,
            self._incarnation,
            beat.sender,
            beat.incarnation,
            beat.seq,
            view.number,
            view.votes.index,
            grant_s,
            witness_s,
        )
        return [SendHeartbeat(network, route.address, route.port, answer), *greetings]

    def _extend_witness_use(self, until_s: float) -> None:
        self.witness_used_until_s = max(self.witness_used_until_s, until_s)

    def on_answer(self, network: NetworkName, answer: HeartbeatAnswer, now: float) -> bool:
        """Count a peer's grant from when the heartbeat was sent. Return True if the lease grew."""
        route = self._routes.get((answer.sender, network))
        if (
            route is None
            or self._view is None
            or answer.cluster != self._cluster
            or answer.to_incarnation != self._incarnation
            or answer.incarnation != route.incarnation
            or answer.votes_index != self._view.votes.index
            or answer.grant_s <= 0.0
        ):
            return False
        sent_at = route.sent.get(answer.seq)
        if sent_at is None:
            return False
        end = sent_at + min(answer.grant_s, self._timing.grant_s)
        witness_end = sent_at + min(answer.witness_s, self._timing.grant_s)
        previous = self._grant_ends.get(answer.sender, NEVER)
        extends_witness = answer.witness_s > 0.0 and witness_end > self._witness_end_s
        if extends_witness:
            self._witness_end_s = witness_end
        elif end <= previous:
            return False
        self._grant_ends[answer.sender] = max(end, previous)
        self._granted_on[answer.sender] = route
        if previous <= self.lease_end_s < end:
            self._votes_missing -= self._weights.get(answer.sender, 0)
        if self._votes_missing > 0 and not extends_witness and now >= self.witness_held_until_s:
            return False
        return self._renew(now)

    def hold_witness(self, until_s: float, now: float) -> None:
        """Allow granting and counting the witness vote until `until_s` (`NEVER`: not at all)."""
        self.witness_held_until_s = until_s
        if self._view is not None and now < until_s:
            self._renew(now)

    def _renew(self, now: float) -> bool:
        assert self._view is not None
        ends, witness_end = self._grant_ends, self._witness_end_s
        ends[self._node] = now + self._timing.grant_s
        if now < self.witness_held_until_s:
            own_end = min(now + self._timing.grant_s, self.witness_held_until_s)
            self._extend_witness_use(own_end)
            witness_end = max(witness_end, own_end)
        votes, before = self._view.votes, self.lease_end_s
        self.lease_end_s = end = max(before, lease_end(votes, ends, witness_end))
        self._votes_missing = (
            votes.needed
            - sum(weight for node, weight in votes.votes if ends.get(node, NEVER) > end)
            - (0 if ends[self._node] > end else self._weights.get(self._node, 0))
            - (votes.witness_votes if witness_end > end else 0)
        )
        return end > before

    # ---- witness

    def snapshot(self, now: float) -> LeaseSnapshot:
        """Return the state that determines whether this node needs the witness vote."""
        timeout_s = self._timing.grant_s
        return LeaseSnapshot(
            self.lease_end_s,
            frozenset({self._node, *(node for node, end in self._grant_ends.items() if end > now)}),
            self._witness_end_s > now,
            {route.node for route in self._ring if route.is_up(now, timeout_s)},
            self.witness_used_until_s,
        )

    # ---- reports

    def routes(self, now: float) -> tuple[RouteReport, ...]:
        """Report each route as up or down. New routes are omitted until they are up or time out.

        The result is the same object while no route changes.
        """
        timeout_s = self._timing.grant_s
        states = [
            route.is_up(now, timeout_s) or (False if now - route.created_at > timeout_s else None)
            for route in self._ring
        ]
        if states != self._reported[0]:
            reports = tuple(
                RouteReport(route.node, route.network, is_up)
                for route, is_up in zip(self._ring, states, strict=True)
                if is_up is not None
            )
            self._reported = states, reports
        return self._reported[1]


def _split_into_batches(routes: list[Route]) -> list[list[Route]]:
    size = 1 if len(routes) <= SINGLE_SENDS_MAX else math.ceil(len(routes) / SEND_BATCHES)
    return [routes[first : first + size] for first in range(0, len(routes), size)] or [[]]


def _merge_route(old: Route | None, new: Route) -> Route:
    """Keep the state of a route to the same incarnation. A new incarnation starts afresh."""
    if old is None or old.incarnation != new.incarnation:
        return new
    old.address, old.port = new.address, new.port
    return old
