"""Plans that form a cluster or add a node. Each writes rows, votes and a view atomically."""

from dataclasses import dataclass, field

from coordinator.eventlog import entries
from coordinator.groups.releases import release_of
from coordinator.membership import upgrades, validation_check
from coordinator.membership.evicting import check_evict_delay
from coordinator.membership.installations import ineligible_reason
from coordinator.networks.networks import as_member, is_reachable
from coordinator.properties import initial_properties
from coordinator.quorum.assignment import (
    WITNESS_KIND_BY_MODE,
    assign_votes,
    check_vote_change,
    default_mode,
    next_config,
)
from coordinator.quorum.voters import (
    responsive_members,
)
from coordinator.quorum.witnesses import check_location, check_mode, check_supported
from coordinator.requests import Declined, Request
from coordinator.resources.core_groups import check_address
from coordinator.store.rows import CLUSTER, VIEW, ClusterRow, NodeRow, ViewRow, node_key
from coordinator.store.tombstones import evicted_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.view_history import next_view_number
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, QuorumMode, Timing, View, VoteConfig, Witness
from protocol.naming import name_key, spellings
from protocol.windows.personalities import Feature, Personality


@dataclass(frozen=True, slots=True)
class FormCluster(Request):
    """Form a cluster from unclustered nodes (New-Cluster)."""

    name: str
    nodes: tuple[NodeName, ...]
    timing: Timing = field(default_factory=Timing)
    mode: QuorumMode | None = None
    """If None, the mode is chosen from the node count and the witness, as Windows does."""

    witness: Witness | None = None
    personality: Personality | None = None
    """If None, the coordinator's default."""

    force: bool = False
    """Proceed even if the last validation of these nodes failed."""

    address: str = ""
    """The cluster's static address. If empty, one is derived from the networks."""

    witness_number: int = 1
    waits_for_leases: bool = False
    """Answer only once the members have reported their leases, and so can run VMs."""


class FormClusterPlan(Operation[FormCluster]):
    """New-Cluster: create the cluster, its nodes and its first view."""

    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if refusal := self._check(core_state):
            return refusal
        body, names = self.body, tuple(sorted(self.body.nodes))
        validation = validation_check.latest_validation(core_state, names)
        report, result = validation_check.report_and_result(validation)
        personality, releases = self._releases(core_state)
        for node, release in releases.items():
            if refusal := upgrades.check_mix(personality, node, release):
                return refusal
        cluster = ClusterRow(
            core_state.config.cluster_id(body.name, core_state.term),
            body.name,
            body.timing,
            personality,
            properties=initial_properties(personality, strict=core_state.config.strict),
            strict=core_state.config.strict,
            address=body.address,
            witness_number=body.witness_number,
        )
        agents = [agent for agent in core_state.agents if agent.node in names]
        mode, witness = _choose_mode(body)
        up = set(names) if personality.supports(Feature.DYNAMIC_QUORUM) else None
        keeps_votes_odd = personality.supports(Feature.DYNAMIC_WITNESS)
        weights, last = dict.fromkeys(names, 1), body.nodes[-1]
        votes = assign_votes(1, mode, witness, weights, up, last, keeps_odd=keeps_votes_odd)
        members = tuple(as_member(core_state, agent) for agent in agents)
        view = ViewRow(View(next_view_number(core_state), members, votes), None, core_state.term)
        nodes = (
            NodeRow(
                agent.node,
                agent.hello.memory_bytes,
                joined_at=core_state.wall,
                id=body.nodes.index(agent.node) + 1,
                validation=report,
                approval=result,
                personality=None if releases[agent.node] is personality else releases[agent.node],
            )
            for agent in agents
        )
        puts = [(CLUSTER, cluster.data()), (VIEW, view.data())]
        puts += [(node_key(node.name), node.data()) for node in nodes]
        log_entries = [
            entries.cluster_formed(body.name, names, validation_check.describe(validation))
        ]
        log_entries += upgrades.mix_entries(names[0], releases)
        if witness is None and len(names) % 2 == 0:
            log_entries.append(entries.witness_recommended(len(names)))
        return WriteSet(puts=tuple(puts), log_entries=tuple(log_entries))

    def _releases(self, state: CoreState) -> tuple[Personality, dict[NodeName, Personality]]:
        """Return the functional level, by default the oldest node's, and each node's release."""
        default = self.body.personality or state.config.personality
        agents = (agent for agent in state.agents if agent.node in self.body.nodes)
        releases = {agent.node: agent.installation.personality or default for agent in agents}
        oldest = next(
            personality for personality in Personality if personality in releases.values()
        )
        return self.body.personality or oldest, releases

    def _check(self, state: CoreState) -> Declined | None:
        known = state.cache.cluster
        if known is not None:
            message = (
                f"This coordinator already leads cluster {known.name}: join nodes to it instead."
            )
            return Declined(ErrorCode.CLUSTER_EXISTS, message)
        if state.cache.importing is not None:
            message = "A cluster database is being restored into this store: wait for it to finish."
            return Declined(ErrorCode.DATABASE_RETURNS, message)
        if refusal := state.neighbours.check_name(self.body.name):
            return refusal
        names = self.body.nodes
        if not names or len(set(map(name_key, names))) != len(names):
            message = "A cluster needs at least one node, each named once."
            return Declined(ErrorCode.BAD_CLUSTER, message)
        if self.body.address and (refusal := check_address(state, self.body.address)):
            return refusal
        timing = self.body.timing
        if timing.delay_s <= 0 or timing.threshold < 1 or not 0 <= timing.drift_rate < 0.5:
            message = (
                "Invalid timing: the delay must be above 0, the threshold at least 1, and the "
                "drift rate from 0 to below 0.5."
            )
            return Declined(ErrorCode.BAD_TIMING, message)
        for name in names:
            if refusal := check_available(state, name):
                return refusal
        if refusal := validation_check.check_passed(
            validation_check.latest_validation(state, names), self.body.force
        ):
            return refusal
        mode, witness = _choose_mode(self.body)
        personality = self.body.personality or state.config.personality
        if refusal := check_mode(mode, witness) or check_supported(self.body.witness, personality):
            return refusal
        return None if witness is None else check_location(state, witness, names)

    def answer(self, state: CoreState) -> dict[str, object]:
        assert state.cache.cluster is not None
        return {"cluster": self.body.name, "cluster_id": state.cache.cluster.id}


def _choose_mode(body: FormCluster) -> tuple[QuorumMode, Witness | None]:
    """Return the requested mode and witness, or the default mode and the witness if it uses one."""
    if body.mode is not None:
        return body.mode, body.witness
    mode = default_mode(len(body.nodes), None if body.witness is None else body.witness.kind)
    return mode, body.witness if WITNESS_KIND_BY_MODE[mode] is not None else None


@dataclass(frozen=True, slots=True)
class JoinNode(Request):
    """Add an unclustered node (Add-ClusterNode). `force` overrides a failed validation."""

    node: NodeName
    force: bool = False
    probed: frozenset[NodeName] = frozenset()
    """The members that the node has probed. Only `NewNodeProbes` sets this and `reached`."""

    reached: frozenset[NodeName] = frozenset()


class JoinNodePlan(Operation[JoinNode]):
    """Add-ClusterNode: write the node's row, and a view that includes it.

    The plan writes and answers nothing until the node has probed every member.
    """

    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        row = core_state.cache.view
        if row is None:
            message = "There is no cluster to join: form one first."
            return Declined(ErrorCode.NO_CLUSTER, message)
        if taken := spellings(self.body.node, core_state.cache.nodes):
            message = f"Node {taken[0]} already belongs to this cluster: name another node."
            return Declined(ErrorCode.NODE_EXISTS, message)
        if refusal := check_available(core_state, self.body.node) or check_evict_delay(
            core_state, self.body.node
        ):
            return refusal
        release = release_of(core_state, self.body.node)
        if refusal := upgrades.check_mix(core_state.cache.personality, self.body.node, release):
            return refusal
        releases = upgrades.member_releases(core_state) | {self.body.node: release}
        validation = validation_check.latest_validation(
            core_state, {*core_state.cache.nodes, self.body.node}
        )
        if refusal := validation_check.check_passed(validation, self.body.force):
            return refusal
        agent = core_state.agents.by_node(self.body.node)
        assert agent is not None
        if refusal := check_vote_change(core_state, row.view.votes, responsive_members(core_state)):
            return refusal
        if not row.incarnations.keys() <= self.body.probed:
            return None
        if refusal := _check_reached(core_state, row, self.body):
            return refusal
        votes = _votes_on_joining(core_state, row, self.body.node)
        members = tuple(
            sorted((*row.view.members, as_member(core_state, agent)), key=lambda m: m.node)
        )
        view = ViewRow(
            View(next_view_number(core_state), members, votes),
            row.held,
            core_state.term,
            changed=votes != row.view.votes,
            left=row.left,
        )
        ids = {known.id for known in core_state.cache.nodes.values()}
        free = next(number for number in range(1, len(ids) + 2) if number not in ids)
        report, result = validation_check.report_and_result(validation)
        node = NodeRow(
            self.body.node,
            agent.hello.memory_bytes,
            joined_at=core_state.wall,
            id=free,
            validation=report,
            approval=result,
            personality=agent.installation.personality,
            is_unread=self.body.node in core_state.cache.evicted and agent.hello.has_local_storage,
        )
        return WriteSet(
            read_set=(CLUSTER,),
            puts=((VIEW, view.data()), (node_key(self.body.node), node.data())),
            deletes=(evicted_key(self.body.node),)
            if self.body.node in core_state.cache.evicted
            else (),
            log_entries=(
                entries.node_configured(self.body.node, validation_check.describe(validation)),
                *upgrades.mix_entries(self.body.node, releases),
            ),
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.body.node}


def _check_reached(state: CoreState, row: ViewRow, body: JoinNode) -> Declined | None:
    """Decline a node that misses a member: regroup might keep the node and remove the member."""
    unreached = sorted(row.incarnations.keys() - body.reached)
    if not unreached:
        return None
    names = ", ".join(unreached)
    if all(state.is_silent(node) for node in unreached):
        message = (
            f"Neither node {body.node} nor the coordinator reaches {names}: repair the network, "
            "or retry once the members that have failed are Down."
        )
        return Declined(ErrorCode.VIEW_PENDING, message, waits_for="the change of membership")
    message = (
        f"Node {body.node} cannot exchange heartbeats with {names}, so it was not added: make "
        "sure that a cluster network carries UDP between them in both directions, then add it "
        "again."
    )
    return Declined(ErrorCode.NODE_UNREACHABLE, message)


def _votes_on_joining(state: CoreState, row: ViewRow, node: NodeName) -> VoteConfig:
    """Return the votes with the new node's, unless the members' leases would depend on it.

    The probe does not show that the node grants leases: it may be in its restart wait, or never
    receive the view. `AdjustVotes` adds the vote once the node has a lease.
    """
    votes = next_config(state, weights={node: 1}, up={*row.incarnations, node})
    if check_vote_change(state, votes, responsive_members(state)):
        return row.view.votes
    return votes


def check_available(state: CoreState, node: NodeName) -> Declined | None:
    """Return why `node` cannot be added to a cluster now, or None."""
    if not node.isprintable():
        message = f"Invalid node name {node!r}: remove the control characters."
        return Declined(ErrorCode.BAD_NAME, message)
    if (cluster := state.neighbours.nodes.get(node)) is not None:
        message = f"Node {node} belongs to cluster {cluster}: evict it from there first."
        return Declined(ErrorCode.NODE_TAKEN, message)
    agent = state.agents.by_node(node)
    if agent is None:
        message = f"Node {node} is not connected: start its agent, or check its name."
        return Declined(ErrorCode.NODE_UNREACHABLE, message)
    if agent.hello.cluster is not None:
        message = (
            f"Node {node} belongs to cluster {agent.hello.cluster}: "
            "start its agent with an empty state folder first."
        )
        return Declined(ErrorCode.NODE_TAKEN, message)
    if reason := ineligible_reason(node, agent.installation, release_of(state, node)):
        return Declined(ErrorCode.FEATURE_MISSING, reason)
    if not is_reachable(state, agent):
        message = (
            f"Node {node} is only on networks with role 0, which carry no heartbeats (code 1569): "
            "connect it to a cluster network."
        )
        return Declined(ErrorCode.NO_CLUSTER_NETWORK, message)
    return None
