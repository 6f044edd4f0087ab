"""VMs whose names differ only in case or Unicode form, and so have the same folder on a volume.

No such pair can be created, but a store of 0.1.0 may hold one, and a new VM may take the name of a
deleted one in another spelling.
"""

from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.store.tombstones import DeletedRow
from coordinator.txn.state import CoreState
from protocol.disks import DiskId
from protocol.names import Epoch, VmName, VmSpec
from protocol.naming import spellings


def sharing_folder(state: CoreState, vm: VmName, disk: DiskId) -> VmName | None:
    """Return another VM that has the folder of `vm` on the disk, or is moving its files there."""
    volume = state.cache.disks[disk].volume
    for name in spellings(vm, state.cache.vms):
        other = state.cache.vms[name]
        is_moving_in = (
            other.is_moving_storage and other.move is not None and other.move.volume == volume
        )
        if name != vm and (volume in other.spec.volumes or is_moving_in):
            return name
    return None


def check_folder_free(state: CoreState, vm: VmName, spec: VmSpec) -> Declined | None:
    """Decline to put the VM's files into a folder that another VM has, or that is being removed."""
    for volume in spec.volumes:
        row = queries.volume_row(state, volume)
        if row is None:
            continue
        if other := sharing_folder(state, vm, row.id):
            message = (
                f"The folder {vm} on {volume} belongs to VM {other}, because file names ignore "
                "case: choose another volume."
            )
            return Declined(409, "file-exists", message)
        for earlier in tombstones(state, vm):
            if earlier.name != vm and row.id in earlier.files:
                message = (
                    f"Files of an earlier VM {earlier.name!r} are still being removed from "
                    f"{volume}: wait until they are gone."
                )
                return Declined(409, "files-remain", message)
    return None


def tombstones(state: CoreState, vm: VmName) -> list[DeletedRow]:
    """Return the deleted VMs that had this name in any spelling."""
    return [state.cache.deleted[name] for name in spellings(vm, state.cache.deleted)]


def highest_epoch(state: CoreState, vm: VmName) -> Epoch:
    """Return the highest epoch of any VM, deleted or not, with this name in any spelling.

    A volume keeps a folder that was opened at a higher epoch than the removal request carries. So
    a new VM starts from this epoch, which protects it from a delayed request, and a deleted VM's
    tombstone records it, so that its own request succeeds.
    """
    living = [state.cache.vms[name].epoch for name in spellings(vm, state.cache.vms)]
    return max([*living, *(row.epoch for row in tombstones(state, vm))], default=Epoch(0))
