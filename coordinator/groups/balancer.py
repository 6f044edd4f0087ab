"""The memory balancer: keeps the assignments of each node's dynamic VMs in line with their demands.

Assignments are in the VMs' rows, so one writer orders them with placements and migrations, and no
memory is given out twice. A row is written only when its assignment changes.
"""

from dataclasses import dataclass, replace

from coordinator.groups.capacity import free_bytes
from coordinator.groups.dynamic_memory import Claim, share
from coordinator.store.changes import ChangeCursor
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, InternalPlan, WriteSet
from protocol.names import NodeName


def _is_balanced(state: CoreState, vm: VmRow) -> bool:
    """Return whether the memory assigned to the VM may change.

    The target node of a moving VM has already counted the old assignment.
    """
    is_moving = vm.attempt is not None or state.cache.group(vm.name).move_to is not None
    return vm.on and not (vm.paused or is_moving or vm.spec.saved is not None)


@dataclass(frozen=True, slots=True)
class BalanceMemory(InternalPlan):
    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        candidates = core_state.cache.vm_index.balanced_by_node[self.node]
        vms = {vm.name: vm for vm in candidates if _is_balanced(core_state, vm)}
        budget = free_bytes(core_state, self.node) + sum(vm.counted_bytes for vm in vms.values())
        given = share(map(Claim.of, vms.values()), budget)
        # Memory is taken back before it is given, so that each part is valid by itself.
        changes = sorted((size - vms[name].counted_bytes, name) for name, size in given.items())
        rows = [replace(vms[name], assigned_bytes=given[name]) for by, name in changes if by]
        if not rows:
            return None
        puts = tuple((vm_key(row.name), row.data()) for row in rows[:PART_ROWS])
        return WriteSet(puts=puts, is_partial=len(rows) > PART_ROWS)


class MemoryBalancer(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._row_changes: ChangeCursor[str] = ChangeCursor()
        self._free_bytes: dict[NodeName, int] = {}

    def tick(self) -> None:
        """Balance the nodes with dynamic VMs, unless nothing has changed since the last tick."""
        state = self._context.state
        keys = self._row_changes.take(state.cache.changes)
        nodes = sorted(state.cache.vm_index.balanced_by_node.keys())
        before, self._free_bytes = self._free_bytes, {n: free_bytes(state, n) for n in nodes}
        for node, free in self._free_bytes.items():
            if keys is None or keys or before.get(node) != free:
                self._context.writer.put(BalanceMemory(node))
