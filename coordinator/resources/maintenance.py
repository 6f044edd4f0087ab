"""Maintenance mode of a clustered disk or a shared volume."""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.groups.ownership import group_puts
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.disks.plans import find_disk, not_available_storage
from coordinator.store.disk_rows import disk_key
from coordinator.store.rows import vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, WriteSet
from coordinator.vms.saving import offline_row
from protocol.disks import DiskRole
from protocol.error_codes import ErrorCode
from protocol.windows.personalities import Feature


@dataclass(frozen=True, slots=True)
class MaintainDisk(Request):
    """Turn maintenance mode on or off. With `is_volume`, only a shared volume matches."""

    disk: str
    on: bool
    is_volume: bool = False


class MaintainDiskPlan(Operation[MaintainDisk]):
    """Turn maintenance mode on or off.

    VMs with files on the disk are stopped and must be restarted manually. Those that do not fit
    into the transaction are stopped before it, so no VM is on once the mode is set.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = find_disk(core_state, self.body.disk, self.body.is_volume)
        if isinstance(row, Declined):
            return row
        if row.role is DiskRole.WITNESS:
            return not_available_storage(row)
        if row.maintenance == self.body.on:
            message = (
                f"Maintenance mode is already {'on' if self.body.on else 'off'} for {row.name}."
            )
            return Declined(ErrorCode.AS_IT_WAS, message)
        by_action = core_state.cache.supports(Feature.MAINTENANCE_OFFLINE_ACTION)
        running = []
        for name in queries.users_of(core_state, row.volume) if self.body.on else ():
            vm = core_state.cache.vms[name]
            if refusal := preconditions.check_vm_idle(core_state, vm):
                return refusal
            if not vm.on:
                continue
            if by_action and (refusal := preconditions.check_no_storage_move(vm)):
                return refusal
            running.append(vm)
        part = [
            offline_row(core_state, vm) if by_action else replace(vm, on=False, waiting="")
            for vm in running[: PART_ROWS // 2]
        ]
        puts = [(vm_key(vm.name), vm.data()) for vm in part]
        for vm in part:  # a move ends with the start on the target, which will not come
            puts += group_puts(core_state, replace(core_state.cache.group(vm.name), move_to=None))
        if len(running) > len(part):
            return WriteSet(puts=tuple(puts), is_partial=True)
        puts.insert(0, (disk_key(row.id), replace(row, maintenance=self.body.on).data()))
        log_entry = entries.maintenance_set(row.name, row.volume, self.body.on)
        return WriteSet(puts=tuple(puts), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"disk": self.body.disk, "maintenance": self.body.on}
