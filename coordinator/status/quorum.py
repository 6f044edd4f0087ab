"""Quorum status: the voters, the votes present, and how many more can be lost."""

from typing import Any

from coordinator.connectivity.agents import Agent
from coordinator.leadership.leading import configured_heard
from coordinator.quorum import majority
from coordinator.quorum.arbitration import holders, vote_configs
from coordinator.txn.state import CoreState
from protocol.messages import WitnessStatus
from protocol.names import NodeName, VoteConfig, WitnessState

WITNESS_STATES = {
    WitnessState.UNKNOWN: "Unknown",
    WitnessState.UNREACHABLE: "Unreachable",
    WitnessState.FREE: "Free",
    WitnessState.OTHER: "Other",
    WitnessState.CONTENDING: "Contending",
    WitnessState.HELD: "Held",
    WitnessState.NEWER: "Newer",
}
"""The API's witness states. Clients depend on these strings."""


Data = dict[str, Any]

SAID_FIRST = (
    *(WitnessState.HELD, WitnessState.NEWER, WitnessState.CONTENDING, WitnessState.OTHER),
    *(WitnessState.FREE, WitnessState.UNREACHABLE, WitnessState.UNKNOWN),
)
"""If nodes report different witness states, the first in this order wins: it is the best
informed.
"""

NONE: Data = {
    **{"mode": None, "votes": 0, "present": 0, "needed": 0, "has_quorum": False},
    **{"forced": False, "witness": None, "may_fail": 0, "outlook": "No cluster has been formed."},
    **{"personality": None, "index": 0, "pending": False, "nodes": []},
}

GLANCE = ("mode", "votes", "present", "needed", "has_quorum", "forced", "may_fail")


def quorum_data(state: CoreState, leads: bool) -> Data:
    """Return the full quorum status, with every voter and the totals."""
    configs, cluster = vote_configs(state), state.cache.cluster
    if not configs or cluster is None:
        return NONE
    config = configs[-1]  # the committed one, even while a change is pending
    heard = {node for node in configured_heard(state) if not leads or not state.silent(node)}
    witness = _witness(state, config, heard)
    carried = witness is not None and witness["counted"]
    present = majority.votes_of(config, heard) + (config.witness_votes if carried else 0)
    spare = present - config.needed
    return {
        "mode": config.mode.value,
        "votes": config.total,
        "present": present,
        "needed": config.needed,
        "has_quorum": spare >= 0,
        "forced": config.forced,
        "witness": witness,
        "may_fail": max(0, spare),
        "outlook": outlook(config, spare, carried),
        "personality": cluster.personality.value,
        "index": config.index,
        "pending": len(configs) > 1,
        "nodes": [_voter(state, node, config, heard) for node in sorted(state.cache.nodes)],
    }


def glance(data: Data) -> Data:
    """Return the quorum fields that appear in the cluster status."""
    witness = data["witness"]
    short = witness and {key: witness[key] for key in ("name", "kind", "state", "holder")}
    return {**{key: data[key] for key in GLANCE}, "witness": short}


def outlook(config: VoteConfig, spare: int, carried: bool) -> str:
    """Describe in one sentence how many more votes the cluster can lose."""
    if spare < 0:
        missing = f"{-spare} more {_votes(-spare)}"
        if config.witness is not None and config.witness_votes and not carried:
            return f"There is no quorum: it needs {missing} from the nodes or the witness."
        return f"There is no quorum: it needs {missing}."
    if not any(votes for _, votes in config.votes):
        return (
            "The cluster survives as long as one node is left, but loses quorum if the witness "
            "fails."
        )
    if spare == 0:
        return "The cluster loses quorum if one more vote is lost."
    return f"The cluster can lose {spare} more {_votes(spare)}."


def _votes(number: int) -> str:
    return "vote" if number == 1 else "votes"


def _voter(state: CoreState, node: NodeName, config: VoteConfig, heard: set[NodeName]) -> Data:
    votes = dict(config.votes).get(node, 0)
    status = _status_of(state.agents.at(node), config)
    return {
        "name": node,
        "votes": votes,
        "weight": state.cache.nodes[node].weight,
        "state": state.node_state(node).value,
        "counted": node in heard and votes > 0,
        "witness": None if status is None else WITNESS_STATES[status.state],
    }


def _witness(state: CoreState, config: VoteConfig, heard: set[NodeName]) -> Data | None:
    """Return the witness as the reachable nodes report it.

    Its vote counts while one of them holds it.
    """
    witness = config.witness
    if witness is None:
        return None
    found = {
        status.state
        for agent in state.agents
        if agent.node in heard and (status := _status_of(agent, config)) is not None
    }
    holder = min(holders(state, config) & heard, default=None)
    return {
        "name": witness.name,
        "kind": witness.kind.value,
        "path": witness.path,
        "votes": config.witness_votes,
        "state": WITNESS_STATES[next((s for s in SAID_FIRST if s in found), WitnessState.UNKNOWN)],
        "holder": holder,
        "counted": holder is not None and config.witness_votes > 0,
    }


def _status_of(agent: Agent | None, config: VoteConfig) -> WitnessStatus | None:
    """Return a node's latest report on the witness of this vote configuration."""
    if agent is None or agent.witness is None or agent.witness.index != config.index:
        return None
    return agent.witness if config.witness is not None else None
