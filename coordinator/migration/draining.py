"""Node drains: migrate as many VMs at once as there are slots, with a few retries for each."""

from collections.abc import Mapping

from coordinator import preconditions
from coordinator.membership.pauses import EndDrain, remaining_vms
from coordinator.migration import admission
from coordinator.migration.admission import migration_target
from coordinator.migration.attempts import Open
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import requirements
from coordinator.store.rows import NodeRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from protocol.names import NodeName, Verify, VmName

PERMANENT_REFUSALS = frozenset({"no-memory", "no-switch", "other-processor"})
"""Refusals that waiting cannot resolve. They count as failed tries, so the drain can end."""


class DrainController:
    """Advances all drains. Retry counts are not stored, so a new leader starts again from zero."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._tries: dict[VmName, int] = {}

    def reset_tries(self, node: NodeName) -> None:
        """Reset the retry counts of a node's VMs, when it is resumed or paused again."""
        for vm in self._context.state.cache.vms.values():
            if vm.owner == node:
                self._tries.pop(vm.name, None)

    def count_try(self, vm: VmName) -> None:
        self._tries[vm] = self._tries.get(vm, 0) + 1

    def tick(self) -> None:
        for row in sorted(self._context.state.cache.nodes.values(), key=lambda row: row.name):
            if row.draining:
                self._advance(row)

    def _advance(self, row: NodeRow) -> None:
        state, writer = self._context.state, self._context.writer
        move = next_to_move(state, row, self._tries)
        if isinstance(move, EndDrain):
            writer.put(move)
        elif move is not None:
            because = f"node {row.name} is being drained"
            writer.put(Open(None, move, None, state.config.policy, Verify.OFF, because=because))
        elif not state.cache.unclosed:
            self._count_stuck(row.name)

    def _count_stuck(self, node: NodeName) -> None:
        """Count a try for each VM without a target.

        No migration is active, so waiting will not free one.
        """
        for vm in remaining_vms(self._context.state, node):
            checked = migration_target(self._context.state, vm, None)
            if isinstance(checked, Declined) and checked.code in PERMANENT_REFUSALS:
                self.count_try(vm)


def next_to_move(
    state: CoreState, row: NodeRow, tries: Mapping[VmName, int]
) -> VmName | EndDrain | None:
    """Return the next VM that can migrate, `EndDrain` if none ever will, or None to wait.

    VMs that are not highly available stay, and are reported when the drain ends. Disks move first,
    because a change of volume owner would stall a VM that is migrating.
    """
    held = state.committed_view
    incarnation = None if held is None else held.incarnation_of(row.name)
    if incarnation is not None and queries.has_pending_handover(state, incarnation):
        return None
    candidates = [
        vm
        for vm in remaining_vms(state, row.name)
        if tries.get(vm, 0) < state.config.drain_tries
        and requirements.pinned_node(state, state.cache.vms[vm]) is None
    ]
    if not candidates:
        return None if preconditions.attempts_involving(state, row.name) else EndDrain(row.name)
    for vm in candidates:
        if not isinstance(admission.migration_target(state, vm, None), Declined):
            return vm
    return None
