"""Stops the VMs of a node that shuts down, although its cluster service cannot stop first.

The quorum needs such a node to the end, and a save needs the quorum. So the node stays a member,
and keeps its vote and its disks. Its VMs keep their desired state, and resume with the cluster.
"""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.groups.ownership import NO_AUTO_START
from coordinator.requests import Declined, Request
from coordinator.storage.vm.memory import SHUTDOWN_TIMEOUT_S
from coordinator.store.rows import NodeRow, VmRow, node_key, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, WriteSet
from coordinator.vms.saving import offline_row
from protocol.names import NodeName, VmName


@dataclass(frozen=True, slots=True)
class StopNodeVms(Request):
    """Stop a node's VMs as their settings say. Idempotent; the answer names those that remain."""

    node: NodeName


class StopNodeVmsPlan(Operation[StopNodeVms]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        node = self.body.node
        row = core_state.cache.nodes.get(node)
        if row is None:
            return preconditions.unknown_node(core_state, node)
        incarnation = core_state.committed_incarnation(node)
        if incarnation in (None, row.powering_off):
            return WriteSet()
        for vm in _live_vms(core_state, node):
            if part := _leave_offline(core_state, vm):
                return part
        stop = WriteSet(puts=((node_key(node), replace(row, powering_off=incarnation).data()),))
        return with_stop_actions(core_state, node, stop)

    def answer(self, state: CoreState) -> dict[str, object]:
        """Other nodes that are shutting down count too, because their saves need the quorum."""
        remaining: set[VmName] = set()
        for node, row in state.cache.nodes.items():
            if _is_going_down(state, row):
                remaining.update(vm.name for vm in _live_vms(state, node))
                remaining.update(each.vm for each in preconditions.attempts_involving(state, node))
        return {"node": self.body.node, "remaining": sorted(remaining)}


def with_stop_actions(state: CoreState, node: NodeName, stop: WriteSet) -> WriteSet:
    """Add to a shutdown's write how the VMs that are not clustered are to stop.

    A stop of only the cluster service does without this. Such VMs outlast it on Windows, so their
    stop action is no reason to give up their memory.
    """
    puts = tuple(
        (vm_key(vm.name), row.data())
        for vm in _live_vms(state, node)
        if (row := _with_stop_action(state, vm)) is not None
    )
    if len(puts) > PART_ROWS:
        return WriteSet(puts=puts[:PART_ROWS], is_partial=True)
    return replace(stop, puts=(*stop.puts, *puts))


def _with_stop_action(state: CoreState, vm: VmRow) -> VmRow | None:
    # A VM that migrates may run on elsewhere.
    if vm.clustered or not vm.on or vm.saves is not None or vm.attempt is not None:
        return None
    action = vm.settings.stop_action
    shutdown_s = SHUTDOWN_TIMEOUT_S if action == "ShutDown" else 0.0
    return replace(vm, saves=action in ("Default", "Save"), shutdown_s=shutdown_s)


def _live_vms(state: CoreState, node: NodeName) -> list[VmRow]:
    names = sorted(state.cache.ownership.owned_by(node).groups)
    return [vm for name in names if (vm := state.cache.vms[name]).live]


def _is_going_down(state: CoreState, row: NodeRow) -> bool:
    if state.agents.by_node(row.name) is None:
        return False
    is_draining = row.drain is not None and row.drain.stops is not None
    return is_draining or state.stops_its_vms(row.name)


def _leave_offline(state: CoreState, vm: VmRow) -> WriteSet | None:
    """Take a group offline for good if it does not start with the cluster."""
    if not vm.on or preconditions.check_vm_idle(state, vm):
        return None
    group = state.cache.group(vm.name)
    if group.number("Priority") and group.number("PersistentState"):
        return None
    reason = "its PersistentState is 0" if group.number("Priority") else NO_AUTO_START
    return WriteSet(
        puts=((vm_key(vm.name), offline_row(state, vm).data()),),
        log_entries=(entries.group_left_offline(vm.name, vm.owner, reason),),
        is_partial=True,
    )
