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
from coordinator.storage.disks.node_sync import Pace
from coordinator.storage.disks.states import owned_at
from coordinator.store.disk_rows import DiskState
from coordinator.store.move_rows import OrphanedFilesRow, orphaned_files_key
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.messages import FilesRemoved, RemoveFiles
from protocol.names import Epoch, Incarnation, VmName, VmSpec, VolumeName

REST_S = 10.0
"""How long after the removal the VM may not put files on that volume, as a removal request may
still be in flight.
"""


def puts(
    state: CoreState, vm: VmName, epoch: Epoch, volumes: tuple[VolumeName, ...]
) -> list[tuple[str, dict[str, Any]]]:
    """Return the writes that mark the VM's files on `volumes`, up to `epoch`, as orphaned."""
    rows = [queries.volume_row(state, volume) for volume in volumes]
    left = [OrphanedFilesRow(row.id, vm, epoch) for row in rows if row is not None]
    return [(orphaned_files_key(row.disk, row.vm), row.data()) for row in left]


def check_none(state: CoreState, vm: VmName, spec: VmSpec) -> Declined | None:
    """Return a refusal if orphaned files of a VM with this name are pending on one of its
    volumes.
    """
    for volume in spec.volumes:
        row = queries.volume_row(state, volume)
        if row is not None and f"{row.id}/{vm}" in state.cache.orphaned_files:
            message = (
                f"Files of {vm} from an earlier move are still being removed from {volume}: wait"
                " until they are gone."
            )
            return Declined(409, "files-remain", message)
    return None


@dataclass(frozen=True, slots=True)
class TakeGone(InternalPlan):
    """Record that the owner removed the orphaned files, or found none."""

    left: OrphanedFilesRow
    owner: Incarnation
    epoch: Epoch

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        left, row = self.left, core_state.cache.disks.get(self.left.disk)
        if (
            core_state.cache.orphaned_files.get(f"{left.disk}/{left.vm}") != left
            or left.gone_at is not None
        ):
            return None
        if row is None or not owned_at(row, self.owner, self.epoch):
            return None
        gone = replace(left, gone_at=core_state.wall)
        log_entry = entries.moved_files_removed(left.vm, row.volume)
        return WriteSet(
            puts=((orphaned_files_key(left.disk, left.vm), gone.data()),), log_entries=(log_entry,)
        )


@dataclass(frozen=True, slots=True)
class ForgetLeft(InternalPlan):
    """Delete the record of orphaned files after the grace period, or when the disk has left the
    cluster.
    """

    left: OrphanedFilesRow

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        if core_state.cache.orphaned_files.get(f"{self.left.disk}/{self.left.vm}") != self.left:
            return None
        return WriteSet(deletes=(orphaned_files_key(self.left.disk, self.left.vm),))


class Leavings:
    """Sends the removal requests. Only resend state is kept in memory."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._pace = Pace()

    def forget_links(self, links: set[LinkId]) -> None:
        self._pace.keep(links)

    def tick(self) -> None:
        state = self._context.state
        for left in list(state.cache.orphaned_files.values()):
            is_over = left.gone_at is not None and state.wall - left.gone_at >= REST_S
            if is_over or left.disk not in state.cache.disks:
                self._context.writer.put(ForgetLeft(left))
            elif left.gone_at is None:
                self._ask(left)

    def _ask(self, left: OrphanedFilesRow) -> None:
        """Ask the owner to remove the files, but not before the VM's storage migration has
        closed.
        """
        state, row = self._context.state, self._context.state.cache.disks[left.disk]
        vm = state.cache.vms.get(left.vm)
        if (vm is not None and vm.is_moving_storage) or row.maintenance or not queries.is_csv(row):
            return
        owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
        if row.state is not DiskState.ONLINE or owner is None:
            return
        head = self._context.cluster, state.term, owner.incarnation
        order = RemoveFiles(*head, row.id, row.epoch, left.vm, left.epoch)
        if self._pace.may_say((owner.link, row.id, left.vm), order, state.now):
            self._context.send(owner, order)

    def told(self, agent: Agent, said: FilesRemoved) -> None:
        """Record a successful removal. A failed one, which has a reason, is retried."""
        left = self._context.state.cache.orphaned_files.get(f"{said.disk}/{said.vm}")
        if left is not None and left.epoch == said.vm_epoch and not said.reason:
            self._context.writer.put(TakeGone(left, agent.incarnation, said.epoch))
