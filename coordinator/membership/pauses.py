"""Plans that pause a node, resume it and end its drain."""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Declined
from coordinator.store.rows import node_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, RequestPlan, WriteSet
from protocol.names import NodeName, NodeState, VmName


@dataclass(frozen=True, slots=True)
class Pause(RequestPlan):
    """Suspend-ClusterNode: stop placing groups on a node. `drain` also migrates its VMs away."""

    request: RequestId
    node: NodeName
    drain: bool

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.node)
        state = core_state.node_state(self.node)
        if state not in (NodeState.UP, NodeState.PAUSED):
            message = f"Node {self.node} is {state.value}: only a node that is Up can be paused."
            return Declined(409, f"node-{state.value.lower()}", message)
        if row.paused and (row.draining or not self.drain):
            message = f"Node {self.node} is already paused: resume it first."
            return Declined(409, "node-paused", message)
        paused = replace(row, paused=True, draining=self.drain)
        log_entry = entries.node_paused(self.node, self.drain)
        return WriteSet(puts=((node_key(self.node), paused.data()),), log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class Resume(RequestPlan):
    """Resume-ClusterNode: let the node accept groups again, and end any drain."""

    request: RequestId
    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.node)
        if not row.paused:
            message = f"Node {self.node} is not paused: there is nothing to resume."
            return Declined(409, "node-not-paused", message)
        resumed = replace(row, paused=False, draining=False)
        log_entry = entries.node_resumed(self.node)
        return WriteSet(puts=((node_key(self.node), resumed.data()),), log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class EndDrain(InternalPlan):
    """End a drain that has no movable VMs left. The node stays paused."""

    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.nodes.get(self.node)
        if row is None or not row.draining:
            return None
        ended = replace(row, draining=False)
        log_entry = entries.drain_ended(self.node, remaining_vms(core_state, self.node))
        return WriteSet(puts=((node_key(self.node), ended.data()),), log_entries=(log_entry,))


def remaining_vms(state: CoreState, node: NodeName) -> tuple[VmName, ...]:
    """Return the VMs that are running or starting on `node`."""
    rows = state.cache.vms.values()
    return tuple(sorted(vm.name for vm in rows if vm.owner == node and vm.on and vm.live))
