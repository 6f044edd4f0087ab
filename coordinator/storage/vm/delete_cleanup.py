"""Remove the files of deleted VMs, resending the request until the volume's owner confirms.

Pending removals are stored under the VM's name, so they survive a change of leader or owner.
Requests and replies carry the VM's last epoch, so a delayed one cannot affect a newer VM of the
same name.
"""

from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import LinkId
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.disks.node_sync import Pace
from coordinator.storage.disks.states import owned_at
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.store.tombstones import DeletedRow, deleted_key
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.disks import DiskId
from protocol.messages import FilesRemoved, RemoveFiles
from protocol.names import Epoch, Incarnation, VmName, VmSpec

ORDERS_MAX = 32
"""Maximum number of VMs per disk whose files are being removed at once."""


def disks_of(state: CoreState, spec: VmSpec) -> tuple[DiskId, ...]:
    """Return the disks that hold the VM's files.

    Disk ids are used because volumes can be renamed.
    """
    rows = [queries.volume_row(state, volume) for volume in spec.volumes]
    return tuple(row.id for row in rows if row is not None and queries.has_files(row))


def left_on(state: CoreState, disk: DiskId) -> list[DeletedRow]:
    """Return the deleted VMs that still have files on the disk, sorted by name."""
    found = (gone for gone in state.cache.deleted.values() if disk in gone.files)
    return sorted(found, key=lambda gone: gone.name)


def check_gone(state: CoreState, earlier: DeletedRow) -> Declined | None:
    """Return a refusal if a deleted VM's name cannot be reused yet.

    Disks that are no longer volumes are ignored.
    """
    rows = [state.cache.disks.get(disk) for disk in earlier.files]
    volumes = [row.volume for row in rows if row is not None and queries.has_files(row)]
    if not volumes:
        return None
    message = (
        f"Files of an earlier VM {earlier.name!r} are still being removed from "
        f"{', '.join(volumes)}: wait until they are gone, or choose another name."
    )
    return Declined(409, "files-remain", message)


def check_none_left(state: CoreState, row: DiskRow) -> Declined | None:
    """Return a refusal if files of deleted VMs are still being removed from the volume.

    If no node sees the disk, they cannot be removed and are left on it.
    """
    left = [gone.name for gone in left_on(state, row.id)]
    if not left or not queries.seen_by(state, row.id):
        return None
    message = (
        f"Files of deleted VMs ({', '.join(left)}) are still being removed from {row.volume}: wait"
        " until they are gone."
    )
    return Declined(409, "files-remain", message)


@dataclass(frozen=True, slots=True)
class TakeFilesRemoved(InternalPlan):
    """Record that the owner removed the VM's files from the disk, or found none."""

    disk: DiskId
    vm: VmName
    vm_epoch: Epoch
    owner: Incarnation
    epoch: Epoch

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        gone, row = core_state.cache.deleted.get(self.vm), core_state.cache.disks.get(self.disk)
        if gone is None or gone.epoch != self.vm_epoch or self.disk not in gone.files:
            return None
        if row is None or not owned_at(row, self.owner, self.epoch):
            return None
        left = replace(gone, files=tuple(disk for disk in gone.files if disk != self.disk))
        log_entry = entries.files_removed(self.vm, row.volume)
        return WriteSet(puts=((deleted_key(self.vm), left.data()),), log_entries=(log_entry,))


class Removals:
    """Sends the removal requests. Only resend state is kept in memory."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._pace = Pace()

    def forget_links(self, links: set[LinkId]) -> None:
        self._pace.keep(links)

    def tell(self, owner: Agent, row: DiskRow) -> None:
        """Ask the volume's owner to remove the files of deleted VMs."""
        state = self._context.state
        if row.state is not DiskState.ONLINE or not queries.has_files(row) or row.maintenance:
            return
        head = self._context.cluster, state.term, owner.incarnation
        for gone in left_on(state, row.id)[:ORDERS_MAX]:
            order = RemoveFiles(*head, row.id, row.epoch, gone.name, gone.epoch)
            if self._pace.may_say((owner.link, row.id, gone.name), order, state.now):
                self._context.send(owner, order)

    def told(self, agent: Agent, said: FilesRemoved) -> None:
        """Record a successful removal. A failed one, which has a reason, is retried."""
        if not said.reason:
            done = said.disk, said.vm, said.vm_epoch, agent.incarnation, said.epoch
            self._context.writer.put(TakeFilesRemoved(*done))
