"""Exponential backoff for nodes that were removed while alive, to prevent flapping.

A node sends heartbeats only as a member, so the only way to test its links is to readmit it. The
delay is one lease period, then two, four and at most eight, counted from when the node is actually
out. It resets after the node has stayed long enough. The state is in memory only, so a new leader
readmits at once.
"""

from dataclasses import dataclass

from protocol.names import Incarnation, NodeName

BACKOFF_MAX_LEASES = 8
"""The maximum backoff, in lease periods."""


@dataclass(frozen=True, slots=True)
class Removal:
    """A removed incarnation, and the time until which the node's next one must wait."""

    incarnation: Incarnation
    until: float
    leases: int


class RejoinBackoff:
    """The backoff state of each node."""

    def __init__(self) -> None:
        self._by_node: dict[NodeName, Removal] = {}

    def record_removal(
        self, node: NodeName, incarnation: Incarnation, lease_s: float, now: float
    ) -> None:
        """Start the backoff for a live incarnation that is removed. Idempotent per incarnation."""
        last = self._by_node.get(node)
        if last is not None and last.incarnation == incarnation:
            return
        leases = 1
        if last is not None and now - last.until <= 2 * BACKOFF_MAX_LEASES * lease_s:
            leases = min(2 * last.leases, BACKOFF_MAX_LEASES)
        self._by_node[node] = Removal(incarnation, now + leases * lease_s, leases)

    def may_rejoin(self, node: NodeName, now: float) -> bool:
        last = self._by_node.get(node)
        return last is None or now >= last.until
