"""Decides whether the end of a guest gave up its memory, and whether that was intended.

The verdict is stored in the event that records the end, in the same transaction. Clients read it
from there, so all of them name the same VMs and fail for the same reasons.
"""

from coordinator.eventlog.entries import MemoryFate
from coordinator.store.group_properties import OfflineAction
from coordinator.store.group_rows import GroupRow
from coordinator.store.rows import VmRow


def saves_on_stop(vm: VmRow, group: GroupRow) -> bool:
    """Return whether the VM's memory is saved when it stops.

    An explicit request wins. Otherwise OfflineAction decides, provided that other nodes can read
    the file.
    """
    if vm.saves is not None:
        return vm.saves
    action = group.machine.number("OfflineAction")
    return vm.on and bool(vm.spec.home) and action == OfflineAction.SAVE


def memory_fate(vm: VmRow, group: GroupRow, has_run: bool, has_failed: bool) -> MemoryFate | None:
    """Return the fate of the memory of a live VM that ends without a new saved state.

    Returns None if there was nothing to lose: the guest had not started yet, or its saved state is
    still valid.
    """
    if not has_run or vm.spec.saved is not None:
        return None
    if saves_on_stop(vm, group) or (has_failed and vm.on and vm.saves is None):
        return MemoryFate.LOST
    return MemoryFate.DISCARDED
