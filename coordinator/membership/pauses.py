"""The transactions that pause and resume a node and end its drain."""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Declined
from coordinator.store.rows import node_key
from coordinator.txn.state import Scene
from coordinator.txn.writer import Draft, InternalPlan, RequestPlan
from protocol.names import NodeName, NodeState, VmName


@dataclass(frozen=True, slots=True)
class Pause(RequestPlan):
    """Suspend-ClusterNode: no new groups; with `drain` its VMs move away, too."""

    request: RequestId
    node: NodeName
    drain: bool

    def draft(self, scene: Scene) -> Draft | Declined:
        row = scene.book.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(scene, self.node)
        state = scene.node_state(self.node)
        if state not in (NodeState.UP, NodeState.PAUSED):
            sentence = f"Node {self.node} is {state.value}: only a node that is Up can be paused."
            return Declined(409, f"node-{state.value.lower()}", sentence)
        if row.paused and (row.draining or not self.drain):
            sentence = f"Node {self.node} is paused already: resume it first."
            return Declined(409, "node-paused", sentence)
        paused = replace(row, paused=True, draining=self.drain)
        note = entries.node_paused(self.node, self.drain)
        return Draft(puts=((node_key(self.node), paused.data()),), notes=(note,))


@dataclass(frozen=True, slots=True)
class Resume(RequestPlan):
    """Resume-ClusterNode: the node accepts groups again; a drain of it ends."""

    request: RequestId
    node: NodeName

    def draft(self, scene: Scene) -> Draft | Declined:
        row = scene.book.nodes.get(self.node)
        if row is None:
            return preconditions.unknown_node(scene, self.node)
        if not row.paused:
            sentence = f"Node {self.node} is not paused: there is nothing to resume."
            return Declined(409, "node-not-paused", sentence)
        resumed = replace(row, paused=False, draining=False)
        note = entries.node_resumed(self.node)
        return Draft(puts=((node_key(self.node), resumed.data()),), notes=(note,))


@dataclass(frozen=True, slots=True)
class EndDrain(InternalPlan):
    """No VM is left that the drain could move; the node stays paused."""

    node: NodeName

    def draft(self, scene: Scene) -> Draft | None:
        row = scene.book.nodes.get(self.node)
        if row is None or not row.draining:
            return None
        ended = replace(row, draining=False)
        note = entries.drain_ended(self.node, still_on(scene, self.node))
        return Draft(puts=((node_key(self.node), ended.data()),), notes=(note,))


def still_on(scene: Scene, node: NodeName) -> tuple[VmName, ...]:
    """VMs that run, or are meant to, on `node`."""
    rows = scene.book.vms.values()
    return tuple(sorted(vm.name for vm in rows if vm.owner == node and vm.on and vm.live))
