"""Carries on the drains: as many VMs at once as there are places, each tried a few times."""

from collections.abc import Mapping

from coordinator import preconditions
from coordinator.membership.pauses import EndDrain, still_on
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

WITHOUT_PLACE = frozenset({"no-memory", "no-switch", "other-processor"})
"""Refusals that a drain ends with: nothing that it waits for would change them."""


class Draining:
    """How often each VM was tried is not kept: a new leader tries again."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._tries: dict[VmName, int] = {}

    def forget(self, node: NodeName) -> None:
        """The node was resumed, or is paused anew."""
        for vm in self._context.state.cache.vms.values():
            if vm.owner == node:
                self._tries.pop(vm.name, None)

    def opened(self, vm: VmName) -> None:
        self._tries[vm] = self._tries.get(vm, 0) + 1

    def tick(self) -> None:
        for row in sorted(self._context.state.cache.nodes.values(), key=lambda row: row.name):
            if row.draining:
                self._carry_on(row)

    def _carry_on(self, row: NodeRow) -> None:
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
        """Nothing moves anywhere, so a VM that has no place now will not have one by waiting."""
        for vm in still_on(self._context.state, node):
            checked = migration_target(self._context.state, vm, None)
            if isinstance(checked, Declined) and checked.code in WITHOUT_PLACE:
                self.opened(vm)


def next_to_move(
    state: CoreState, row: NodeRow, tries: Mapping[VmName, int]
) -> VmName | EndDrain | None:
    """The next VM of a draining node that can go now; EndDrain when none ever will; None: wait.

    What is not highly available stays, and is told of when the drain ends. Disks go first: a VM
    whose volume changes hands while it moves would wait at the worst moment.
    """
    held = state.held
    incarnation = None if held is None else held.incarnation_of(row.name)
    if incarnation is not None and queries.holds_back(state, incarnation):
        return None
    candidates = [
        vm
        for vm in still_on(state, row.name)
        if tries.get(vm, 0) < state.config.drain_tries
        and requirements.only_node(state, state.cache.vms[vm]) is None
    ]
    if not candidates:
        return None if preconditions.taking_part(state, row.name) else EndDrain(row.name)
    for vm in candidates:
        if not isinstance(admission.migration_target(state, vm, None), Declined):
            return vm
    return None
