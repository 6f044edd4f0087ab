"""An agent's report of the peers that failed authentication with it."""

from dataclasses import dataclass

from protocol.names import Incarnation

REJECTED_PEERS_MAX = 16


@dataclass(frozen=True, slots=True)
class RejectedPeer:
    """`count` failures for one `reason`. `peer` is the name that was claimed, or ""."""

    peer: str
    address: str
    reason: str
    count: int


@dataclass(frozen=True, slots=True)
class PeersRejected:
    """The agent's current authentication failures. Replaces its previous report."""

    incarnation: Incarnation
    peers: tuple[RejectedPeer, ...]
