"""The work on disks that ends by itself, for `Declined.waits_for`."""

from collections.abc import Container, Iterable

from coordinator.storage.disks import queries
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.txn.state import CoreState
from protocol.names import NodeName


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


def grant_of(state: CoreState, row: DiskRow, nodes: Container[NodeName]) -> str:
    """Name the disk's grant to one of these nodes that has a path to it, as after a join."""
    for agent in queries.members(state):
        if agent.node not in nodes or state.is_silent(agent.node):
            continue
        is_ready = queries.is_up_to_date(state, agent)
        if not is_ready or queries.awaits_grant(agent, row):
            return f"the grant of {row.name} to {agent.node}"
    return ""
