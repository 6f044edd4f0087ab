"""The state machine of a disk resource."""

from dataclasses import replace

from coordinator.store.disk_rows import DiskRow, DiskState
from protocol.disks import DiskRole
from protocol.names import NO_VOLUME, Epoch, Incarnation

TRANSITIONS = {
    (DiskState.OFFLINE, "give"): DiskState.PENDING,
    (DiskState.PENDING, "owned"): DiskState.ONLINE,
    (DiskState.PENDING, "not-owned"): DiskState.OFFLINE,
    (DiskState.ONLINE, "not-owned"): DiskState.OFFLINE,
    (DiskState.ONLINE, "move"): DiskState.RELEASING,
    (DiskState.ONLINE, "remount"): DiskState.PENDING,
    (DiskState.PENDING, "released"): DiskState.OFFLINE,
    (DiskState.ONLINE, "released"): DiskState.OFFLINE,
    (DiskState.RELEASING, "released"): DiskState.OFFLINE,
    (DiskState.PENDING, "lost"): DiskState.OFFLINE,
    (DiskState.ONLINE, "lost"): DiskState.OFFLINE,
    (DiskState.RELEASING, "lost"): DiskState.OFFLINE,
}
"""Maps (state, event) to the next state. Other combinations are ignored."""


def transition(row: DiskRow, event: str) -> DiskRow | None:
    """Return `row` in its next state, or None if `event` is not valid in its current state."""
    state = TRANSITIONS.get((row.state, event))
    return None if state is None else replace(row, state=state)


def as_available(row: DiskRow) -> DiskRow:
    """Return `row` as a disk in Available Storage, without a volume."""
    return replace(
        row,
        role=DiskRole.AVAILABLE,
        volume=NO_VOLUME,
        format_as="",
        overwrite=False,
        redirected=False,
        maintenance=False,
    )


def is_owned_at(row: DiskRow | None, incarnation: Incarnation, epoch: Epoch) -> bool:
    """Return whether `incarnation` owns the disk at exactly `epoch`."""
    return (
        row is not None
        and row.is_served
        and row.owner_incarnation == incarnation
        and row.epoch == epoch
    )
