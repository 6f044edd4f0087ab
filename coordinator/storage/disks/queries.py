"""Read-only queries about disks: lookup, visibility, owner candidates and volume modes."""

import itertools
from collections.abc import Iterable
from dataclasses import replace

from coordinator.connectivity.agents import Agent
from coordinator.requests import Declined
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.disks import (
    DiskId,
    DiskRole,
    DiskStatus,
    VolumeMode,
    VolumeStatus,
)
from protocol.error_codes import ErrorCode
from protocol.names import Epoch, Incarnation, NodeName, NodeState, VmName, VolumeName
from protocol.naming import name_key
from protocol.suggestions import unknown_name_message
from protocol.vm_files import node_of

EPOCH_MAX = 2**40
"""Upper bound for epochs read from a disk. Higher values were never issued and are ignored."""


# ---- lookup


def by_name(state: CoreState, name: str) -> DiskRow | None:
    """Find a clustered disk by its name (case-insensitive), id or volume name."""
    for row in sorted_disks(state):
        if name in (row.id, row.volume) or name.lower() == row.name.lower():
            return row
    return None


def volume_row(state: CoreState, volume: VolumeName) -> DiskRow | None:
    if node_of(volume) is not None:
        return row_of(state, volume)
    return next((r for r in sorted_disks(state) if r.volume and r.volume == volume), None)


def row_of(state: CoreState, disk: str) -> DiskRow | None:
    """Return a clustered disk by its id, or make up the row of a location on local storage.

    That is online while its node is a connected member, and does not exist once it is evicted.
    """
    if (node := node_of(disk)) is None or node not in state.cache.nodes:
        return state.cache.disks.get(DiskId(disk))
    row = DiskRow(DiskId(disk), 0, 0, DiskRole.LOCAL, owner=node, volume=VolumeName(disk))
    agent = state.agents.by_node(node)
    if agent is None or not (agent.welcomed and agent.hello.has_local_storage):
        return row
    if not state.in_committed_view(node, agent.incarnation):
        return row
    return replace(row, state=DiskState.ONLINE, owner_incarnation=agent.incarnation)


def locations(state: CoreState) -> list[VolumeName]:
    """Return the locations on local storage that any row names."""
    cache = state.cache
    names = {
        *cache.vm_index.by_volume.keys(),
        *cache.vm_index.moving_by_volume.keys(),
        *cache.detached_index.by_disk.keys(),
        *cache.deleted_index.by_disk.keys(),
        *(orphans.disk for orphans in cache.orphaned_files.values()),
    }
    return sorted(VolumeName(name) for name in names if node_of(name) is not None)


def locations_on(state: CoreState, node: NodeName | None) -> list[VolumeName]:
    return [name for name in locations(state) if node_of(name) == node]


def rows_with_files(state: CoreState) -> list[DiskRow]:
    """Return the disks that hold a volume, and then the locations on local storage."""
    local = (row_of(state, name) for name in locations(state))
    return [*filter(has_files, sorted_disks(state)), *filter(None, local)]


def sorted_disks(state: CoreState) -> list[DiskRow]:
    """Return all clustered disks, sorted by number."""
    return sorted(state.cache.disks.values(), key=lambda row: row.number)


def new_row(state: CoreState, status: DiskStatus, role: DiskRole = DiskRole.AVAILABLE) -> DiskRow:
    """Return the row for a newly clustered disk, with the lowest unused number and name.

    If the disk was clustered before, it inherits the epoch and registrants of its tombstone.
    """
    taken = {row.number for row in state.cache.disks.values()}
    cluster = state.cache.cluster
    lowest = cluster.witness_number if cluster and role is DiskRole.WITNESS else 1
    number = next(n for n in itertools.count(lowest) if n not in taken)
    row = DiskRow(status.disk, number, status.size_bytes, role)
    used = {name_key(other.name) for other in state.cache.disks.values()}
    names = (replace(row, number=n).default_name for n in itertools.count(lowest))
    name = next(candidate for candidate in names if name_key(candidate) not in used)
    row = row if name == row.name else replace(row, label=name)
    tombstone = state.cache.gone_disks.get(status.disk)
    if tombstone is None:
        return replace(row, epoch=Epoch(state.cache.counter.epoch_floor))
    return replace(row, epoch=tombstone.epoch, registrants=tombstone.registrants)


def unknown_disk(state: CoreState, name: str) -> Declined:
    known = [row.name for row in sorted_disks(state)]
    message = unknown_name_message(
        "clustered disk", name, known, "name one that `hvlab disk list` shows"
    )
    return Declined(ErrorCode.UNKNOWN_DISK, message)


def unknown_volume(state: CoreState, name: str) -> Declined:
    known = [row.volume for row in sorted_disks(state) if is_csv(row)]
    message = unknown_name_message(
        "shared volume", name, known, "name one that `hvlab csv show` lists"
    )
    return Declined(ErrorCode.UNKNOWN_VOLUME, message)


# ---- visibility


def members(state: CoreState) -> list[Agent]:
    """Return the connected agents whose incarnation is in the committed view."""
    return [
        a for a in state.agents if a.welcomed and state.in_committed_view(a.node, a.incarnation)
    ]


def active_members(state: CoreState) -> tuple[Incarnation, ...]:
    """Return the committed view's members that are not paused. Only stored rows decide this."""
    view, nodes = state.committed_view, state.cache.nodes
    view_members = () if view is None else view.members
    return tuple(
        sorted(m.incarnation for m in view_members if m.node in nodes and not nodes[m.node].paused)
    )


def status_of(agent: Agent | None, disk: DiskId) -> DiskStatus | None:
    report = None if agent is None else agent.storage
    disks = () if report is None else report.disks
    return next((status for status in disks if status.disk == disk), None)


def volume_status_of(agent: Agent | None, disk: DiskId) -> VolumeStatus | None:
    report = None if agent is None else agent.storage
    volumes = () if report is None else report.volumes
    return next((status for status in volumes if status.disk == disk), None)


def seen_by(state: CoreState, disk: DiskId) -> dict[NodeName, DiskStatus]:
    """Return the disk's status as reported by each member that sees it."""
    statuses = ((agent.node, status_of(agent, disk)) for agent in members(state))
    return {node: status for node, status in statuses if status is not None}


def available(state: CoreState) -> dict[DiskId, DiskStatus]:
    """Return the disks that all members see and that belong to no cluster."""
    agents = members(state)
    if not agents or any(agent.storage is None for agent in agents):
        return {}
    common = {
        status.disk: status for status in (agents[0].storage.disks if agents[0].storage else ())
    }
    for agent in agents[1:]:
        known = {status.disk for status in (agent.storage.disks if agent.storage else ())}
        common = {disk: status for disk, status in common.items() if disk in known}
    taken = state.cache.disks.keys() | state.neighbours.disks.keys()
    return {disk: common[disk] for disk in sorted(common.keys() - taken)}


def disk_numbers(disks: Iterable[DiskId]) -> dict[DiskId, int]:
    """Number the disks that a node sees in the order of their ids. Disk 0 is its system disk."""
    return {disk: number for number, disk in enumerate(sorted(set(disks)), 1)}


def check_not_in_other_cluster(state: CoreState, disk: DiskId) -> Declined | None:
    """Return a refusal if the disk belongs to another cluster, regardless of what nodes report."""
    if (cluster := state.neighbours.disks.get(disk)) is None:
        return None
    message = f"Disk {disk} belongs to cluster {cluster}: remove it from that cluster first."
    return Declined(ErrorCode.DISK_IN_USE, message)


def highest_epoch(state: CoreState, row: DiskRow) -> Epoch:
    """Return the highest epoch in the disk's row, its tombstone or any reported superblock."""
    tombstone = state.cache.gone_disks.get(row.id)
    reported = [status.epoch for status in seen_by(state, row.id).values()]
    known = [row.epoch, Epoch(0) if tombstone is None else tombstone.epoch]
    return Epoch(max(*known, *(epoch for epoch in reported if epoch <= EPOCH_MAX), 0))


# ---- ownership


def owned_by(state: CoreState, incarnation: Incarnation) -> list[DiskRow]:
    """Return the disks that `incarnation` owns."""
    return [r for r in sorted_disks(state) if r.is_served and r.owner_incarnation == incarnation]


def has_direct_access(agent: Agent, row: DiskRow) -> bool:
    """Return whether the agent has a path, a registered key and an acknowledged grant for the
    disk.
    """
    status, registrant = status_of(agent, row.id), row.registrant(agent.incarnation)
    return (
        status is not None
        and status.paths_up > 0
        and bool(status.key)
        and not status.is_lost
        and status.granted > 0
        and registrant is not None
        and not registrant.fenced_to
    )


def awaits_grants(state: CoreState, row: DiskRow) -> bool:
    """Return whether some member has a path to the disk but has not been granted it yet."""
    return any(awaits_grant(agent, row) for agent in members(state))


def awaits_grant(agent: Agent, row: DiskRow) -> bool:
    status = status_of(agent, row.id)
    has_path = status is not None and status.paths_up > 0 and not status.is_lost
    return has_path and not has_direct_access(agent, row)


def is_up_to_date(state: CoreState, agent: Agent) -> bool:
    """Return whether the agent has acknowledged the committed view and reported its disks."""
    view = state.committed_view
    has_view = agent.welcomed and view is not None and agent.acked >= view.number
    return has_view and agent.storage is not None


def is_candidate(state: CoreState, row: DiskRow, node: NodeName | None) -> bool:
    """Return whether the node is a possible owner of the disk.

    It must have acknowledged the committed view, because an owner preempts the reservation of any
    node outside the view that it knows.
    """
    agent = state.agents.by_node(node)
    if agent is None or not is_up_to_date(state, agent):
        return False
    node_row = state.cache.nodes.get(agent.node)
    return (
        node_row is not None
        and not node_row.stopped
        and state.may_own(agent.node, agent.incarnation)
        and has_direct_access(agent, row)
    )


def candidates(
    state: CoreState, row: DiskRow, avoid: Iterable[NodeName] = ()
) -> list[tuple[int, int, NodeName]]:
    """Return the possible owners, best first: Up before Paused, then fewest disks owned, then
    lowest node id.
    """
    excluded, ranked = set(avoid), []
    for agent in state.agents:
        if agent.node in excluded or not is_candidate(state, row, agent.node):
            continue
        node = state.cache.nodes[agent.node]
        paused = state.node_state(agent.node) is NodeState.PAUSED
        owned = [r for r in owned_by(state, agent.incarnation) if r.id != row.id]
        ranked.append((1000 * paused + len(owned), node.id, agent.node))
    return sorted(ranked)


def needs_handover(state: CoreState, row: DiskRow) -> bool:
    """Return whether the owner is paused, drained or stopped and another node can take the disk.

    A VM's dedicated disk is excluded: it moves with the VM. In a strict lab, a pause moves nothing.
    Nor does it move a disk that an operator has sent to the node while that was paused.
    """
    if row.role is DiskRole.VM:
        return False
    node = None if row.owner is None else state.cache.nodes.get(row.owner)
    if node is None or not row.owner:
        return False
    is_placed = bool(row.placed_among) and row.placed_among == active_members(state)
    is_emptied = node.paused and (
        node.drain is not None or not (state.cache.is_strict or is_placed)
    )
    if not (is_emptied or node.stopped or node.is_quarantined):
        return False
    others = candidates(state, row, {row.owner})
    return bool(others) and (others[0][0] < 1000 or node.stopped)


def has_pending_handover(state: CoreState, incarnation: Incarnation) -> bool:
    """Return whether a departing node must wait because it still has a disk to hand over."""
    return any(
        row.state is DiskState.RELEASING or needs_handover(state, row)
        for row in owned_by(state, incarnation)
    )


# ---- volumes


def users_of(state: CoreState, volume: VolumeName) -> tuple[VmName, ...]:
    """Return the VMs that have files on the volume."""
    vms = state.cache.vm_index.by_volume[volume] if volume else []
    return tuple(sorted(vm.name for vm in vms))


def has_live_vms(state: CoreState, row: DiskRow) -> bool:
    return bool(row.volume) and row.volume in state.cache.vm_index.live_by_volume


def vms_using(state: CoreState, row: DiskRow) -> list[VmRow]:
    return [state.cache.vms[vm] for vm in users_of(state, row.volume)]


def mode_of(state: CoreState, row: DiskRow) -> VolumeMode:
    """Return the mode in which nodes must use the volume.

    Maintenance starts once none of its VMs is running.
    """
    if not row.is_served:
        return VolumeMode.OFFLINE
    if row.maintenance and not has_live_vms(state, row):
        return VolumeMode.MAINTENANCE
    return VolumeMode.REDIRECTED if row.redirected else VolumeMode.DIRECT


def is_csv(row: DiskRow) -> bool:
    return row.role is DiskRole.CSV and bool(row.volume)


def is_local(row: DiskRow) -> bool:
    return row.role is DiskRole.LOCAL


def takes_any_vm(row: DiskRow) -> bool:
    """Return whether the disk is a shared volume or local storage, not one VM's own disk."""
    return is_csv(row) or is_local(row)


def has_files(row: DiskRow) -> bool:
    """Return whether the disk holds VM files: a shared or dedicated volume, or local storage."""
    return row.role in (DiskRole.CSV, DiskRole.VM, DiskRole.LOCAL) and bool(row.volume)
