"""Decides when the witness is handed over, which unlike a takeover interrupts no lease.

It leaves a node that is stopped, evicted or drained, and follows a move of `Cluster Group`.
"""

from coordinator.connectivity.agents import Agent
from coordinator.quorum import voters
from coordinator.quorum.arbitration import holders
from coordinator.store.dropped_members import DropCause
from coordinator.txn.state import CoreState
from protocol.names import Incarnation, NodeName, WitnessState


def leaving_incarnations(state: CoreState) -> tuple[Incarnation, ...]:
    """Return the incarnations from which a member may take the witness without waiting."""
    row = state.cache.view
    if row is None:
        return ()
    leaving = voters.stopped_nodes(state)
    if planned_successors(state):
        leaving |= _holders(state)
    return (
        *(member.incarnation for member in row.view.members if member.node in leaving),
        *(member.incarnation for member in row.dropped if member.cause.is_planned),
    )


def is_evicting(state: CoreState) -> bool:
    """Return whether a pending view removes a member that has been evicted."""
    row = state.cache.view
    if row is None or row.is_committed:
        return False
    return any(member.cause is DropCause.EVICTED for member in row.dropped)


def successors(state: CoreState) -> list[Agent]:
    """Return the staying members that can take the witness over."""
    nodes = voters.staying_members(state) & voters.leased_members(state)
    return [
        agent
        for agent in state.agents
        if agent.node in nodes
        and agent.witness is not None
        and agent.witness.state is not WitnessState.UNREACHABLE
    ]


def is_awaited(state: CoreState, node: NodeName) -> bool:
    """Return whether a stopped member stays until another has taken the witness from it."""
    holding = _holders(state)
    is_handed_over = not holding.isdisjoint(voters.staying_members(state))
    return node in holding and not is_handed_over and bool(successors(state))


def _holders(state: CoreState) -> set[NodeName]:
    """Return the holder of a voting witness, and its predecessor until that has noticed."""
    row = state.cache.view
    if row is None or not row.view.votes.witness_votes:
        return set()
    return holders(state, row.view.votes) & voters.responsive_members(state)


def is_drained(state: CoreState, node: NodeName) -> bool:
    row = state.cache.nodes.get(node)
    return row is not None and row.paused and row.drain is not None


def rank(state: CoreState, node: NodeName) -> tuple[bool, bool]:
    """Order the candidates for the witness: the owner of its group first, drained nodes last."""
    cluster = state.cache.cluster
    is_owner = cluster is not None and cluster.cluster_group.owner == node
    return is_drained(state, node), not is_owner


def move_target(state: CoreState) -> NodeName | None:
    """Return the node to which `Cluster Group` was moved, until it alone holds the witness."""
    cluster = state.cache.cluster
    row = state.cache.view
    if cluster is None or row is None or not row.view.votes.witness_votes:
        return None
    group = cluster.cluster_group
    return group.owner if group.awaits_witness and _holders(state) != {group.owner} else None


def is_following_group(state: CoreState) -> bool:
    """Return whether the witness has yet to arrive at a move's target that can take it."""
    target = move_target(state)
    return target is not None and any(agent.node == target for agent in successors(state))


def planned_successors(state: CoreState) -> list[Agent]:
    """Return the members of which one is to take the witness, because of a move or a drain."""
    holding = _holders(state)
    target = move_target(state)
    is_holder_drained = any(is_drained(state, node) for node in holding)
    if target is None and not is_holder_drained:
        return []
    # Across a split, a handover would take the quorum from the side that has won.
    able = [agent for agent in successors(state) if holding <= {agent.node, *agent.reachable_peers}]
    if targets := [agent for agent in able if agent.node == target]:
        return targets
    return [agent for agent in able if is_holder_drained and not is_drained(state, agent.node)]


def delays_drain(state: CoreState, node: NodeName) -> bool:
    """Return whether the node still has a witness that another can take."""
    return node in _holders(state) and bool(planned_successors(state))
