"""Witness arbitration: who holds the witness's vote, and whom to ask when nobody does.

A node contends for the witness on its own when it needs the vote to keep its lease. That is not
enough: after a full restart no node has a view, and a cluster with a node majority still benefits
from a spare vote. So the leader, or a coordinator that lacks only the witness's vote, asks the
nodes one at a time. The request grants no rights: nodes take over a held witness only after its
holder's lease grants have expired.
"""

from collections.abc import Callable, Iterable, Mapping, Set
from dataclasses import dataclass, field

from coordinator.connectivity.agents import Agent
from coordinator.events import LinkId
from coordinator.quorum import majority
from coordinator.txn.state import CoreState
from protocol.messages import WitnessRetired
from protocol.names import NodeName, VoteConfig, WitnessState

HOLDING_STATES = (WitnessState.HELD, WitnessState.NEWER)
"""States in which a node holds the witness. In NEWER it may not use the vote yet."""


def vote_configs(state: CoreState) -> list[VoteConfig]:
    """Return the active vote configurations: the newest, then the committed one if it differs.

    A forced configuration is the only active one. Without a cluster the list is empty.
    """
    row = state.cache.view
    if row is None:
        return []
    configs = [row.view.votes]
    if row.held is not None and row.held.votes != row.view.votes and not row.view.votes.forced:
        configs.append(row.held.votes)
    return configs


def holders(state: CoreState, config: VoteConfig) -> set[NodeName]:
    """Return the connected nodes that report holding the witness of `config`.

    A holder may have reported under the previous configuration and since acknowledged the newest
    view with the witness.
    """
    row = state.cache.view
    if config.witness is None or row is None:
        return set()
    newest = row.view.number if row.view.votes.witness == config.witness else None
    same = {known.index for known in vote_configs(state) if known.witness == config.witness}
    same.add(config.index)
    return {
        agent.node
        for agent in state.agents
        if agent.witness is not None
        and agent.witness.state in HOLDING_STATES
        and (
            (agent.witness.index in same and not agent.witness.is_former)
            or agent.acked_with_witness == newest
        )
    }


def replaced_config(state: CoreState) -> VoteConfig | None:
    """Return the committed votes, if a pending view takes their voting witness away."""
    match vote_configs(state):
        case [new, old] if old.witness_votes and old.witness != new.witness:
            return old
    return None


def retirement_of(state: CoreState, config: VoteConfig) -> WitnessRetired | None:
    """Return the report that the witness of `config` was retired for the pending change."""
    report = state.retired_witness
    cluster = state.cache.cluster
    if report is None or cluster is None or config != replaced_config(state):
        return None
    is_current = report.cluster == cluster.id and report.index == vote_configs(state)[0].index
    return report if is_current else None


def holds_witness(state: CoreState, config: VoteConfig, nodes: Set[NodeName]) -> bool:
    """Return whether one of `nodes` holds the witness of `config`, or it is retired."""
    return not holders(state, config).isdisjoint(nodes) or retirement_of(state, config) is not None


def may_acquire_witness(state: CoreState, config: VoteConfig, nodes: Set[NodeName]) -> bool:
    """Return whether the witness is free for one of `nodes`, and is known to accept writes."""
    current = vote_configs(state)[0]
    return config.witness == current.witness and any(
        agent.node in nodes
        and agent.witness is not None
        and agent.witness.index == current.index
        and agent.witness.state is WitnessState.FREE
        and agent.witness.newest_view > 0
        and not agent.witness.is_former
        for agent in state.agents
    )


def have_quorum(
    state: CoreState, nodes: Set[NodeName], releasing: Set[NodeName] = frozenset()
) -> bool:
    """Return whether `nodes` have quorum in every active configuration, and so can commit a view.

    The witness counts only if one of them holds it now. Otherwise its holder may be alive across a
    partition with a lease that depends on it, and a view without that holder would end an
    incarnation whose VMs cannot be restarted. Members that need the witness contend for it, and the
    view is written once they hold it.

    A holder in `releasing` also counts: it owns nothing, and keeps the witness only until this view
    removes it. One of `nodes` then takes over.
    """
    return all(
        majority.has_quorum(config, nodes, holds_witness(state, config, nodes | releasing))
        for config in vote_configs(state)
    )


def have_quorum_with_witness(state: CoreState, nodes: Set[NodeName]) -> bool:
    """Return whether `nodes` would have quorum if they held the witness, which may be lost."""
    return all(
        majority.has_quorum(config, nodes, config.witness is not None)
        for config in vote_configs(state)
    )


@dataclass(slots=True)
class Arbitration:
    """Asks one node at a time to acquire the witness, moving on after a failure or timeout."""

    current_candidate: NodeName | None = None
    asked_on: LinkId | None = None
    asked_at: float = float("-inf")
    tried: set[NodeName] = field(default_factory=set)

    def next_candidate(
        self,
        now: float,
        agents: Iterable[Agent],
        delay_s: float,
        arbitration_max_s: float,
        rank: Callable[[NodeName], tuple[bool, ...]] = lambda _: (),
    ) -> Agent | None:
        """Return the agent to ask now, or None if one is still trying or none is available."""
        candidates = {agent.node: agent for agent in agents}
        since = now - self.asked_at
        timeout_s = delay_s if self._failed(candidates) else arbitration_max_s
        if self.current_candidate in candidates and since < timeout_s:
            if candidates[self.current_candidate].link == self.asked_on:
                return None
            self.tried.discard(self.current_candidate)  # the order may have been lost with its link
        untried = [agent for node, agent in candidates.items() if node not in self.tried]
        if not untried:
            self.tried.clear()
            untried = list(candidates.values())
        if not untried:
            return None
        best = min(
            untried,
            key=lambda agent: (_is_witness_unreachable(agent), rank(agent.node), agent.node),
        )
        self.current_candidate, self.asked_at = best.node, now
        self.asked_on = best.link
        self.tried.add(best.node)
        return best

    def _failed(self, candidates: Mapping[NodeName, Agent]) -> bool:
        """Return whether the node that was asked reports the witness as unreachable."""
        agent = None if self.current_candidate is None else candidates.get(self.current_candidate)
        return agent is not None and _is_witness_unreachable(agent)

    def reset(self) -> None:
        """Reset after the witness was acquired, so that all nodes are candidates next time."""
        self.current_candidate, self.asked_at = None, float("-inf")
        self.tried.clear()


def _is_witness_unreachable(agent: Agent) -> bool:
    return agent.witness is not None and agent.witness.state is WitnessState.UNREACHABLE
