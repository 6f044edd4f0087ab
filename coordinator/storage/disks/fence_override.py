"""Operator override of a pending fence: the only way to fail over storage without fencing.

Normally a member with a path to the disk removes the keys of departed incarnations. If there is no
such member, or the target does not remove them, everything on the disk waits, because the departed
nodes may still be writing. An operator who has verified that they are powered off can drop them
from the registrants. The override is recorded in the event log.
"""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.requests import Declined, Request
from coordinator.storage.disks import fencing, queries
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.rows import VIEW
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import Incarnation


@dataclass(frozen=True, slots=True)
class ForceDisk(Request):
    """Override fencing: reassign a disk although it still has keys of removed nodes.

    `confirmed` is the operator's confirmation that those nodes are off.
    """

    disk: str
    confirmed: bool


class ForceDiskPlan(Operation[ForceDisk]):
    """Drop registrants outside the committed view without fencing them.

    Members must still be fenced.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = queries.by_name(core_state, self.body.disk)
        if row is None:
            return queries.unknown_disk(core_state, self.body.disk)
        dead = _unfenced_non_members(core_state, row)
        if not dead:
            return _nothing_to_force(core_state, row)
        if not self.body.confirmed:
            message = (
                f"The keys of {', '.join(dead)} have not been removed from {row.name}. If their "
                "nodes can still write, forcing corrupts data. Make sure that they are powered "
                "off and stay off until they rejoin, then pass --confirm."
            )
            return Declined(ErrorCode.CONFIRMATION_MISSING, message)
        remaining = tuple(r for r in row.registrants if r.incarnation not in dead)
        updated = replace(row, registrants=remaining)
        log_entry = entries.fencing_overridden(row.name, row.volume, dead)
        return WriteSet(
            read_set=(VIEW,), puts=((disk_key(row.id), updated.data()),), log_entries=(log_entry,)
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"disk": self.body.disk, "forced": True}


def _unfenced_non_members(state: CoreState, row: DiskRow) -> tuple[Incarnation, ...]:
    """Return the incarnations that await fencing and are not in the committed view."""
    members = fencing.members(state)
    incarnations = [incarnation.incarnation for incarnation in fencing.pending_fences(state, row)]
    return tuple(sorted(incarnation for incarnation in incarnations if incarnation not in members))


def _nothing_to_force(state: CoreState, row: DiskRow) -> Declined:
    if incarnations := [
        incarnation.incarnation for incarnation in fencing.pending_fences(state, row)
    ]:
        message = (
            f"The keys of {', '.join(incarnations)} must be removed from {row.name}, but the "
            "fence of a running cluster member cannot be overridden: stop its node first."
        )
        return Declined(ErrorCode.NODE_ALIVE, message)
    message = f"No departed node can still write to {row.name}: there is nothing to force."
    return Declined(ErrorCode.NOTHING_TO_FORCE, message)
