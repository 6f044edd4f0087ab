"""The state of a coordinator that is not the leader: mirrored rows and the leader's identity.

A follower builds the same status snapshot as a leader, but has no agent reports. While a leader
with quorum keeps the rows true, it shows the members of the committed view as up, and their VMs as
the rows have them. Otherwise they are Unknown. So are the networks, whose state is in no row.
"""

from collections import OrderedDict
from dataclasses import replace

from coordinator.config import CoordinatorConfig
from coordinator.events import LinkId
from coordinator.leadership.candidacy import Candidate
from coordinator.leadership.leading import Phase
from coordinator.requests import Declined
from coordinator.status.snapshot import Following, StatusSnapshot
from coordinator.status.vm_table import VmTable
from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.control_plane import ControlPlane
from coordinator.store.interface import TERM_KEY, Row, parse_term
from coordinator.store.rows import CLUSTER, COUNTER, VIEW
from coordinator.txn.space import STORE, store_full_refusal
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.messages import Hello, RouteReport
from protocol.names import Term, View, VmName

MIRRORED_PREFIXES = (TERM_KEY, *PREFIXES)
DELETIONS_MAX = 1000


class FollowerCore:
    """Tracks rows and the election holder; produces status snapshots and redirects."""

    def __init__(self, config: CoordinatorConfig) -> None:
        self._config = config
        self._cache = StoreCache()
        self._revisions: OrderedDict[str, int] = OrderedDict()
        self._term = Term(0)
        self._leader_of_term = ""
        self._holder: Candidate | None = None
        self._out_of_space: dict[str, str] = {}
        self._control_plane = ControlPlane()
        self._state: CoreState | None = None
        """The rows with assumed agents, kept until the membership changes."""

        self._vm_table = VmTable()
        self.is_loaded = False

    def reset(self, rows: tuple[Row, ...]) -> None:
        """Replace the mirror with a complete set of rows."""
        self._cache, self._revisions, self._state = StoreCache(), OrderedDict(), None
        self.is_loaded = True
        for row in rows:
            self.apply_row(row)

    def apply_row(self, row: Row) -> None:
        """Apply one row, unless a newer revision of it is already known."""
        if not row.key.startswith(MIRRORED_PREFIXES):
            return
        if row.revision < max(self._revisions.get(row.key, 0), self._cache.revision(row.key)):
            return
        if row.key == TERM_KEY or row.value is None:
            self._remember(row)
        if row.key == TERM_KEY:
            self._term = Term(parse_term(row))
            self._leader_of_term = "" if row.value is None else str(row.value["leader"])
        else:
            self._cache.apply_row(row)
            self._update_assumptions(row.key)

    def _remember(self, row: Row) -> None:
        """Keep a revision that the cache does not: that of the term, or of a recent deletion."""
        self._revisions[row.key] = row.revision
        if TERM_KEY in self._revisions:
            self._revisions.move_to_end(TERM_KEY)
        if len(self._revisions) > DELETIONS_MAX:
            self._revisions.popitem(last=False)

    def set_election_holder(self, holder: Candidate | None) -> None:
        self._holder = holder
        if holder is not None:
            self._out_of_space.clear()  # a campaign has succeeded, which needs space

    def set_control_plane(self, control_plane: ControlPlane) -> None:
        self._control_plane = control_plane

    def step_wall_clock(self, step_s: float) -> None:
        self._config = replace(self._config, wall_offset_s=self._config.wall_offset_s + step_s)
        self._state = None

    def set_store_full(self, reason: str) -> None:
        """Record that nobody can be elected because etcd is full."""
        self._out_of_space[STORE] = reason

    @property
    def leader(self) -> Candidate | None:
        """The coordinator that both holds the election and took the current term, if any.

        Either fact alone may be stale.
        """
        holder = None if self._control_plane.is_etcd_down else self._holder
        return holder if holder is not None and holder.name == self._leader_of_term else None

    @property
    def _has_begun_to_lead(self) -> bool:
        """An elected coordinator first waits for the nodes. Its first event shows that it leads."""
        return self._cache.revision(COUNTER) > self._revisions.get(TERM_KEY, 0)

    @property
    def _is_quorum_lost(self) -> bool:
        return self._cache.cluster is not None and self._cache.cluster.quorum_lost

    def redirect_message(self) -> str:
        """Return a message that explains why this coordinator declines, and where the leader is."""
        if self._control_plane.is_etcd_down:
            outage = self._control_plane.describe_etcd_outage()
            return f"{self._config.leader} knows of no leader, because {outage}."
        leader = self.leader
        if leader is None and self._is_quorum_lost:
            return (
                "There is no leader, because the cluster has lost quorum: start more nodes, or "
                "force quorum."
            )
        if leader is None:
            return (
                f"{self._config.leader} is a follower and there is currently no leader: retry in "
                "a few seconds."
            )
        where = f" at {leader.api}" if leader.api else ""
        if not self._has_begun_to_lead:
            return f"{leader.name}{where} was elected, and waits for a quorum of nodes: ask there."
        return (
            f"{self._config.leader} is a follower: send the request to the leader, "
            f"{leader.name}{where}."
        )

    def refusal(self) -> Declined:
        """Return the response to any request that would change the cluster."""
        if STORE in self._out_of_space:
            return store_full_refusal(self._out_of_space[STORE])
        if self.leader is None:
            return Declined(ErrorCode.NO_LEADER, self.redirect_message())
        return Declined(ErrorCode.NOT_LEADER, self.redirect_message())

    def rejection_reason(self) -> str:
        """Return the rejection reason for an agent, which then tries the next coordinator."""
        leader = self.leader
        return "There is no leader yet." if leader is None else f"The leader is {leader.name}."

    def snapshot(self, now: float) -> StatusSnapshot:
        """Return a status snapshot, which is valid until the next row is applied."""
        is_led = self.leader is not None and self._has_begun_to_lead
        has_quorum = is_led and not self._is_quorum_lost
        if self._state is None or has_quorum != (self._state.resigned_at is None):
            self._state = self._assumed_state(now, has_quorum=has_quorum)
        self._state.control_plane = self._control_plane
        state, leader = self._state, self.leader
        state.now, state.term = now, self._term
        state.resume_steady_time(self._cache.counter)
        for agent in state.agents:
            agent.heard_at = now
        is_loss_current = self._is_quorum_lost and not self._control_plane.is_etcd_down
        following = Following(
            leader=leader.name if leader is not None and is_led else None,
            leader_api=None if leader is None else leader.api,
            is_quorum_known=has_quorum or is_loss_current,
            message=self.redirect_message(),
        )
        snapshot = StatusSnapshot(state, Phase.DEPOSED, {}, self._vm_table, following=following)
        return snapshot.with_parts(available=())

    def _assumed_state(self, now: float, *, has_quorum: bool) -> CoreState:
        state = CoreState(
            self._config,
            now,
            self._cache,
            term=self._term,
            out_of_space=self._out_of_space,
            is_mirror=True,
        )
        if not has_quorum:
            state.resigned_at = float("-inf")
        elif state.committed_view is not None:
            _synthesize_agents(state, state.committed_view)
        return state

    def _update_assumptions(self, key: str) -> None:
        kind, _, name = key.partition("/")
        if kind in (CLUSTER, VIEW, "node"):
            self._state = None
        elif kind == "vm" and self._state is not None:
            vm = self._cache.vms.get(VmName(name))
            owner = None if vm is None else self._state.agents.by_node(vm.owner)
            if vm is not None and owner is not None:
                owner.on_vm_started(vm.name, vm.epoch)


def _synthesize_agents(state: CoreState, view: View) -> None:
    """Synthesize a connected, healthy agent for each member of `view` from the rows."""
    for number, member in enumerate(view.members):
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
        owned = state.cache.ownership.owned_by(member.node).groups
        agent.online = {vm: state.cache.vms[vm].epoch for vm in owned}
        others = [other for other in view.members if other.node != member.node]
        agent.reachable_peers = frozenset(other.node for other in others)
        agent.routes = tuple(
            RouteReport(other.node, network, True)
            for other in others
            for network, _ in other.endpoint.addresses
            if network in dict(member.endpoint.addresses)
        )
