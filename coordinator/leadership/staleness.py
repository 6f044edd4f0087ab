"""Detects a store that is older than the state on the nodes or the witness (event 1561).

Views and vote configurations are stored before they are sent, so a reported number above the
store's means that the store was restored from a backup. A quorum is then not enough to start
safely, because an absent node may be acting on state that the store has lost.
"""

from coordinator.connectivity.agents import Agent
from coordinator.leadership import hello_checks
from coordinator.quorum.arbitration import vote_configs
from coordinator.txn.state import CoreState
from protocol.names import NodeName, ViewNumber


def record_highest_numbers(state: CoreState) -> None:
    """Record the highest numbers that configured nodes report, so that new ones exceed them."""
    for agent in state.agents:
        if hello_checks.is_configured(state, agent.hello) and not hello_checks.rejection_reason(
            state, agent.hello
        ):
            view, index = reported_numbers(agent)
            state.highest_view = max(state.highest_view, view)
            state.highest_index = max(state.highest_index, index)


def reported_numbers(agent: Agent) -> tuple[ViewNumber, int]:
    """Return the newest view and vote index that the node knows or has read from the witness."""
    votes, witness = agent.hello.votes, agent.witness
    view, index = agent.hello.view, 0 if votes is None else votes.index
    if witness is None:
        return view, index
    return max(view, witness.newest_view), max(index, witness.newest_index)


def is_ahead_of_store(state: CoreState, agent: Agent) -> bool:
    """Return whether the agent reports a view or vote configuration newer than the store's."""
    row = state.cache.view
    if row is None:
        return False
    view, index = reported_numbers(agent)
    newest = max(config.index for config in vote_configs(state))
    if view <= row.view.number and index <= newest:
        return False
    hello = agent.hello
    return hello_checks.is_configured(state, hello) and not hello_checks.rejection_reason(
        state, hello
    )


def disconnected_nodes(state: CoreState) -> tuple[NodeName, ...]:
    """Return the configured nodes that are not connected."""
    connected = {agent.node for agent in state.agents}
    return tuple(sorted(node for node in state.cache.nodes if node not in connected))


def awaited_nodes(state: CoreState) -> tuple[NodeName, ...]:
    """Return the nodes that must report before leading on a stale store. Empty if not stale."""
    if any(is_ahead_of_store(state, agent) for agent in state.agents):
        return disconnected_nodes(state)
    return ()
