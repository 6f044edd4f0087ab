"""Deals with the files that no VM has: lists them, and cancels removals that are out of date."""

from collections.abc import Iterator
from dataclasses import replace

from coordinator.eventlog import reconciliation as entries
from coordinator.storage.disks import fencing, queries
from coordinator.storage.reconciliation import chains
from coordinator.storage.reconciliation.survey import Contents, Survey, Volumes
from coordinator.storage.vm import (
    delete_cleanup,
    dependents,
    local_files,
    move_cleanup,
    namesakes,
    usage,
)
from coordinator.store.disk_rows import DiskRow
from coordinator.store.move_rows import OrphanedFilesRow, orphaned_files_key
from coordinator.store.tombstones import deleted_key
from coordinator.store.vhd_rows import DetachedVhdRow
from coordinator.txn.state import LEAP_MAX, CoreState
from coordinator.txn.writer import WriteSet
from protocol.checkpoints.files import is_checkpoint_file
from protocol.messages.volume_listings import HeaderState
from protocol.names import Decision, DiskFile, VmDisk, VmName
from protocol.naming import file_key, same_file
from protocol.vm_files import SAVED_STATES, configuration_path, folders_of, node_of


def due_volumes(state: CoreState, survey: Survey) -> Iterator[tuple[DiskRow, Contents]]:
    for row, contents in survey.listed(state):
        if row.id in survey.due and folders_of(row.id) != [SAVED_STATES]:
            yield row, contents


# ---- pending removals


def cancelled_removals(state: CoreState, survey: Survey) -> Iterator[WriteSet]:
    """Yield a change for each pending removal of files that may be newer than the decision."""
    for row, contents in due_volumes(state, survey):
        for deleted in delete_cleanup.deleted_vms_on(state, row.id):
            # An import that the restored database has failed may have ended after the backup.
            is_imported = bool(deleted.only) and contents.folder(deleted.name) is not None
            if contents.epoch(deleted.name) > deleted.epoch or (
                is_imported and _is_remounted(state, row.id)
            ):
                kept = replace(deleted, files=tuple(d for d in deleted.files if d != row.id))
                log_entry = entries.removal_cancelled(row.volume, deleted.name)
                yield WriteSet(
                    puts=((deleted_key(kept.name), kept.data()),), log_entries=(log_entry,)
                )
        for orphans in state.cache.orphaned_files.values():
            is_pending = orphans.disk == row.id and orphans.gone_at is None
            if is_pending and _may_be_newer(state, survey, orphans):
                log_entry = entries.removal_cancelled(row.volume, orphans.subject)
                key = orphaned_files_key(orphans.disk, orphans.subject)
                yield WriteSet(deletes=(key,), log_entries=(log_entry,))


def _is_remounted(state: CoreState, disk: str) -> bool:
    return node_of(disk) is not None or disk in state.disk_unavailable_at


def _may_be_newer(state: CoreState, survey: Survey, orphans: OrphanedFilesRow) -> bool:
    """Return whether the files may have come into use after the database marked them.

    Epochs do not always tell. But a restore stops all nodes, so the doubt arises only for a volume
    that has been mounted again under this leader, or for local storage if the moving node has left.
    """
    contents = survey.contents[orphans.disk]
    is_local = node_of(orphans.disk) is not None
    is_remounted = _is_remounted(state, orphans.disk)
    if orphans.path:
        listed = contents.vhd(orphans.path)
        return is_remounted and any(
            not same_file(vm, orphans.vm) or epoch > orphans.epoch
            for vm, epoch in (() if listed is None else listed.epochs)
        )
    if contents.epoch(orphans.vm) > orphans.epoch:
        return True
    # A move that the restored database has aborted may have been committed after the backup.
    moves = (vm.move for vm in state.cache.vm_index.by_folder[file_key(orphans.vm)])
    members = fencing.members(state) if is_local else ()
    is_aborted = any(
        move is not None and move.decision is Decision.ABORTED and move.incarnation not in members
        for move in moves
    )
    return is_remounted and is_aborted and contents.folder(orphans.vm) is not None


# ---- detached files


def detached_files(state: CoreState, survey: Survey) -> Iterator[WriteSet]:
    """Yield the changes after which the detached rows are those of the files that no VM has."""
    volumes: Volumes = {row.volume: (row, contents) for row, contents in survey.listed(state)}
    for row, contents in due_volumes(state, survey):
        in_database = list(usage.vhds_on(state, row))
        listed = {file_key(vhd.path) for vhd in in_database}
        attached = {file_key(vhd.path) for vhd in in_database if vhd.vm is not None}
        for known in state.cache.detached_index.by_disk[row.id]:
            if survey.detached.get(f"{row.id}/{known.path}") == known:
                yield from _correct(state, row, volumes, known, file_key(known.path) in attached)
        paths = {vhd.path: vhd.size_bytes for vhd in contents.vhds.values()}
        for folder in contents.folders.values():
            if not _is_home(state, row, folder.name):
                paths[configuration_path(folder.name)[1:]] = 0
        for path, size_bytes in paths.items():
            disk = VmDisk(row.volume, path, size_bytes, file=DiskFile.CREATED)
            if file_key(path) in listed or _is_coming_or_going(state, row, disk):
                continue
            if size_bytes and queries.is_local(row) and not local_files.is_name(state, row, path):
                continue
            if is_checkpoint_file(path) and _is_home(state, row, VmName(path.partition("/")[0])):
                continue
            vhd = contents.vhd(path)
            detached = DetachedVhdRow.of(
                row.id, chains.as_listed(state, volumes, disk, vhd) if vhd else disk
            )
            if vhd is not None and vhd.header is HeaderState.UNREADABLE:
                detached = replace(detached, kind=vhd.kind, is_unreadable=True)
            report = entries.vhd_found if size_bytes else entries.configuration_found
            log_entry = report(usage.full_path(state, row, path))
            yield WriteSet(puts=((detached.key, detached.data()),), log_entries=(log_entry,))


def _is_coming_or_going(state: CoreState, row: DiskRow, disk: VmDisk) -> bool:
    """Return whether a job has the file, or it awaits a removal. A parent is never removed."""
    return usage.check_unlocked(state, disk) is not None or (
        move_cleanup.awaits_removal(state, row.id, disk.path)
        and not dependents.children(state, disk)
    )


def _is_home(state: CoreState, row: DiskRow, folder: VmName) -> bool:
    return namesakes.sharing_folder(state, folder, row.id) is not None


def _correct(
    state: CoreState, row: DiskRow, volumes: Volumes, known: DetachedVhdRow, is_attached: bool
) -> Iterator[WriteSet]:
    contents = volumes[row.volume][1]
    if known.is_configuration:
        folder = VmName(known.path.partition("/")[0])
        if contents.folder(folder) is None or _is_home(state, row, folder):
            yield WriteSet(deletes=(known.key,))
        return
    listed = contents.vhd(known.path)
    if is_attached or dependents.layer_owner(state, known.on(row.volume)):
        yield WriteSet(deletes=(known.key,))
    elif listed is None and known.is_created:
        log_entry = entries.vhd_gone(usage.full_path(state, row, known.path))
        yield WriteSet(deletes=(known.key,), log_entries=(log_entry,))
    elif listed is not None and listed.header is not HeaderState.UNREADABLE:
        actual = DetachedVhdRow.of(
            row.id, chains.as_listed(state, volumes, known.on(row.volume), listed)
        )
        if (actual := replace(actual, mount=known.mount)) != known:
            yield WriteSet(puts=((known.key, actual.data()),))


# ---- epochs


def epoch_floor(state: CoreState, survey: Survey) -> int:
    """Return a floor at which a new VM can open the files of an unknown one of its name."""
    floor = state.cache.counter.epoch_floor
    unknown = (
        epoch
        for _, contents in due_volumes(state, survey)
        for folder, epoch in contents.epochs.items()
        if folder not in state.cache.vm_index.by_folder
        and namesakes.highest_epoch(state, VmName(folder)) < epoch <= floor + LEAP_MAX
    )
    return max(unknown, default=floor)
