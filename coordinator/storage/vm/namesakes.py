"""The folders and epochs of VMs that have, or have had, the same name.

A renamed VM keeps its folder, so a later VM of the old name gets another. Names that differ only in
case have the same folder. No such pair can be created, but a store of 0.1.0 may hold one, and a
new VM may take the name of a deleted one in another spelling.

A tombstone stands for a name and for a folder of that name: it has the last epoch of either, and
the disks from which the folder must be removed.
"""

import itertools

from coordinator.requests import Declined
from coordinator.storage.disks import queries, waits
from coordinator.storage.vm import usage
from coordinator.store.tombstones import DeletedRow
from coordinator.txn.state import CoreState
from protocol.disks import DiskId
from protocol.error_codes import ErrorCode
from protocol.names import Epoch, VmName, VmSpec
from protocol.naming import file_key, file_name, name_key
from protocol.vm_files import configuration_path


def sharing_folder(
    state: CoreState, folder: VmName, disk: DiskId, other_than: str = ""
) -> VmName | None:
    """Return a VM that has `folder` on the disk, or is moving its files there."""
    row = queries.row_of(state, disk)
    volume = None if row is None else row.volume
    for other in state.cache.vm_index.by_folder[file_key(folder)]:
        if other.name == other_than:
            continue
        is_moving_in = other.move is not None and other.move.is_open and other.move.volume == volume
        if volume == other.spec.home or is_moving_in:
            return other.name
    return None


def choose_folder(state: CoreState, vm: VmName) -> VmName:
    """Return the folder for a new VM: its name as a file name, with a number if that is taken."""
    plain = VmName(file_name(vm))
    if plain == vm and not _is_folder_taken(state, vm):
        return vm
    stem = plain[:56] if plain.isascii() else plain[:40]
    numbered = (VmName(f"{stem}-{number}") for number in itertools.count(2))
    return next(
        folder
        for folder in itertools.chain([plain], numbered)
        if not _is_folder_taken(state, folder)
        and not any(row.files for row in tombstones(state, folder))
    )


def _is_folder_taken(state: CoreState, folder: VmName) -> bool:
    # A virtual disk at the top of a volume has no folder, and its name cannot be that of one.
    return file_key(folder) in state.cache.vm_index.by_folder or any(
        usage.is_path_used(state, path) for path in (folder, configuration_path(folder)[1:])
    )


def check_folder_free(state: CoreState, vm: VmName, spec: VmSpec) -> Declined | None:
    """Decline to put the VM's files into a folder that another VM has, or that is being removed."""
    folder = spec.folder_of(vm)
    for volume in spec.own_volumes:
        row = queries.volume_row(state, volume)
        if row is None:
            continue
        if other := sharing_folder(state, folder, row.id, other_than=vm):
            message = (
                f"The folder {folder} on {volume} belongs to VM {other}, because file names ignore "
                "case: choose another volume."
            )
            return Declined(ErrorCode.FILE_EXISTS, message, is_lab_limit=True)
        if vhd := usage.find_vhd(state, row, configuration_path(folder)[1:]):
            message = (
                f"The folder {folder} on {volume} is that of another VM, or an older copy of this "
                f"one ({volume}/{vhd.path}): choose another volume."
            )
            return Declined(ErrorCode.FILE_EXISTS, message, is_lab_limit=True)
        for earlier in tombstones(state, folder):
            if earlier.name != vm and row.id in earlier.files:
                message = (
                    f"Files of an earlier VM {earlier.name!r} are still being removed from "
                    f"{volume}: wait until they are gone."
                )
                return Declined(
                    ErrorCode.FILES_REMAIN, message, waits_for=waits.removal_from([row])
                )
    return None


def tombstones(state: CoreState, vm: VmName) -> list[DeletedRow]:
    """Return the deleted VMs that had this name in any spelling."""
    return state.cache.deleted_index.by_name[name_key(vm)]


def highest_epoch(state: CoreState, vm: VmName) -> Epoch:
    """Return the highest epoch of any VM, deleted or not, with this name or folder.

    A volume keeps a folder that was opened at a higher epoch than the removal request carries. So
    a new VM starts from this epoch, which protects it from a delayed request, and a deleted VM's
    tombstone records it, so that its own request succeeds. The epoch floor stands in for the
    tombstones that were deleted for age.
    """
    index = state.cache.vm_index
    living = [row.epoch for row in (*index.by_name[name_key(vm)], *index.by_folder[file_key(vm)])]
    floor = Epoch(state.cache.counter.epoch_floor)
    return max([floor, *living, *(row.epoch for row in tombstones(state, vm))])


def tombstone(state: CoreState, name: VmName, files: tuple[DiskId, ...] = ()) -> DeletedRow:
    """Return the tombstone for a name or folder that a VM gives up. Pending removals are kept."""
    earlier = state.cache.deleted.get(name)
    pending = () if earlier is None else earlier.files
    return DeletedRow(
        name,
        highest_epoch(state, name),
        files=tuple(dict.fromkeys((*pending, *files))),
        disks=None if earlier is None else earlier.disks,
    )
