"""Vote counting. Quorum is more than half of all configured node and witness votes.

One sum covers all four Windows quorum modes, because a mode only determines how votes are assigned:
in disk-only mode the witness has the only vote. The witness sends no heartbeats, so its vote counts
with the node that holds it.
"""

from collections.abc import Collection, Mapping, Set

from protocol.names import NodeName, VoteConfig


def count_votes(config: VoteConfig, nodes: Set[NodeName], witness: bool = False) -> int:
    """Return the votes of `nodes`, plus the witness's if `witness`. Unknown nodes have none."""
    witness_votes = config.witness_votes if witness else 0
    return witness_votes + sum(votes for node, votes in config.votes if node in nodes)


def has_quorum(config: VoteConfig, nodes: Set[NodeName], witness: bool = False) -> bool:
    """Return whether the votes are a majority. A configuration without votes has no quorum."""
    return count_votes(config, nodes, witness) >= config.needed


def quorum_since(
    config: VoteConfig, heard_at: Mapping[NodeName, float], holders: Collection[NodeName] = ()
) -> float:
    """Return the latest time at or after which a quorum of voters has responded, or -inf.

    The witness responds with its holder. If several nodes claim it, because one has not yet noticed
    losing it, its vote counts once, with the most recent of them.
    """
    voters = [(heard_at[node], votes) for node, votes in config.votes if node in heard_at]
    witness_heard_at = max((heard_at[node] for node in holders if node in heard_at), default=None)
    if witness_heard_at is not None:
        voters.append((witness_heard_at, config.witness_votes))
    total = 0
    for heard, votes in sorted(voters, reverse=True):
        total += votes
        if total >= config.needed:
            return heard
    return float("-inf")
