"""Has the volumes' owners remove the files of deleted VMs, and those that jobs have left behind.

Each request is repeated until the owner confirms it. Nothing is removed from a volume that has not
been compared with the database, or while a node may still be writing to the folder.
"""

from collections.abc import Iterator

from coordinator.connectivity.agents import Agent
from coordinator.storage.disks import queries
from coordinator.storage.disks.node_sync import RESEND_INTERVAL_S, ResendLimiter
from coordinator.storage.vm import (
    delete_cleanup,
    dependents,
    evicted_children,
    expectations,
    move_cleanup,
    namesakes,
    usage,
)
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.store.move_rows import OrphanedFilesRow
from coordinator.store.rows import VmRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan
from protocol.disks import DiskId
from protocol.messages import FilesRemoved, RemoveFiles
from protocol.naming import file_key
from protocol.vm_files import disk_extension

CONCURRENT_REMOVALS_MAX = 32
"""Maximum number of deleted VMs per disk whose files are being removed at once."""

SETTLE_S = 2.5 * RESEND_INTERVAL_S
"""How long no removal must have made progress before a parent is kept for good."""


class FileCleanup:
    """Sends the removal requests. Only resend state is kept in memory."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._resend = ResendLimiter()
        self._unsettled: dict[tuple[DiskId, str], FilesRemoved] = {}
        """The last report of each removal that is repeated, because it has kept parents."""

        self._progress_at = 0.0

    def tick(self) -> None:
        """Forget the records that have served their purpose, or whose disk has left."""
        state, writer = self._context.state, self._context.writer
        self._resend.forget_expired(state.now)
        detached = state.cache.detached_index.by_disk
        for disk in sorted(detached.keys()):
            if move_cleanup.has_left(state, DiskId(disk)):
                for vhd in detached[disk]:
                    if not move_cleanup.protects_parent(state, vhd):
                        writer.put(move_cleanup.ForgetDetachedVhd(vhd))
        for orphans in state.cache.orphaned_files.values():
            if _is_expired(state, orphans) or queries.row_of(state, orphans.disk) is None:
                writer.put(move_cleanup.ForgetOrphans(orphans))

    def request_removals(self) -> None:
        state = self._context.state
        for files, keep_plan in _pending_removals(state):
            row = queries.row_of(state, files.disk)
            if row is None or not _accepts_removals(state, row):
                continue
            if _is_in_use(state, row, files):
                self._context.writer.put(keep_plan)  # the files are removed with the other VM
            elif not _may_be_written(state, files):
                self._request(row, files)

    def _request(self, row: DiskRow, files: OrphanedFilesRow) -> None:
        state = self._context.state
        owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
        if owner is None:
            return
        request = RemoveFiles(
            *self._context.header(owner),
            disk=row.id,
            epoch=row.epoch,
            vm=files.subject,
            vm_epoch=files.epoch,
            keep=() if files.path else usage.files_to_keep(state, row, files.vm),
            is_file=bool(files.path),
            only=files.only,
        )
        request = expectations.for_removal(state, row, request)
        if self._resend.should_send((owner.link, request), request, state.now):
            self._context.send(owner, request)

    def on_files_removed(self, agent: Agent, report: FilesRemoved) -> None:
        """Record a successful removal. A failed one, which has a reason, is retried."""
        if report.reason:
            return
        is_final = self._settle(report)
        if not is_final:
            return
        writer = self._context.writer
        for child in report.children:
            writer.put(evicted_children.RecordEvictedChild(report.disk, child))
        others = tuple(
            path
            for path in report.others
            if path == report.vm
            or not move_cleanup.is_marked(self._context.state, report.disk, path)
        )
        writer.put(
            delete_cleanup.RecordFilesRemoved(
                disk=report.disk,
                vm=report.vm,
                vm_epoch=report.vm_epoch,
                owner=agent.incarnation,
                epoch=report.epoch,
                others=others,
            )
        )
        orphans = self._context.state.cache.orphaned_files.get(f"{report.disk}/{report.vm}")
        if orphans is not None and orphans.epoch == report.vm_epoch:
            writer.put(
                move_cleanup.RecordOrphansRemoved(orphans, agent.incarnation, report.epoch, others)
            )

    def _settle(self, report: FilesRemoved) -> bool:
        """Note a report, and return whether it is final.

        Removals run in any order, so the child that has kept a parent may be about to go too.
        """
        state = self._context.state
        key = report.disk, report.vm
        if self._unsettled.pop(key, None) != report:
            self._progress_at = state.now
        if all(dependents.is_on_evicted_node(state, child.volume) for child in report.children):
            return True
        if state.now - self._progress_at >= SETTLE_S:
            return True
        self._unsettled[key] = report
        return False


def has_found_disks(plan: Plan) -> bool:
    """Return whether a committed plan ends a clean-up that left disks which no list has."""
    return isinstance(
        plan, delete_cleanup.RecordFilesRemoved | move_cleanup.RecordOrphansRemoved
    ) and any(map(disk_extension, plan.others))


def _pending_removals(state: CoreState) -> Iterator[tuple[OrphanedFilesRow, Plan]]:
    """Yield each file or folder to remove, with the plan that cancels its removal."""
    for disk in map(DiskId, sorted(state.cache.deleted_index.by_disk.keys())):
        for deleted in delete_cleanup.deleted_vms_on(state, disk)[:CONCURRENT_REMOVALS_MAX]:
            only = delete_cleanup.paths_to_remove(deleted, disk)
            files = OrphanedFilesRow(disk, deleted.name, deleted.epoch, only=only)
            yield files, delete_cleanup.KeepSharedFolder(disk, deleted.name)
    for orphans in state.cache.orphaned_files.values():
        if orphans.gone_at is None:
            yield orphans, move_cleanup.ForgetOrphans(orphans)


def _is_expired(state: CoreState, orphans: OrphanedFilesRow) -> bool:
    if orphans.gone_at is None:
        return False
    # `gone_at` may be from an earlier leader on a host whose wall clock lags this one's.
    waited_s = min(state.steady - orphans.gone_at, state.now - state.leading_since)
    return waited_s >= move_cleanup.REUSE_GRACE_S


def _accepts_removals(state: CoreState, row: DiskRow) -> bool:
    return (
        row.state is DiskState.ONLINE
        and state.in_committed_view(row.owner, row.owner_incarnation)
        and queries.has_files(row)
        and not row.maintenance
        and dependents.may_remove_from(state, row)
    )


def _is_in_use(state: CoreState, row: DiskRow, files: OrphanedFilesRow) -> bool:
    if files.path:
        return usage.find_vhd(state, row, files.path) is not None
    return namesakes.sharing_folder(state, files.vm, files.disk) is not None


def _may_be_written(state: CoreState, files: OrphanedFilesRow) -> bool:
    vms = state.cache.vm_index.by_folder[file_key(files.vm)]
    is_moving = any(_may_use_both_copies(vm) and vm.folder == files.vm for vm in vms)
    return is_moving or state.copiers.may_write(files.vm, state.now)


def _may_use_both_copies(vm: VmRow) -> bool:
    is_migrating = vm.move is not None and vm.attempt is not None and vm.move.attempt == vm.attempt
    return vm.is_moving_storage or is_migrating
