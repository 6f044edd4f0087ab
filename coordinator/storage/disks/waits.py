"""The work on disks that ends by itself, for `Declined.waits_for`."""

from collections.abc import Iterable

from coordinator.store.disk_rows import DiskRow, DiskState


def removal_from(rows: Iterable[DiskRow]) -> str:
    """Name the removal of files from these volumes, unless one is offline or in maintenance."""
    volumes = []
    for row in rows:
        if row.maintenance or not (row.is_served or handover_of(row)):
            return ""
        volumes.append(row.volume)
    return f"the removal of files from {', '.join(volumes)}"


def handover_of(row: DiskRow) -> str:
    """Name the disk's handover to a new owner, if one is under way."""
    is_under_way = bool(row.move_to) or row.state in (DiskState.PENDING, DiskState.RELEASING)
    return f"the handover of {row.name}" if is_under_way else ""


def owner_for(row: DiskRow) -> str:
    """Name the choice of an owner for a disk that should be online, such as one just added."""
    is_due = row.state is DiskState.OFFLINE and not (row.offline or row.maintenance or row.reason)
    return f"the choice of an owner for {row.name}" if is_due else ""
