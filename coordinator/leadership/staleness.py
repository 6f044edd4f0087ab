"""Whether the store is older than what nodes and the witness remember (event 1561).

Every view and vote configuration is written before anybody is shown it. So a number above the
store's own means that the store was put back from a backup. Then a quorum of nodes is not enough to
start above everything: who is missing may live by what the store has lost.
"""

from coordinator.connectivity.agents import Agent
from coordinator.leadership import hello_checks
from coordinator.quorum.arbitration import vote_configs
from coordinator.txn.state import CoreState
from protocol.names import NodeName, ViewNumber


def learn_numbers(state: CoreState) -> None:
    """Remember the newest numbers that configured nodes tell of; what follows starts above them."""
    for agent in state.agents:
        if hello_checks.belongs(state, agent.hello) and not hello_checks.why_turned_away(
            state, agent.hello
        ):
            view, index = told_by(agent)
            state.highest_view = max(state.highest_view, view)
            state.highest_index = max(state.highest_index, index)


def told_by(agent: Agent) -> tuple[ViewNumber, int]:
    """The newest view and vote configuration that a node knows of, or has read in the witness."""
    votes, witness = agent.hello.votes, agent.witness
    view, index = agent.hello.view, 0 if votes is None else votes.index
    if witness is None:
        return view, index
    return max(view, witness.newest_view), max(index, witness.newest_index)


def knows_more(state: CoreState, agent: Agent) -> bool:
    """It tells of a view or a vote configuration that the store has never heard of."""
    row = state.cache.view
    if row is None:
        return False
    view, index = told_by(agent)
    newest = max(config.index for config in vote_configs(state))
    if view <= row.view.number and index <= newest:
        return False
    hello = agent.hello
    return hello_checks.belongs(state, hello) and not hello_checks.why_turned_away(state, hello)


def unheard(state: CoreState) -> tuple[NodeName, ...]:
    """Configured nodes that have not said what they know."""
    told = {agent.node for agent in state.agents}
    return tuple(sorted(node for node in state.cache.nodes if node not in told))


def missing(state: CoreState) -> tuple[NodeName, ...]:
    """Who must be heard before anybody leads on a store that is stale; nobody if it is not."""
    if any(knows_more(state, agent) for agent in state.agents):
        return unheard(state)
    return ()
