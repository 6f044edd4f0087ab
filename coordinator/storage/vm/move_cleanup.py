"""Remove files orphaned by storage migrations, resending the request until the volume's owner
confirms.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import LinkId
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.disks.node_sync import ResendLimiter
from coordinator.storage.disks.states import is_owned_at
from coordinator.storage.vm import namesakes
from coordinator.store.disk_rows import DiskState
from coordinator.store.move_rows import OrphanedFilesRow, orphaned_files_key
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.messages import FilesRemoved, RemoveFiles
from protocol.names import Epoch, Incarnation, VmName, VmSpec, VolumeName
from protocol.naming import spellings

REUSE_GRACE_S = 10.0
"""How long after the removal the VM may not put files on that volume, as a removal request may
still be in flight.
"""


def orphan_puts(
    state: CoreState, vm: VmName, epoch: Epoch, volumes: tuple[VolumeName, ...]
) -> list[tuple[str, dict[str, Any]]]:
    """Return the writes that mark the VM's files on `volumes`, up to `epoch`, as orphaned."""
    rows = [queries.volume_row(state, volume) for volume in volumes]
    orphans = [OrphanedFilesRow(row.id, vm, epoch) for row in rows if row is not None]
    return [(orphaned_files_key(row.disk, row.vm), row.data()) for row in orphans]


def check_no_orphans(state: CoreState, vm: VmName, spec: VmSpec) -> Declined | None:
    """Return a refusal if orphaned files of a VM with this name are pending on one of its
    volumes.
    """
    for volume in spec.volumes:
        row = queries.volume_row(state, volume)
        if row is not None and spellings(f"{row.id}/{vm}", state.cache.orphaned_files):
            message = (
                f"Files of {vm} from an earlier move are still being removed from {volume}: wait"
                " until they are gone."
            )
            return Declined(409, "files-remain", message)
    return None


@dataclass(frozen=True, slots=True)
class RecordOrphansRemoved(InternalPlan):
    """Record that the owner removed the orphaned files, or found none."""

    orphans: OrphanedFilesRow
    owner: Incarnation
    epoch: Epoch

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        orphans, row = self.orphans, core_state.cache.disks.get(self.orphans.disk)
        if (
            core_state.cache.orphaned_files.get(f"{orphans.disk}/{orphans.vm}") != orphans
            or orphans.gone_at is not None
        ):
            return None
        if row is None or not is_owned_at(row, self.owner, self.epoch):
            return None
        removed = replace(orphans, gone_at=core_state.wall)
        log_entry = entries.moved_files_removed(orphans.vm, row.volume)
        return WriteSet(
            puts=((orphaned_files_key(orphans.disk, orphans.vm), removed.data()),),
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
            core_state.cache.orphaned_files.get(f"{self.orphans.disk}/{self.orphans.vm}")
            != self.orphans
        ):
            return None
        return WriteSet(deletes=(orphaned_files_key(self.orphans.disk, self.orphans.vm),))


class OrphanCleanup:
    """Sends the removal requests. Only resend state is kept in memory."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._resend = ResendLimiter()

    def retain_links(self, links: set[LinkId]) -> None:
        self._resend.retain_links(links)

    def tick(self) -> None:
        state = self._context.state
        for orphans in list(state.cache.orphaned_files.values()):
            is_expired = (
                orphans.gone_at is not None and state.wall - orphans.gone_at >= REUSE_GRACE_S
            )
            if is_expired or orphans.disk not in state.cache.disks:
                self._context.writer.put(ForgetOrphans(orphans))
            elif orphans.gone_at is None and namesakes.sharing_folder(
                state, orphans.vm, orphans.disk
            ):
                self._context.writer.put(ForgetOrphans(orphans))  # removed with the other VM
            elif orphans.gone_at is None:
                self._request_removal(orphans)

    def _request_removal(self, orphans: OrphanedFilesRow) -> None:
        """Ask the owner to remove the files, but not before the VM's storage migration has
        closed.
        """
        state, row = self._context.state, self._context.state.cache.disks[orphans.disk]
        vm = state.cache.vms.get(orphans.vm)
        if (vm is not None and vm.is_moving_storage) or row.maintenance or not queries.is_csv(row):
            return
        owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
        if row.state is not DiskState.ONLINE or owner is None:
            return
        header = self._context.cluster, state.term, owner.incarnation
        request = RemoveFiles(*header, row.id, row.epoch, orphans.vm, orphans.epoch)
        if self._resend.should_send((owner.link, row.id, orphans.vm), request, state.now):
            self._context.send(owner, request)

    def on_files_removed(self, agent: Agent, report: FilesRemoved) -> None:
        """Record a successful removal. A failed one, which has a reason, is retried."""
        orphans = self._context.state.cache.orphaned_files.get(f"{report.disk}/{report.vm}")
        if orphans is not None and orphans.epoch == report.vm_epoch and not report.reason:
            self._context.writer.put(RecordOrphansRemoved(orphans, agent.incarnation, report.epoch))
