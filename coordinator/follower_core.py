"""The state of a coordinator that is not the leader: mirrored rows and the leader's identity.

A follower builds the same status snapshot as a leader. It has no agent reports, so it assumes that
the members of the committed view are up and that their VMs match the rows, unless the rows say
that quorum was lost.
"""

from dataclasses import replace

from coordinator.config import CoordinatorConfig
from coordinator.events import LinkId
from coordinator.leadership.candidacy import Candidate
from coordinator.leadership.leading import Phase
from coordinator.requests import Declined
from coordinator.status.snapshot import StatusSnapshot, build_snapshot
from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.interface import TERM_KEY, Row, parse_term
from coordinator.txn.space import STORE, store_full_refusal
from coordinator.txn.state import CoreState
from protocol.messages import Hello, RouteReport
from protocol.names import Term, View

MIRRORED_PREFIXES = (TERM_KEY, *PREFIXES)


class FollowerCore:
    """Tracks rows and the election holder; produces status snapshots and redirects."""

    def __init__(self, config: CoordinatorConfig) -> None:
        self._config = config
        self._cache = StoreCache()
        self._revisions: dict[str, int] = {}
        self._term = Term(0)
        self._leader_of_term = ""
        self._holder: Candidate | None = None
        self._out_of_space: dict[str, str] = {}
        self.is_loaded = False

    def reset(self, rows: tuple[Row, ...]) -> None:
        """Replace the mirror with a complete set of rows."""
        self._cache, self._revisions = StoreCache(), {}
        self.is_loaded = True
        for row in rows:
            self.apply_row(row)

    def apply_row(self, row: Row) -> None:
        """Apply one row, unless a newer revision of it is already known."""
        if row.revision < self._revisions.get(row.key, 0):
            return
        self._revisions[row.key] = row.revision
        if row.key == TERM_KEY:
            self._term = Term(parse_term(row))
            self._leader_of_term = "" if row.value is None else str(row.value["leader"])
        elif row.key.startswith(PREFIXES):
            self._cache.apply_row(row)

    def set_election_holder(self, holder: Candidate | None) -> None:
        self._holder = holder
        if holder is not None:
            self._out_of_space.clear()  # a campaign has succeeded, which needs space

    def set_store_full(self, reason: str) -> None:
        """Record that nobody can be elected because etcd is full."""
        self._out_of_space[STORE] = reason

    @property
    def leader(self) -> Candidate | None:
        """The coordinator that both holds the election and took the current term, if any.

        Either fact alone may be stale.
        """
        holder = self._holder
        return holder if holder is not None and holder.name == self._leader_of_term else None

    def redirect_message(self) -> str:
        """Return a message that explains why this coordinator declines, and where the leader is."""
        leader = self.leader
        if leader is None:
            return (
                f"{self._config.leader} is a follower and there is currently no leader: retry in "
                "a few seconds."
            )
        where = f" at {leader.api}" if leader.api else ""
        return (
            f"{self._config.leader} is a follower: send the request to the leader, "
            f"{leader.name}{where}."
        )

    def refusal(self) -> Declined:
        """Return the response to any request that would change the cluster."""
        if STORE in self._out_of_space:
            return store_full_refusal(self._out_of_space[STORE])
        if self.leader is None:
            return Declined(503, "no-leader", self.redirect_message())
        return Declined(421, "not-leader", self.redirect_message())

    def rejection_reason(self) -> str:
        """Return the rejection reason for an agent, which then tries the next coordinator."""
        leader = self.leader
        return "There is no leader yet." if leader is None else f"The leader is {leader.name}."

    def snapshot(self, now: float) -> StatusSnapshot:
        state = CoreState(
            self._config, now, self._cache, term=self._term, out_of_space=self._out_of_space
        )
        committed = state.committed_view
        is_lost = self._cache.cluster is not None and self._cache.cluster.quorum_lost
        if is_lost:
            state.resigned_at = float("-inf")
        elif committed is not None:
            _synthesize_agents(state, committed)
        leader = self.leader
        snapshot = build_snapshot(state, Phase.DEPOSED, {})
        status = {
            **snapshot.status,
            "leader": None if leader is None else leader.name,
            "leader_api": None if leader is None else leader.api or None,
            "followers": [self._config.leader],
        }
        status["leader_api"] = None if leader is None else leader.api
        status["quorum"] = {**status["quorum"], "has_quorum": leader is not None and not is_lost}
        nodes = tuple({**node, "connected": False, "silent_s": None} for node in snapshot.nodes)
        return replace(
            snapshot, status=status, nodes=nodes, available=(), waiting=self.redirect_message()
        )


def _synthesize_agents(state: CoreState, view: View) -> None:
    """Synthesize a connected, healthy agent for each member of `view` from the rows."""
    for number, member in enumerate(view.members):
        vms = state.cache.vms.values()
        row = state.cache.nodes.get(member.node)
        hello = Hello(
            member.node,
            member.incarnation,
            None,
            state.term,
            view.number,
            view.votes,
            member.endpoint,
            0 if row is None else row.memory_bytes,
            tracker="map",
        )
        state.agents.register(LinkId(number), hello, state.now)
        agent = state.agents.by_node(member.node)
        assert agent is not None, "the agent was just registered"
        agent.welcomed = agent.has_reported = True
        agent.acked = view.number
        agent.online = {vm.name: vm.epoch for vm in vms if vm.owner == member.node}
        others = [other for other in view.members if other.node != member.node]
        agent.reachable_peers = frozenset(other.node for other in others)
        agent.routes = tuple(
            RouteReport(other.node, network, True)
            for other in others
            for network, _ in other.endpoint.addresses
            if network in dict(member.endpoint.addresses)
        )
