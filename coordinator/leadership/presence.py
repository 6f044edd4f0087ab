"""Which votes are present: the one count behind the status, `no-quorum` errors and event 1177."""

from collections.abc import Set
from dataclasses import dataclass

from coordinator.leadership import hello_checks
from coordinator.membership.shutdown import RunState, run_state
from coordinator.quorum import majority
from coordinator.quorum.arbitration import holds_witness, vote_configs
from coordinator.quorum.voters import largest_side, leased_members, stopped_nodes
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VoteConfig


@dataclass(frozen=True, slots=True)
class VoteCount:
    """The voters that are present, under one vote configuration."""

    config: VoteConfig
    nodes: Set[NodeName]
    has_witness: bool

    @property
    def votes(self) -> int:
        return majority.count_votes(self.config, self.nodes, self.has_witness)

    @property
    def spare(self) -> int:
        """How many votes may be lost. It is negative if votes are missing."""
        return self.votes - self.config.needed

    @property
    def has_quorum(self) -> bool:
        return self.spare >= 0


def count_present(state: CoreState, *, leads: bool) -> VoteCount:
    """Count under the committed votes, unless only a pending change explains a lack of quorum.

    There must be a cluster.
    """
    nodes = _present_nodes(state, leads)
    counts = [_count(state, config, nodes) for config in reversed(vote_configs(state))]
    committed = counts[0]
    if state.is_mirror:
        # A follower gets no reports on the witness. It has nodes only under a leader with quorum,
        # so the witness is held if they need its vote.
        needs_witness = bool(nodes and committed.config.witness_votes) and not committed.has_quorum
        return VoteCount(committed.config, nodes, has_witness=needs_witness)
    if leads and not state.is_split:
        return committed
    for count in counts:
        if not count.has_quorum:
            return count
    if state.is_split:
        # The routes are up but carry no lease, as when they are too slow. No vote is in effect.
        return _count(state, committed.config, set())
    return committed


def _count(state: CoreState, config: VoteConfig, nodes: Set[NodeName]) -> VoteCount:
    has_witness = bool(nodes and config.witness_votes) and holds_witness(state, config, nodes)
    return VoteCount(config, nodes, has_witness)


def _present_nodes(state: CoreState, leads: bool) -> set[NodeName]:
    if run_state(state) is RunState.STOPPED:
        return set()
    if state.is_split:
        return largest_side(state)
    stopped = {node for node in stopped_nodes(state) if not state.committed_incarnation(node)}
    if not leads:
        return eligible_voters(state) - stopped
    return {
        node
        for node in connected_nodes(state) - stopped
        if not state.is_silent(node) and not _may_be_cut_off(state, node)
    }


def _may_be_cut_off(state: CoreState, node: NodeName) -> bool:
    """Return whether a node waits to join, and has not shown that it reaches the members.

    A partitioned node restarts its service, and would count until its first probe has failed.
    """
    agent = state.agents.by_node(node)
    probe = None if agent is None else agent.join_probe
    if probe is not None and not probe.has_result:
        return bool(leased_members(state))
    return bool(state.unreached_members(node))


def connected_nodes(state: CoreState) -> set[NodeName]:
    """Return the configured nodes that are connected with an acceptable Hello."""
    return {
        agent.node
        for agent in state.agents
        if hello_checks.is_configured(state, agent.hello)
        and not hello_checks.rejection_reason(state, agent.hello)
    }


def eligible_voters(state: CoreState) -> set[NodeName]:
    """Return the nodes whose votes count before there is a leader.

    A node started with PreventQuorum counts only if it is already a member.
    """
    held = state.committed_view
    members = set() if held is None else {member.incarnation for member in held.members}
    return {
        node
        for node in connected_nodes(state)
        if (agent := state.agents.by_node(node)) is not None
        and (not agent.hello.prevents_quorum or agent.incarnation in members)
    }
