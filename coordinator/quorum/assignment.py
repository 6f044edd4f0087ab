"""Vote assignment by mode, weight and personality, and checks against losing quorum.

2008 R2 is static: each configured node votes with its weight, up or down. 2012 adds dynamic quorum:
after each committed membership change, only nodes that are up have a vote. 2012 R2 also keeps the
total odd, by toggling the witness's vote or, without a witness, by removing one node's vote.
"""

from collections.abc import Mapping, Set
from dataclasses import replace

from coordinator.quorum import majority
from coordinator.quorum.arbitration import holds_witness, may_acquire_witness, vote_configs
from coordinator.quorum.voters import (
    leased_members,
    nodes_awaiting_vote,
    responsive_members,
    staying_members,
)
from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, QuorumMode, VoteConfig, Witness, WitnessKind
from protocol.units import plural
from protocol.windows.personalities import Feature

WITNESS_KIND_BY_MODE = {
    QuorumMode.NODE_MAJORITY: None,
    QuorumMode.NODE_AND_DISK: WitnessKind.DISK,
    QuorumMode.NODE_AND_SHARE: WitnessKind.SHARE,
    QuorumMode.DISK_ONLY: WitnessKind.DISK,
}
"""The kind of witness that each mode requires."""


def default_mode(nodes: int, witness: WitnessKind | None) -> QuorumMode:
    """Return the default mode. An even node count without a witness gets node majority."""
    if nodes % 2 == 1 or witness is None:
        return QuorumMode.NODE_MAJORITY
    if witness is WitnessKind.DISK:
        return QuorumMode.NODE_AND_DISK
    return QuorumMode.NODE_AND_SHARE


def assign_votes(
    index: int,
    mode: QuorumMode,
    witness: Witness | None,
    weights: Mapping[NodeName, int],
    up: Set[NodeName] | None = None,
    tie_breaker: NodeName | None = None,
    *,
    keeps_odd: bool = True,
) -> VoteConfig:
    """Build the vote configuration for `mode`.

    `up` is the set of nodes that are up under dynamic quorum (2012), or None for static votes. With
    `keeps_odd` (2012 R2), the witness votes only if the node votes are even; without a witness,
    `tie_breaker` then loses its vote.
    """
    votes = {node: 0 if mode is QuorumMode.DISK_ONLY else w for node, w in weights.items()}
    witness_votes = 0 if witness is None else 1
    if up is not None and mode is not QuorumMode.DISK_ONLY:
        votes = {node: vote if node in up else 0 for node, vote in votes.items()}
        even = sum(votes.values()) % 2 == 0
        if keeps_odd and witness is not None:
            witness_votes = 1 if even else 0
        elif keeps_odd and even and tie_breaker is not None and votes.get(tie_breaker):
            votes[tie_breaker] = 0
    return VoteConfig(index, tuple(sorted(votes.items())), mode, witness, witness_votes)


def next_index(state: CoreState) -> int:
    """Return an index above every vote configuration that is stored or was reported."""
    known = [config.index for config in vote_configs(state)]
    return max([*known, state.highest_index], default=0) + 1


def next_config(
    state: CoreState,
    *,
    without: NodeName | None = None,
    weights: Mapping[NodeName, int] | None = None,
    mode: tuple[QuorumMode, Witness | None] | None = None,
    up: Set[NodeName] | None = None,
    ends_force: bool = False,
) -> VoteConfig:
    """Return the next vote configuration, with a node removed, new weights or a new mode.

    `weights` may include a joining node. `up` lists the members of the accompanying view. Forced
    votes persist unless `ends_force` or `mode` is given.
    """
    row = state.cache.view
    assert row is not None
    current = row.view.votes
    if current.forced and mode is None and not ends_force:
        kept = tuple((node, vote) for node, vote in current.votes if node != without)
        return replace(current, index=next_index(state), votes=kept)
    all_weights = {node.name: node.weight for node in state.cache.nodes.values()} | dict(
        weights or {}
    )
    if without is not None:
        all_weights.pop(without, None)
    chosen, witness = mode or (current.mode, current.witness)
    members = {m.node for m in row.view.members} if up is None else up
    alive = (members - {without}) if is_dynamic(state) else None
    tie_breaker = None if alive is None else _tie_breaker(state, all_weights, alive)
    keeps_votes_odd = state.cache.supports(Feature.DYNAMIC_WITNESS)
    return assign_votes(
        next_index(state),
        chosen,
        witness,
        all_weights,
        alive,
        tie_breaker,
        keeps_odd=keeps_votes_odd,
    )


def due_votes(state: CoreState) -> VoteConfig | None:
    """Return the votes that the configuration and the members call for, if they differ from now.

    A stopped cluster keeps its votes, so that it starts in whatever order its nodes are turned off.
    Forced votes stay until all nodes have a lease, or enough for a quorum of the configured votes.
    """
    row = state.cache.view
    cluster = state.cache.cluster
    if row is None or cluster is None or cluster.stopped:
        return None
    if row.view.votes.forced:
        leased = leased_members(state)
        if leased != state.cache.nodes.keys() and not has_configured_quorum(state, leased):
            return None
    config = next_config(state, up=staying_members(state), ends_force=True)
    return None if are_same_votes(config, row.view.votes) else config


def are_same_votes(config: VoteConfig, other: VoteConfig) -> bool:
    return replace(config, index=other.index) == other


def is_dynamic(state: CoreState) -> bool:
    cluster = state.cache.cluster
    return (
        cluster is not None
        and state.cache.supports(Feature.DYNAMIC_QUORUM)
        and dict(cluster.properties).get("DynamicQuorum", 1) != 0
    )


def has_configured_quorum(state: CoreState, nodes: Set[NodeName]) -> bool:
    """Return whether `nodes` would have quorum if every configured node voted with its weight."""
    row = state.cache.view
    if row is None:
        return False
    weights = {node.name: node.weight for node in state.cache.nodes.values()}
    static = assign_votes(
        row.view.votes.index, row.view.votes.mode, row.view.votes.witness, weights
    )
    return majority.has_quorum(static, nodes, holds_witness(state, static, nodes))


def _tie_breaker(
    state: CoreState, weights: Mapping[NodeName, int], up: Set[NodeName]
) -> NodeName | None:
    """Return the node that loses its vote to break a tie.

    That is the one named by LowerQuorumPriorityNodeID if it is up and has a vote, otherwise the
    voter with the highest id.
    """
    cluster, nodes = state.cache.cluster, state.cache.nodes
    named = dict(cluster.properties).get("LowerQuorumPriorityNodeID", 0) if cluster else 0
    voters = [node for node, weight in weights.items() if weight and node in up]
    ids = {node: nodes[node].id if node in nodes else len(nodes) + 1 for node in voters}
    for node in voters:
        if named and ids[node] == named:
            return node
    return max(voters, key=lambda node: (ids[node], node), default=None)


def check_vote_change(
    state: CoreState, config: VoteConfig, nodes: Set[NodeName]
) -> Declined | None:
    """Decline a change to `config` unless `nodes` have quorum both before and after it.

    A witness that the change adds does not count: nobody holds it yet, and nobody ever will if its
    path is wrong. A witness that the change removes counts if one of the nodes can retire it.
    A node that has just been added counts only once it has a lease.
    """
    row = state.cache.view
    if row is not None and (not row.is_committed or state.now < state.quiet_until):
        message = "The membership is changing: retry in a few seconds."
        return Declined(ErrorCode.VIEW_PENDING, message, waits_for="the change of membership")
    nodes = nodes - (nodes_awaiting_vote(state) - leased_members(state))
    retiring = {each.node for each in state.agents}
    for known in (*vote_configs(state), config):
        able = nodes if known.witness == config.witness else nodes & retiring
        has_witness = holds_witness(state, known, able) or may_acquire_witness(state, known, able)
        if not majority.has_quorum(known, nodes, has_witness):
            have = majority.count_votes(known, nodes, has_witness)
            return Declined(
                ErrorCode.QUORUM_WOULD_BE_LOST,
                f"The change would lose quorum: {plural(have, 'vote')} present, {known.needed} "
                f"needed. {_remedy(state, known)} first (5954).",
                is_lab_limit=known is config and config.mode is QuorumMode.DISK_ONLY,
            )
    return None


def _remedy(state: CoreState, config: VoteConfig) -> str:
    """Return the remedy for a change that lacks quorum in the given configuration."""
    if config.mode is QuorumMode.DISK_ONLY:
        current = next(iter(vote_configs(state)), config)
        if current.witness == config.witness and not current.witness_votes:
            return "No node holds the witness, because it has no vote: set DynamicQuorum to 0"
        return f"Set {QuorumMode.NODE_AND_DISK.value} with the same disk"
    return "Start more nodes or repair the witness"


def check_quorum_without(
    state: CoreState, leaving: NodeName, evict: bool = False
) -> Declined | None:
    """Decline to stop or evict `leaving` if the remaining members would lack quorum.

    A stopped node keeps its vote under static quorum and gives it up under dynamic quorum. If it
    holds the witness, another node takes that over. Stopped members are about to leave too.
    """
    row = state.cache.view
    if row is None:
        return None
    responsive = responsive_members(state)
    gone = {leaving, *(name for name, node in state.cache.nodes.items() if node.stopped)}
    staying = responsive - gone
    configs = vote_configs(state) if evict or not is_dynamic(state) else []
    if evict or is_dynamic(state):
        up = {member.node for member in row.view.members} - gone
        configs.append(next_config(state, without=leaving if evict else None, up=up))
    for config in configs:
        has_witness = bool(staying) and holds_witness(state, config, responsive)
        if majority.has_quorum(config, staying, has_witness):
            continue
        have = majority.count_votes(config, staying, has_witness)
        verb, number = ("evicted", " (5939)") if evict else ("stopped", "")
        without_vote = next_config(state, weights={leaving: 0})
        alternative = (
            ", or set its weight to 0,"
            if check_vote_change(state, without_vote, responsive) is None
            else ""
        )
        return Declined(
            ErrorCode.QUORUM_WOULD_BE_LOST,
            f"Quorum would be lost without node {leaving}: {plural(have, 'vote')} left, "
            f"{config.needed} needed. Start more nodes{alternative} before it is {verb}{number}.",
        )
    return None
