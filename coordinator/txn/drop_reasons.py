"""The sentence that the event log gives for each cause of a member's removal."""

from coordinator.store.dropped_members import DropCause, DroppedMember
from coordinator.txn.state import CoreState
from protocol.names import Member

REASONS = {
    DropCause.RESTARTED: "it restarted with a new incarnation",
    DropCause.UNREACHABLE: "it missed heartbeats on all networks",
    DropCause.LINKS_BROKEN: "its links to the remaining members are broken",
    DropCause.NO_LEASE: "it has had no lease for {lease_s:g} s because too few members support it",
    DropCause.FORCED: "quorum was forced without it",
    DropCause.STOPPED: "an operator has stopped it",
    DropCause.EVICTED: "an operator has evicted it",
    DropCause.QUARANTINED: "it is quarantined",
    DropCause.CLUSTER_STOPPED: "the cluster was stopped",
}


def dropped_for(
    state: CoreState, member: Member | DroppedMember, cause: DropCause
) -> DroppedMember:
    reason = REASONS[cause].format(lease_s=state.cache.timing.grant_s)
    return DroppedMember(member.node, member.incarnation, reason, cause)
