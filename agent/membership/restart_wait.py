"""The wait after a restart until the lease grants of the previous incarnation have expired.

Each grant carries its own duration L, so peers need not know about timing changes, but the grantor
does. If L is shortened, longer grants are still outstanding, and the wait after a crash must cover
them. The node record therefore keeps the longer wait (`outlast_s`) until that much time has passed
since the last long grant. If L is lengthened, the record is updated before the first longer grant
is issued.

A grant matters only while the incarnation that received it runs. So no node waits after a full
stop, in which all were off at the same time. A node cannot know that by itself: whoever starts them
marks their records, and each node removes its mark before its first grant.
"""

from collections.abc import Mapping
from dataclasses import replace

from agent.actions import NodeRecord
from protocol.names import NodeName, Timing

FOREVER = float("inf")


def restart_wait_s(record: NodeRecord) -> float:
    """Return how long the next incarnation must wait before it grants leases or acks a view."""
    if is_brand_new(record):
        return 0.0
    return max(record.outlast_s, record.timing.grant_expiry_s)


def is_brand_new(record: NodeRecord) -> bool:
    """Return whether no grant can be outstanding: the node was never clustered, or not recently."""
    return record.cluster is None and record.outlast_s == 0.0


def evicted_record(record: NodeRecord) -> NodeRecord:
    """Return the record of an evicted node, which keeps only its restart wait and installation."""
    return NodeRecord(outlast_s=restart_wait_s(record), installation=record.installation)


def after_full_stop(records: Mapping[NodeName, NodeRecord]) -> dict[NodeName, NodeRecord]:
    """Return the marked records of those nodes that are in a cluster.

    No process of any node in `records` may be running. Nothing is marked if one of them knows a
    further node, because that may still run guests on their grants.
    """
    known: set[NodeName] = set()
    for record in records.values():
        known.update(node for node, _ in record.members)
        known.update(node for node, _ in (record.votes.votes if record.votes else ()))
    if not known <= records.keys():
        return {}
    return {
        node: replace(record, follows_full_stop=True, outlast_s=0.0)
        for node, record in records.items()
        if record.cluster is not None
    }


class RestartWait:
    """Tracks when the longer restart wait can be dropped from the node record."""

    def __init__(self, record: NodeRecord, started_s: float) -> None:
        self.expires_at_s = started_s + restart_wait_s(record) if record.outlast_s else FOREVER

    def apply_timing(self, record: NodeRecord, timing: Timing, now: float) -> NodeRecord:
        """Return the record updated to `timing`, which applies to all grants from now on."""
        if timing == record.timing:
            return record
        before_s = restart_wait_s(record)
        if before_s <= timing.grant_expiry_s:
            self.expires_at_s = FOREVER
            return replace(record, timing=timing, outlast_s=0.0)
        self.expires_at_s = now + before_s
        return replace(record, timing=timing, outlast_s=before_s)

    def drop_if_expired(self, record: NodeRecord, now: float) -> NodeRecord:
        """Return the record without the longer wait if all longer grants have expired."""
        if now < self.expires_at_s:
            return record
        self.expires_at_s = FOREVER
        return replace(record, outlast_s=0.0)
