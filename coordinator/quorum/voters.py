"""Which members may vote, by their states.

A control link lets a member acknowledge a view, but gives it no vote. Votes count among members
that exchange heartbeats, which a lease or the reported routes show.
"""

from collections.abc import Iterator, Set

from coordinator.quorum import majority
from coordinator.quorum.arbitration import holds_witness, vote_configs
from coordinator.txn.state import CoreState
from protocol.names import Member, NodeName, VoteConfig


def responsive_members(state: CoreState) -> set[NodeName]:
    """Return the members that can acknowledge a view now."""
    row = state.cache.view
    members: tuple[Member, ...] = () if row is None else row.view.members
    return {
        member.node
        for member in members
        if state.agents.by_incarnation(member.node, member.incarnation) is not None
        and not state.is_silent(member.node)
    }


def leased_members(state: CoreState) -> set[NodeName]:
    """Return the responsive members whose last report showed a lease."""
    members = responsive_members(state)
    return {agent.node for agent in state.agents if agent.node in members and agent.lease_s > 0}


def nodes_awaiting_vote(state: CoreState) -> set[NodeName]:
    """Return the nodes that were added, but are not yet in the committed vote configuration."""
    configs = vote_configs(state)
    if not configs or configs[-1].forced:
        return set()
    return state.cache.nodes.keys() - dict(configs[-1].votes).keys()


def stopped_nodes(state: CoreState) -> set[NodeName]:
    return {name for name, row in state.cache.nodes.items() if row.stopped}


def staying_members(state: CoreState) -> set[NodeName]:
    """Return the members that are staying. A stopping node gives up its vote before it leaves."""
    row = state.cache.view
    return set() if row is None else row.incarnations.keys() - stopped_nodes(state)


def _sides(state: CoreState, members: Set[NodeName]) -> Iterator[set[NodeName]]:
    """Yield each of the members together with those that it reaches."""
    for agent in state.agents:
        if agent.node in members:
            yield {agent.node, *(members & agent.reachable_peers)}


def largest_side(state: CoreState) -> set[NodeName]:
    """Return the responsive member that reaches the most votes, and the members that it reaches."""
    config = vote_configs(state)[-1]
    sides = _sides(state, responsive_members(state))
    return max(sides, key=lambda side: majority.count_votes(config, side), default=set())


def reach_each_other(state: CoreState, members: Set[NodeName], config: VoteConfig) -> bool:
    """Return whether one of the members exchanges heartbeats with a quorum."""
    return not leased_members(state).isdisjoint(members) or any(
        majority.has_quorum(config, side, holds_witness(state, config, side))
        for side in _sides(state, members)
    )


def missing_voters_remedy(state: CoreState, present: Set[NodeName]) -> str:
    """Name the nodes whose votes would help, or return "" if all are present."""
    voters = {node for config in vote_configs(state) for node, votes in config.votes if votes}
    if not (missing := sorted(voters - present)):
        return ""
    return (
        f"Missing voters: {', '.join(missing)}. Start them or repair their networks, or force "
        "quorum if they are lost."
    )
