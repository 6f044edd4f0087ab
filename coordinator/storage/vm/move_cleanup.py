"""The records of files that jobs have left behind. `cleanup` has the files removed."""

from dataclasses import dataclass, replace
from typing import Any

from coordinator.eventlog import entries
from coordinator.eventlog.reconciliation import with_kept_files
from coordinator.requests import Declined
from coordinator.storage.disks import queries, waits
from coordinator.storage.disks.states import is_owned_at
from coordinator.storage.vm import namesakes, usage
from coordinator.store.move_rows import OrphanedFilesRow, orphaned_files_key
from coordinator.store.vhd_rows import DetachedVhdRow
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.checkpoints.files import checkpoints_folder
from protocol.disks import DiskId, DiskRole
from protocol.error_codes import ErrorCode
from protocol.names import Epoch, Incarnation, VmName, VmSpec, VolumeName
from protocol.naming import file_key
from protocol.vm_files import configuration_path, is_among, node_of, state_folder

REUSE_GRACE_S = 10.0
"""How long after the removal the VM may not put files on that volume, as a removal request may
still be in flight.
"""


Puts = list[tuple[str, dict[str, Any]]]


def _put(row: OrphanedFilesRow) -> tuple[str, dict[str, Any]]:
    return orphaned_files_key(row.disk, row.subject), row.data()


def orphan_puts(state: CoreState, folder: VmName, epoch: Epoch, spec: VmSpec) -> Puts:
    """Return the writes that mark a VM's files at the location in `spec` as orphaned."""
    rows = [queries.volume_row(state, volume) for volume in spec.own_volumes]
    folders = [
        _put(OrphanedFilesRow(row.id, folder, epoch, only=own_paths(folder, spec, row.volume)))
        for row in rows
        if row is not None
    ]
    return [*folders, *outside_file_puts(state, folder, epoch, spec)]


def own_paths(folder: VmName, spec: VmSpec, volume: VolumeName) -> tuple[str, ...]:
    """Return the files and folders that hvlab itself puts into a VM's folder on one volume."""
    return with_fixed_paths(folder, [disk.path for disk in spec.disks if disk.volume == volume])


def with_fixed_paths(folder: VmName, disks: list[str]) -> tuple[str, ...]:
    fixed = configuration_path(folder), state_folder(folder), checkpoints_folder(folder)
    return (*(path.removeprefix("/") for path in fixed), *disks)


def outside_file_puts(state: CoreState, folder: VmName, epoch: Epoch, spec: VmSpec) -> Puts:
    """Return the writes that have the VM's virtual disks outside its folder removed."""
    return [
        file_put(row.id, disk.path, folder, epoch)
        for disk in spec.disks
        if not usage.is_inside(disk.path, folder)
        and (row := queries.volume_row(state, disk.volume)) is not None
    ]


def file_put(
    disk: DiskId, path: str, folder: str = "", epoch: int = 0
) -> tuple[str, dict[str, Any]]:
    """Return the write that has one virtual disk removed. `folder` is that of its last VM."""
    return _put(OrphanedFilesRow(disk, VmName(folder), Epoch(epoch), path=path))


def folder_put(disk: DiskId, folder: VmName, epoch: Epoch) -> tuple[str, dict[str, Any]]:
    """Return the write that has a VM's files removed, except for its virtual disks."""
    return _put(OrphanedFilesRow(disk, folder, epoch, only=with_fixed_paths(folder, [])))


def is_marked(state: CoreState, disk: DiskId, subject: str) -> bool:
    """Return whether this very file or folder is to be removed, or has just been."""
    return any(row.disk == disk for row in state.cache.orphan_index.by_subject[file_key(subject)])


def is_being_removed(state: CoreState, disk: DiskId, path: str) -> bool:
    """Return whether a request to remove the file or its folder may be in flight."""
    top = VmName(path.partition("/")[0])
    return any(is_marked(state, disk, name) for name in (path, top)) or any(
        disk in earlier.files for earlier in namesakes.tombstones(state, top)
    )


def awaits_removal(state: CoreState, disk: DiskId, path: str) -> bool:
    """Return whether the file is still to be removed, by itself or with its folder."""
    top, by_subject = VmName(path.partition("/")[0]), state.cache.orphan_index.by_subject
    marked = (row for name in (path, top) for row in by_subject[file_key(name)])
    limits = [row.only for row in marked if row.disk == disk and row.gone_at is None]
    limits += [row.only for row in namesakes.tombstones(state, top) if disk in row.files]
    return any(not only or is_among(path, only) for only in limits)


def check_no_orphans(state: CoreState, vm: VmName, spec: VmSpec) -> Declined | None:
    """Return a refusal if the VM's folder is still being removed from one of its volumes."""
    for volume in spec.own_volumes:
        row = queries.volume_row(state, volume)
        if row and is_marked(state, row.id, spec.folder_of(vm)):
            message = (
                f"Files of {vm} from an earlier move are still being removed from {volume}: wait"
                " until they are gone."
            )
            return Declined(ErrorCode.FILES_REMAIN, message, waits_for=waits.removal_from([row]))
    return None


@dataclass(frozen=True, slots=True)
class RecordOrphansRemoved(InternalPlan):
    """Record that the owner removed the orphaned files, or found none."""

    orphans: OrphanedFilesRow
    owner: Incarnation
    epoch: Epoch
    others: tuple[str, ...] = ()
    """The files that the owner has kept: parents, and those of others."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        orphans, row = self.orphans, queries.row_of(core_state, self.orphans.disk)
        if (
            core_state.cache.orphaned_files.get(f"{orphans.disk}/{orphans.subject}") != orphans
            or orphans.gone_at is not None
        ):
            return None
        if row is None or not is_owned_at(row, self.owner, self.epoch):
            return None
        removed = replace(orphans, gone_at=core_state.steady)
        if orphans.path:
            path = usage.full_path(core_state, row, orphans.path)
            change = "removed from its volume"
            if self.others:
                change = "kept on its volume, because a differencing disk depends on it"
            log_entry = entries.vhd_changed(path, change)
        else:
            log_entry = entries.moved_files_removed(orphans.vm, row.volume)
            log_entry = with_kept_files(log_entry, self.others)
        return WriteSet(
            puts=((orphaned_files_key(orphans.disk, orphans.subject), removed.data()),),
            log_entries=(log_entry,),
        )


@dataclass(frozen=True, slots=True)
class ForgetOrphans(InternalPlan):
    """Delete the record of orphaned files after the grace period, when the disk has left the
    cluster, or when another VM has the same folder.
    """

    orphans: OrphanedFilesRow

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        if (
            core_state.cache.orphaned_files.get(f"{self.orphans.disk}/{self.orphans.subject}")
            != self.orphans
        ):
            return None
        return WriteSet(deletes=(orphaned_files_key(self.orphans.disk, self.orphans.subject),))


@dataclass(frozen=True, slots=True)
class ForgetDetachedVhd(InternalPlan):
    """Forget a detached virtual disk whose clustered disk has left or has become the witness."""

    vhd: DetachedVhdRow

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        is_stored = (
            core_state.cache.detached_vhds.get(f"{self.vhd.disk}/{self.vhd.path}") == self.vhd
        )
        if not is_stored or not has_left(core_state, self.vhd.disk):
            return None
        return WriteSet(deletes=(self.vhd.key,))


def protects_parent(state: CoreState, vhd: DetachedVhdRow) -> bool:
    """Return whether a disk on a node's drive depends on a file that the cluster still has.

    Its row outlives the node's eviction, or that file could be deleted.
    """
    if node_of(vhd.disk) is None or not vhd.parents:
        return False
    return queries.volume_row(state, vhd.parents[0].volume) is not None


def has_left(state: CoreState, disk: DiskId) -> bool:
    row = queries.row_of(state, disk)
    return row is None or row.role is DiskRole.WITNESS
