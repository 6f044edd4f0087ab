"""Computes a node's lease: it may run guests while it holds grants from a quorum of votes."""

from collections.abc import Mapping

from protocol.names import NodeName, VoteConfig

NO_LEASE = 0.0
"""The expiry of a lease that was never granted or has been revoked."""

NEVER = float("-inf")


def lease_end(
    votes: VoteConfig, grant_ends: Mapping[NodeName, float], witness_end: float = NEVER
) -> float:
    """Return the latest time until which the grants form a quorum, or `NO_LEASE`.

    `grant_ends` has the expiry of each node's grant, including this node's own, and `witness_end`
    that of the witness vote. Nodes without votes are ignored.
    """
    needed = votes.needed
    counted = 0
    ends = [
        (grant_ends[node], weight)
        for node, weight in votes.votes
        if weight > 0 and node in grant_ends
    ]
    if votes.witness is not None and votes.witness_votes > 0 and witness_end > NEVER:
        ends.append((witness_end, votes.witness_votes))
    ends.sort(reverse=True)
    for end, weight in ends:
        counted += weight
        if counted >= needed:
            return max(end, NO_LEASE)
    return NO_LEASE


def is_quorum_alone(votes: VoteConfig, node: NodeName, holds_witness: bool = False) -> bool:
    """Return whether the node's own votes, plus the witness vote if it holds it, are a quorum.

    Examples are a one-node cluster, the survivor of two nodes with a witness, and disk-only mode.
    """
    own = dict(votes.votes).get(node, 0)
    if holds_witness and votes.witness is not None:
        own += votes.witness_votes
    return own >= votes.needed
