"""The records of the files of deleted VMs. `cleanup` has the files removed.

Pending removals are stored under the name of the VM's folder, so they survive a change of leader
or owner. Requests and replies carry the VM's last epoch, so a delayed one cannot affect a newer VM
of the same name.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator.eventlog import entries
from coordinator.eventlog.reconciliation import with_kept_files
from coordinator.requests import Declined
from coordinator.storage.disks import queries, waits
from coordinator.storage.disks.states import is_owned_at
from coordinator.storage.vm import evicted_children, move_cleanup, namesakes, usage
from coordinator.store.disk_rows import DiskRow
from coordinator.store.rows import VmRow
from coordinator.store.tombstones import DeletedRow, deleted_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.disks import DiskId
from protocol.error_codes import ErrorCode
from protocol.names import Epoch, Incarnation, VmName, VmSpec


def disks_of(state: CoreState, spec: VmSpec) -> tuple[DiskId, ...]:
    """Return the disks that hold the VM's files.

    Disk ids are used because volumes can be renamed.
    """
    rows = [queries.volume_row(state, volume) for volume in spec.own_volumes]
    return tuple(row.id for row in rows if row is not None and queries.has_files(row))


def removal_puts(
    state: CoreState, vm: VmRow, only: tuple[str, ...] = ()
) -> list[tuple[str, dict[str, Any]]]:
    """Return the writes that have the files of a deleted VM removed, and keep its last epoch.

    `only` limits what is removed from the VM's folder.
    """
    folder = namesakes.tombstone(state, vm.folder, disks_of(state, vm.spec))
    disks = tuple(
        (row.id, disk.path)
        for disk in vm.spec.disks
        if usage.is_inside(disk.path, vm.folder)
        and (row := queries.volume_row(state, disk.volume)) is not None
    )
    tombstones = [replace(folder, only=only, disks=(*(folder.disks or ()), *disks))]
    if vm.name != vm.folder:
        tombstones.append(namesakes.tombstone(state, vm.name))
    return [
        *((deleted_key(row.name), row.data()) for row in tombstones),
        *move_cleanup.outside_file_puts(state, vm.folder, vm.epoch, vm.spec),
        *evicted_children.abandon_puts(state, vm.spec.disks),
    ]


def paths_to_remove(deleted: DeletedRow, disk: DiskId) -> tuple[str, ...]:
    """Return a deleted VM's files on a disk, or nothing if its row does not name them."""
    if deleted.only or deleted.disks is None:
        return deleted.only
    paths = [path for on_disk, path in deleted.disks if on_disk == disk]
    return move_cleanup.with_fixed_paths(deleted.name, paths)


def deleted_vms_on(state: CoreState, disk: DiskId) -> list[DeletedRow]:
    """Return the deleted VMs that still have files on the disk, sorted by name."""
    return sorted(state.cache.deleted_index.by_disk[disk], key=lambda deleted: deleted.name)


def check_name_reusable(state: CoreState, earlier: DeletedRow) -> Declined | None:
    """Return a refusal if a deleted VM's name cannot be reused yet.

    Disks that are no longer volumes are ignored.
    """
    rows = [queries.row_of(state, disk) for disk in earlier.files]
    volumes = [row for row in rows if row is not None and queries.has_files(row)]
    if not volumes:
        return None
    message = (
        f"Files of an earlier VM {earlier.name!r} are still being removed from "
        f"{', '.join(row.volume for row in volumes)}: wait until they are gone, or choose "
        "another name."
    )
    return Declined(ErrorCode.FILES_REMAIN, message, waits_for=waits.removal_from(volumes))


def check_no_pending_removals(state: CoreState, row: DiskRow) -> Declined | None:
    """Return a refusal if files of deleted VMs are still being removed from the volume.

    If no node sees the disk, they cannot be removed and are left on it.
    """
    remaining = [deleted.name for deleted in deleted_vms_on(state, row.id)]
    if not remaining or not queries.seen_by(state, row.id):
        return None
    message = (
        f"Files of deleted VMs ({', '.join(remaining)}) are still being removed from "
        f"{row.volume}: wait until they are gone."
    )
    return Declined(ErrorCode.FILES_REMAIN, message, waits_for=waits.removal_from([row]))


@dataclass(frozen=True, slots=True)
class RecordFilesRemoved(InternalPlan):
    """Record that the owner removed the VM's files from the disk, or found none."""

    disk: DiskId
    vm: VmName
    vm_epoch: Epoch
    owner: Incarnation
    epoch: Epoch
    others: tuple[str, ...] = ()
    """The files in the folder that the owner has kept: parents, and those of others."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        deleted, row = core_state.cache.deleted.get(self.vm), queries.row_of(core_state, self.disk)
        if deleted is None or deleted.epoch != self.vm_epoch or self.disk not in deleted.files:
            return None
        if row is None or not is_owned_at(row, self.owner, self.epoch):
            return None
        remaining = replace(
            deleted, files=tuple(disk for disk in deleted.files if disk != self.disk)
        )
        log_entry = with_kept_files(entries.files_removed(self.vm, row.volume), self.others)
        return WriteSet(puts=((deleted_key(self.vm), remaining.data()),), log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class KeepSharedFolder(InternalPlan):
    """Cancel the removal of a folder that another VM has too. It is removed with that VM."""

    disk: DiskId
    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        deleted = core_state.cache.deleted.get(self.vm)
        if deleted is None or queries.row_of(core_state, self.disk) is None:
            return None
        if not namesakes.sharing_folder(core_state, self.vm, self.disk):
            return None
        remaining = replace(
            deleted, files=tuple(disk for disk in deleted.files if disk != self.disk)
        )
        return WriteSet(puts=((deleted_key(self.vm), remaining.data()),))
