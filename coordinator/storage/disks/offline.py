"""Disks that an operator took offline, singly or by stopping the cluster."""

from dataclasses import dataclass, replace

from coordinator.storage.disks import queries
from coordinator.storage.disks.states import transition
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.disks import DiskId

REASON = "an operator took it offline"


def is_wanted_offline(state: CoreState, row: DiskRow) -> bool:
    cluster = state.cache.cluster
    return not row.leaving and (row.offline or (cluster is not None and cluster.stopped))


def must_be_offline(state: CoreState, row: DiskRow) -> bool:
    """Return whether the disk may have no owner now. It is served until its VMs have stopped."""
    return is_wanted_offline(state, row) and not queries.has_live_vms(state, row)


@dataclass(frozen=True, slots=True)
class TakeDiskOffline(InternalPlan):
    """Have the owner release the disk. It gets no new one while it must be offline."""

    disk: DiskId

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None or not must_be_offline(core_state, row):
            return None
        releasing = transition(row, "move")
        if releasing is None:
            return None
        # It returns to this owner if it can.
        return WriteSet(puts=((disk_key(row.id), replace(releasing, move_to=row.owner).data()),))
