"""Stop-ClusterNode and Start-ClusterNode: an operator takes a node's cluster service away.

The node's row says that it is stopped. Then its groups are stopped there, cleanly, and started
elsewhere; once it has none it leaves the view, and nobody waits for silence. Its agent stays
connected, is shown Down, and is in no view until the node is started again.
"""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.quorum import assignment
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.store.rows import node_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from protocol.names import Member, NodeName

OPERATOR_STOPPED = "an operator has stopped it"


def must_give_away(state: CoreState, node: NodeName) -> bool:
    """Whether the groups of this node have to go elsewhere: an operator has stopped it."""
    row = state.cache.nodes.get(node)
    return row is not None and row.stopped


def why_leaving(state: CoreState, member: Member) -> str:
    """Why a member goes of its own accord: it is stopped and has nothing left; empty if not so."""
    if not must_give_away(state, member.node) or has_groups(state, member):
        return ""
    if queries.holds_back(state, member.incarnation):
        return ""
    return OPERATOR_STOPPED


def has_groups(state: CoreState, member: Member) -> bool:
    """Whether this life still has a VM, or takes part in an attempt."""
    incarnation, cache = member.incarnation, state.cache
    return any(vm.live and vm.owner_incarnation == incarnation for vm in cache.vms.values()) or any(
        incarnation in (attempt.source_incarnation, attempt.target_incarnation)
        for attempt in cache.unclosed.values()
    )


@dataclass(frozen=True, slots=True)
class Stop(RequestPlan):
    """Write that the node is stopped. What follows is done by tending and by the next view."""

    request: RequestId
    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.node)
        if row.stopped:
            message = f"Node {self.node} is stopped already: start it first."
            return Declined(409, "node-stopped", message)
        refusal = check_votes(core_state, self.node) or preconditions.check_idle(
            core_state, self.node
        )
        if refusal is not None:
            return refusal
        stopped = replace(row, stopped=True, draining=False)
        log_entry = entries.node_stopped(self.node)
        return WriteSet(puts=((node_key(self.node), stopped.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.node, "state": state.node_state(self.node).value}


def check_votes(state: CoreState, node: NodeName) -> Declined | None:
    """Without a member the cluster would stop: that is asked for by another word."""
    if state.held is None or state.held.incarnation_of(node) is None:
        return None
    refusal = assignment.would_lose_quorum(state, node)
    if refusal is None:
        return None
    message = f"{refusal.message} To stop all of them, stop the cluster (Stop-Cluster)."
    return replace(refusal, message=message)


@dataclass(frozen=True, slots=True)
class Start(RequestPlan):
    """Take the stop back: the node joins as soon as it is connected."""

    request: RequestId
    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.node)
        if not row.stopped:
            message = f"Node {self.node} is not stopped: there is nothing to start."
            return Declined(409, "node-not-stopped", message)
        started = replace(row, stopped=False)
        log_entry = entries.node_started(self.node)
        return WriteSet(puts=((node_key(self.node), started.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.node, "state": state.node_state(self.node).value}
