"""Status data of disks, shared volumes, storage moves, exports and imports."""

from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.connectivity.agents import Agent
from coordinator.quorum.arbitration import holders
from coordinator.status import disk_io
from coordinator.storage.disks import fencing, offline, queries
from coordinator.storage.vm import delete_cleanup, requirements, usage, vhds
from coordinator.storage.vm.moves import waits_for_slot
from coordinator.storage.volumes import reserve
from coordinator.storage.volumes.settings import volumes_root
from coordinator.store import ids
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.groups import DISK_STATES
from protocol.api.vms import StorageMove, Transfer, VmDisk
from protocol.disks import DiskContent, DiskRole, DiskStatus, VolumeAccess, VolumeMode
from protocol.names import Decision, NodeName, ResourceState

DISK_CONTENTS = {
    DiskContent.UNKNOWN: "unknown",
    DiskContent.BLANK: "blank",
    DiskContent.OURS: "ours",
    DiskContent.FOREIGN: "foreign",
    DiskContent.DAMAGED: "damaged",
    DiskContent.WITNESS: "witness",
}
"""The API's `content` of a disk. Clients depend on these strings."""

UNKNOWN_ACCESS = "unknown"

Data = dict[str, Any]


def disks_data(state: CoreState) -> tuple[Data, ...]:
    """Return the clustered disks by number, then the disks that could be added."""
    clustered = [_disk(state, row) for row in queries.sorted_disks(state)]
    more = [_available(state, status) for status in queries.available(state).values()]
    reports = [agent.storage for agent in queries.members(state) if agent.storage is not None]
    numbers = queries.disk_numbers(status.disk for report in reports for status in report.disks)
    return tuple(
        {
            **disk,
            "guid": ids.guid(state.cache, "disk", disk["id"]),
            "number": numbers.get(disk["id"]),
        }
        for disk in (*clustered, *more)
    )


def disk_resource_state(state: CoreState, row: DiskRow) -> ResourceState:
    """Return the state of a disk's resource, which is pending from when a change is requested."""
    if _is_unchecked(state, row):
        return ResourceState.UNKNOWN
    if offline.is_wanted_offline(state, row):
        return ResourceState.OFFLINE_PENDING if row.is_served else ResourceState.OFFLINE
    if row.state is DiskState.OFFLINE and row.move_to is not None:
        return ResourceState.ONLINE_PENDING
    if row.state is DiskState.ONLINE and _awaits_nodes(state, row):
        return ResourceState.ONLINE_PENDING
    return DISK_STATES[row.state]


def _awaits_nodes(state: CoreState, row: DiskRow) -> bool:
    """Return whether a volume has just come online, and a member has yet to reach its owner."""
    if state.is_mirror or not requirements.is_recovering(state, row):
        return False
    for agent in queries.members(state):
        status = queries.volume_status_of(agent, row.id)
        is_current = status is not None and status.epoch == row.epoch
        if not is_current or (status is not None and status.access is VolumeAccess.QUEUED):
            return True
    return False


def _is_unchecked(state: CoreState, row: DiskRow) -> bool:
    """Return whether the row says that the disk is served, and no leader would see that end."""
    if state.resigned_at is None or not (row.is_served and row.owner and row.owner_incarnation):
        return False
    return state.is_out_of_contact(row.owner, row.owner_incarnation)


def _moving_to(state: CoreState, row: DiskRow) -> NodeName | None:
    return None if offline.is_wanted_offline(state, row) else row.move_to


def _disk(state: CoreState, row: DiskRow) -> Data:
    holder = _witness_holder(state, row)
    shown = ResourceState.UNKNOWN if _is_unchecked(state, row) else row.state
    return {
        "name": row.name,
        "id": row.id,
        "clustered": True,
        "state": shown.value if holder is None else DiskState.ONLINE.value,
        "role": row.role.value,
        "owner": row.owner if row.is_served else holder,
        "epoch": row.epoch,
        "size_bytes": row.size_bytes,
        "volume": row.volume,
        "maintenance": row.maintenance,
        "content": _content(queries.seen_by(state, row.id), row.owner),
        "paths": _paths(state, row.id),
        "registered": sorted(r.incarnation for r in row.registrants),
        "to_be_fenced": sorted(
            incarnation.incarnation for incarnation in fencing.pending_fences(state, row)
        ),
        "moving_to": _moving_to(state, row),
        "reason": row.reason,
    }


def _witness_holder(state: CoreState, row: DiskRow) -> NodeName | None:
    """Return the node that holds a witness disk. Such a disk has no regular owner."""
    if row.role is not DiskRole.WITNESS or state.committed_view is None:
        return None
    return min(holders(state, state.committed_view.votes), default=None)


def _available(state: CoreState, status: DiskStatus) -> Data:
    return {
        "name": "",
        "id": status.disk,
        "clustered": False,
        "state": "Available",
        "role": "",
        "owner": None,
        "epoch": 0,
        "size_bytes": status.size_bytes,
        "volume": "",
        "maintenance": False,
        "content": _content(queries.seen_by(state, status.disk), None),
        "paths": _paths(state, status.disk),
        "registered": [],
        "to_be_fenced": [],
        "moving_to": None,
        "reason": "",
    }


def _content(seen: Mapping[NodeName, DiskStatus], owner: NodeName | None) -> str:
    """Return the owner's view, or else one that shows data.

    A node reads a disk when it finds it and when it acquires it, so its "blank" may be outdated.
    """
    if owner is not None and owner in seen:
        return DISK_CONTENTS[seen[owner].content]
    kinds = [status.content for status in seen.values()]
    kinds.sort(key=lambda kind: (kind is DiskContent.UNKNOWN, kind is DiskContent.BLANK))
    return DISK_CONTENTS[kinds[0]] if kinds else "unknown"


def _paths(state: CoreState, disk: Any) -> list[Data]:
    return [
        {"node": node, "up": status.paths_up, "of": status.paths, "registered": bool(status.key)}
        for node, status in sorted(queries.seen_by(state, disk).items())
    ]


def volumes_data(state: CoreState) -> tuple[Data, ...]:
    return tuple(_volume(state, row) for row in queries.sorted_disks(state) if queries.is_csv(row))


def volume_summaries(state: CoreState) -> list[Data]:
    """Return each volume's line in the cluster status."""
    rows = filter(queries.is_csv, queries.sorted_disks(state))
    return [_volume_summary(state, row) for row in rows]


def _volume_summary(state: CoreState, row: DiskRow) -> Data:
    return {
        "name": row.volume,
        "state": volume_state(state, row),
        "owner": row.owner if row.is_served else None,
        "path": f"{volumes_root(state.cache.cluster)}/{row.volume}",
    }


def volume_state(state: CoreState, row: DiskRow) -> str:
    """Return the volume's state: direct, redirected, maintenance, offline or unknown."""
    if _is_unchecked(state, row):
        return "unknown"
    mode = queries.mode_of(state, row)
    if mode in (VolumeMode.DIRECT, VolumeMode.REDIRECTED) and row.state is DiskState.PENDING:
        return VolumeMode.OFFLINE.value
    return mode.value


def _volume(state: CoreState, row: DiskRow) -> Data:
    owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
    at_owner = queries.volume_status_of(owner, row.id)
    members = queries.members(state)
    view = state.committed_view
    has_all_members = view is not None and len(members) == len(view.members)
    # An owner that has not mounted the volume reports no sizes.
    mounted = at_owner if at_owner and at_owner.size_bytes else None
    return {
        **_volume_summary(state, row),
        "disk": row.name,
        "disk_id": row.id,
        "epoch": row.epoch,
        "size_bytes": mounted.size_bytes if mounted else row.size_bytes,
        "free_bytes": reserve.free_bytes(state, row, mounted) if mounted else None,
        "redirected": row.redirected,
        "maintenance": row.maintenance,
        "vms": list(queries.users_of(state, row.volume)),
        "being_removed": [gone.name for gone in delete_cleanup.deleted_vms_on(state, row.id)],
        "guid": ids.guid(state.cache, "disk", row.id),
        "resource_state": disk_resource_state(state, row).value,
        "fault_state": _fault_state(state, row),
        "nodes": [_volume_on_node(state, row, agent) for agent in members],
        "disk_io": disk_io.of_volume(state, members, row.id) if has_all_members else None,
        "moving_to": _moving_to(state, row),
        "reason": row.reason,
    }


def _volume_on_node(state: CoreState, row: DiskRow, agent: Agent) -> Data:
    status = queries.volume_status_of(agent, row.id)
    current = status if status is not None and status.epoch == row.epoch else None
    access = _access_before_report(row, agent) if current is None else current.access.value
    return {
        "node": agent.node,
        "access": access,
        "reason": "" if current is None else current.reason,
        "network": disk_io.network_to_owner(state, agent, row.id),
        "disk_io": disk_io.of_volume(state, [agent], row.id),
        **_windows_access(row, access),
    }


def is_mode_applied(state: CoreState, volume: str) -> bool:
    """Return whether each member that can uses a volume under its present name and mode."""
    row = queries.by_name(state, volume)
    if row is None or not row.is_served:
        return True
    if disk_resource_state(state, row) is ResourceState.ONLINE_PENDING:
        return False  # as after a rename, until the owner has mounted it again
    mode = queries.mode_of(state, row)
    for agent in queries.members(state):
        status = queries.volume_status_of(agent, row.id)
        disk = queries.status_of(agent, row.id)
        if status is None or state.is_silent(agent.node):
            continue
        is_redirected = mode is VolumeMode.REDIRECTED and agent.node != row.owner
        expected = VolumeAccess.DIRECT
        if mode is VolumeMode.MAINTENANCE:
            expected = VolumeAccess.MAINTENANCE
        elif is_redirected or disk is None or not disk.paths_up:
            expected = VolumeAccess.REDIRECTED
        if status.access is not expected:
            return False
    return True


def _fault_state(state: CoreState, row: DiskRow) -> str:
    return {
        VolumeMode.DIRECT.value: "NoFaults",
        VolumeMode.REDIRECTED.value: "NoDirectIO",
        VolumeMode.MAINTENANCE.value: "InMaintenance",
    }.get(volume_state(state, row), "NoAccess")


def _windows_access(row: DiskRow, access: str) -> Data:
    """Return a node's access in the terms of Get-ClusterSharedVolumeState."""
    is_redirected = access == VolumeAccess.REDIRECTED.value
    shown = {
        VolumeAccess.DIRECT.value: "Direct",
        VolumeAccess.REDIRECTED.value: "FileSystemRedirected"
        if row.redirected
        else "BlockRedirected",
        VolumeAccess.QUEUED.value: "Paused",
        UNKNOWN_ACCESS: "Unknown",
    }
    lacks_path = is_redirected and not row.redirected
    block_reason = "NoDiskConnectivity" if lacks_path else "NotBlockRedirected"
    return {
        "state_info": shown.get(access, "Unavailable"),
        "file_system_reason": "UserRequest" if row.redirected else "NotFileSystemRedirected",
        "block_reason": None if access == UNKNOWN_ACCESS else block_reason,
    }


def _access_before_report(row: DiskRow, agent: Agent) -> str:
    """A node that has reported on its storage, but not on this owner, has yet to reach it."""
    if not row.is_served:
        return str(VolumeAccess.OFFLINE.value)
    return UNKNOWN_ACCESS if agent.storage is None else str(VolumeAccess.QUEUED.value)


def vm_disks(state: CoreState, vm: VmRow) -> list[VmDisk]:
    return [
        {
            "number": number,
            "volume": disk.volume,
            "path": disk.path,
            "full_path": usage.full_path_on(state, disk.volume, disk.path),
            "size_bytes": disk.size_bytes,
            **vhds.kind_data(state, disk),
        }
        for number, disk in enumerate(vm.spec.disks, start=1)
    ]


def vhds_of(state: CoreState, vms: Sequence[VmRow], detached: bool) -> list[tuple[int, Data]]:
    """Return the virtual disks of these VMs, and perhaps the detached ones, with disk numbers."""
    by_disk = state.cache.detached_index.by_disk
    return [
        (row.number, vhds.vhd_data(state, row, vhd))
        for row in queries.rows_with_files(state)
        for vhd in usage.vhds_among(row, vms, by_disk[row.id] if detached else ())
        if vhd.size_bytes  # else it is a configuration
    ]


def transfer(state: CoreState, vm: VmRow) -> Transfer | None:
    """Return the VM's latest export or its import, active or finished."""
    row = vm.transfer
    if row is None:
        return None
    number, copied, total = state.transfer_progress.get(vm.name, (0, 0, 0))
    if number != row.number:
        copied = total = 0
    until = state.steady if row.ended_at is None else row.ended_at
    return {
        "transfer": row.number,
        "kind": "import" if row.inwards else "export",
        "folder": row.folder,
        "node": row.node,
        "outcome": None if row.outcome is None else row.outcome.value,
        "reason": row.reason,
        "copied_bytes": copied,
        "total_bytes": total,
        "seconds": max(0.0, until - row.asked_at),
    }


QUEUED = "It waits for earlier moves on its node (MaximumStorageMigrations)."


def storage_move(state: CoreState, vm: VmRow) -> StorageMove | None:
    """Return the VM's latest storage move, active or finished."""
    move = vm.move
    if move is None:
        return None
    number, copied, total = state.move_progress.get(vm.name, (0, 0, 0))
    if number != move.number:
        total = sum(disk.size_bytes for disk in move.spec.disks)
        copied = total if move.decision is Decision.COMMITTED else 0
    state_names = {
        Decision.OPEN: "Copying",
        Decision.COMMITTED: "Switched",
        Decision.ABORTED: "Aborted",
    }
    until = state.steady if move.decided_at is None else move.decided_at
    return {
        "move": move.number,
        "to": move.volume,
        "state": "Closed" if move.is_closed else state_names[move.decision],
        "outcome": None if move.outcome is None else move.outcome.value,
        "reason": QUEUED if waits_for_slot(state, vm, move) else move.reason,
        "copied_bytes": copied,
        "total_bytes": total,
        "seconds": max(0.0, until - move.asked_at),
    }
