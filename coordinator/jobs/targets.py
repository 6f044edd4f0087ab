"""Records that a move or an import found its target paths free, and so may remove them again."""

from dataclasses import dataclass, replace

from coordinator.connectivity.copiers import Target
from coordinator.storage.disks import queries
from coordinator.storage.vm import move_cleanup
from coordinator.store.rows import vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.messages import (
    MoveReport,
    StorageMirrored,
    StorageMoveEnded,
    TransferProgress,
    TransferReport,
)
from protocol.names import Decision, VmName


@dataclass(frozen=True, slots=True)
class RecordTargetFree(InternalPlan):
    """Mark the VM's job with the number `move` or `transfer`.

    If the job was aborted before this report, the abort could remove nothing. This plan then does.
    """

    vm: VmName
    target: Target
    move: int = 0
    transfer: int = 0

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:  # a failed import deletes its VM
            return self._removals(core_state)
        if vm.move is not None and vm.move.number == self.move:
            is_aborted = vm.move.decision is Decision.ABORTED
            marked = replace(vm, move=replace(vm.move, target_was_free=True))
        elif vm.transfer is not None and vm.transfer.number == self.transfer:
            is_aborted = False
            marked = replace(vm, transfer=replace(vm.transfer, target_was_free=True))
        else:
            return None
        if marked == vm:
            return None
        removals = self._removals(core_state) if is_aborted else None
        return WriteSet(
            puts=((vm_key(vm.name), marked.data()), *(removals.puts if removals else ()))
        )

    def _removals(self, state: CoreState) -> WriteSet | None:
        target = self.target
        home = queries.volume_row(state, target.spec.home)
        if home is None or move_cleanup.is_being_removed(state, home.id, target.folder):
            return None
        puts = move_cleanup.orphan_puts(state, target.folder, target.epoch, target.spec)
        return WriteSet(puts=tuple(puts))


def is_confirmed_by(report: TransferReport | MoveReport) -> bool:
    """Return whether a report shows that the node found the target paths free."""
    match report:
        case TransferProgress() | StorageMirrored():
            return True
        case StorageMoveEnded():
            return False
        case _:
            return report.target_was_free
