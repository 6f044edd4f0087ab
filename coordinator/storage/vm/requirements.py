"""Storage preconditions for starting, placing and migrating a VM."""

import math
from dataclasses import replace

from coordinator.connectivity.agents import Agent
from coordinator.eventlog.entries import nodes_phrase
from coordinator.eventlog.reconciliation import missing_disk_remedy
from coordinator.preconditions import (
    check_no_disk_job,
    check_no_storage_move,
    check_vm_idle,
    not_running,
    source_unreachable,
    vm_remedy,
)
from coordinator.requests import Declined
from coordinator.storage.disks import fencing, queries, waits
from coordinator.storage.disks.reconciled import awaits_reconciliation
from coordinator.storage.vm import dependents, group_disks
from coordinator.store.disk_rows import DiskRow, DiskState, disk_key
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.checkpoints.files import rescue_remedy
from protocol.disks import VolumeAccess
from protocol.error_codes import ErrorCode
from protocol.names import DiskFile, NodeName, VmName, VmSpec
from protocol.remedies import Action
from protocol.vm_files import local_node, node_of, windows_path
from protocol.windows.personalities import Feature

USABLE = (VolumeAccess.DIRECT, VolumeAccess.REDIRECTED)

RECONNECT_WAIT_S = 5.0
"""How long placement waits for a node to reconnect to a volume that has just come online."""


def pinned_node(state: CoreState, vm: VmRow) -> NodeName | None:
    """Return the node that a VM is pinned to, or None if it is highly available.

    In a cluster with shared volumes, a VM that is not on shared storage is pinned to its node. In a
    cluster without them VMs have no files and can run anywhere. A VM with saved memory is pinned to
    the node that holds it, and one that is not clustered to its owner. A VM with files on local
    storage is pinned to their node, even if that has been evicted.
    """
    if (node := local_node(vm.spec)) is not None:
        return node
    if vm.spec.saved is not None and vm.spec.saved.node in state.cache.nodes:
        return vm.spec.saved.node
    is_pinned = not vm.clustered or is_local(state, vm.spec)
    return vm.owner if is_pinned and vm.owner in state.cache.nodes else None


def is_local(state: CoreState, spec: VmSpec) -> bool:
    """Return whether the VM has files on one node, or none in a cluster with shared volumes."""
    if local_node(spec) is not None:
        return True
    return not spec.volumes and any(queries.is_csv(row) for row in state.cache.disks.values())


def local_files_reason(vm: VmRow) -> str:
    """Return a clause that names what keeps a VM on its node: a disk if any is local."""
    for disk in vm.spec.files:
        if node := node_of(disk.volume):
            path = windows_path(disk.volume, disk.path)
            return f"its virtual disk {path} is on local storage of node {node}"
    return f"its files are on local storage of node {local_node(vm.spec) or vm.owner}"


def advise_shared_volume(state: CoreState, vm: VmName) -> str:
    """Return the command that moves a VM's files to a shared volume, for example the first."""
    volumes = (row.volume for row in queries.sorted_disks(state) if queries.is_csv(row))
    return advise("vm move-storage", vm, to=next(volumes, "VOLUME"))


def check_may_leave(state: CoreState, vm: VmRow) -> Declined | None:
    """Return a refusal if the VM is pinned to its node."""
    if pinned_node(state, vm) is None:
        return None
    if vm.spec.saved is not None and vm.spec.saved.node:
        message = f"The memory of VM {vm.name} is saved on node {vm.owner}: start it there first."
        is_highly_available = vm.clustered and not is_local(state, vm.spec)
        return Declined(ErrorCode.NOT_HIGHLY_AVAILABLE, message, is_lab_limit=is_highly_available)
    if local_node(vm.spec) is not None:
        migrate = advise("migrate", vm.name, to="NODE", storage="NODE:/VMs")
        message = (
            f"VM {vm.name} cannot leave its node, because {local_files_reason(vm)}: move it with "
            f"its storage (`{migrate}`, or Move-VM -IncludeStorage), or move its files to a "
            f"shared volume first (`{advise_shared_volume(state, vm.name)}`)."
        )
    elif is_local(state, vm.spec):
        message = (
            f"VM {vm.name} is not on shared storage, so it is not highly available and stays on "
            f"node {vm.owner}: move its files to a shared volume "
            f"(`{advise_shared_volume(state, vm.name)}`)."
        )
    else:
        message = (
            f"VM {vm.name} is not a cluster group, so it stays on node {vm.owner}: make it highly "
            "available first."
        )
        make_ha = vm_remedy(vm, Action.MAKE_HA)
        return Declined(ErrorCode.NOT_HIGHLY_AVAILABLE, message, remedies=(make_ha,))
    return Declined(ErrorCode.NOT_HIGHLY_AVAILABLE, message)


def check_may_migrate(state: CoreState, vm: VmRow, target: NodeName | None) -> Declined | None:
    """Like `check_may_leave`, for a live migration.

    From Windows Server 2012 on, a VM that is not clustered can migrate to a named node too.
    """
    if target not in (None, vm.owner) and local_node(vm.spec) == target:
        return None  # its files move with it
    may_migrate = target and state.cache.supports(Feature.SHARED_NOTHING_MIGRATION)
    return check_may_leave(state, replace(vm, clustered=True) if may_migrate else vm)


def choose_copier(state: CoreState, vm: VmRow, *specs: VmSpec) -> Agent | Declined:
    """Choose the node that copies the files of a VM that is off. It must reach `specs` too.

    That is its owner if possible, else any node that can reach the files.
    """
    only = pinned_node(state, vm)
    for node in (vm.owner, *sorted(state.cache.nodes)):
        agent = state.agents.by_node(node)
        if agent is None or not agent.welcomed or only not in (None, node):
            continue
        if all(has_access(state, node, spec) for spec in (vm.spec, *specs)):
            return agent
    message = f"No connected node can reach the files of VM {vm.name}: wait until one can."
    handover = handover_for(state, vm.spec, *specs)
    return Declined(ErrorCode.VOLUME_NOT_REACHED, message, waits_for=handover)


def next_transfer_number(state: CoreState) -> int:
    """Return a transfer number that is unique across all VMs: the id of the next event."""
    return state.cache.counter.events + 1


def is_inherited(state: CoreState, number: int) -> bool:
    """Return whether an earlier leader gave out this number of a transfer or a disk job.

    A leader does not learn of every restore. So such a job may have ended long ago, and
    running it again could undo later work.
    """
    return number <= state.events_before_leading


def rows_for(state: CoreState, spec: VmSpec) -> list[DiskRow | None]:
    """Return the disk of each of the VM's volumes, with None for a volume that does not exist."""
    return [queries.volume_row(state, volume) for volume in spec.volumes]


def keys_for(state: CoreState, spec: VmSpec) -> tuple[str, ...]:
    """Return the keys of the VM's disks, for a transaction's read set."""
    return tuple(
        disk_key(row.id) for row in rows_for(state, spec) if row and not queries.is_local(row)
    )


def missing_disks_reason(spec: VmSpec) -> str:
    """Return a clause that names the VM's virtual disks whose files are gone, if it has any."""
    paths = [f"{d.volume}/{d.path}" for d in spec.disks if d.file is DiskFile.MISSING]
    if not paths:
        return ""
    subject = "disk {} is" if len(paths) == 1 else "disks {} are"
    return f"its virtual {subject.format(', '.join(paths))} missing"


def check_no_missing_disks(vm: VmRow) -> Declined | None:
    """Decline to start, export or move a VM whose disks are gone. They are never made anew."""
    if not (reason := missing_disks_reason(vm.spec)):
        return None
    message = f"VM {vm.name} cannot be used, because {reason}. {missing_disk_remedy(vm.name)}"
    if vm.spec.has_layers:
        message += f" {rescue_remedy(vm.name)}"
    return Declined(ErrorCode.DISK_MISSING, message)


def start_blocker(state: CoreState, spec: VmSpec) -> str:
    """Return why storage prevents the VM from starting on any node, or an empty string."""
    return disk_blocker(state, spec) or volume_blocker(state, spec)


def disk_blocker(state: CoreState, spec: VmSpec) -> str:
    """Return why one of the VM's virtual disks cannot be written, or an empty string."""
    return missing_disks_reason(spec) or dependents.write_blocker(state, spec)


def check_disks_writable(state: CoreState, vm: VmRow) -> Declined | None:
    """Decline to start or move a VM whose disks are missing, busy, or the parents of others."""
    if refusal := check_no_missing_disks(vm) or check_no_disk_job(state, vm):
        return refusal
    return dependents.check_own_disks(state, vm, f"written or moved by VM {vm.name}")


def volume_blocker(state: CoreState, spec: VmSpec, aside: str = ", where it has files,") -> str:
    """Return why one of the VM's volumes cannot be used on any node, or an empty string.

    `aside` follows the name of a shared volume.
    """
    for volume, row in zip(spec.volumes, rows_for(state, spec), strict=True):
        if (node := node_of(volume)) is not None:
            if reason := _local_blocker(state, spec, row):
                return f"it has files on local storage of node {node}, which {reason}"
            continue
        if row is None:
            return f"there is no shared volume {volume}{aside.rstrip(',')}"
        if row.maintenance:
            return f"{volume}{aside} is in maintenance mode"
        if row.offline and not group_disks.is_dedicated(row):
            return f"{volume}{aside} is offline until {row.name} is started"
        if unfenced := fencing.pending_fences(state, row):
            names = nodes_phrase(target.incarnation for target in unfenced)
            return f"{names} may still write to {volume}, because fencing has not completed"
        if not row.is_served and not group_disks.is_dedicated(row):
            detail = f": {row.reason}" if row.reason else ""
            return f"{volume}{aside} has no owner{detail}"
    return ""


def _local_blocker(state: CoreState, spec: VmSpec, row: DiskRow | None) -> str:
    """After a restore, a start before the reconciliation could create blank disks."""
    if row is None:
        return "is no longer in the cluster"
    if not row.is_served:
        return "is not connected"
    has_data = spec.saved is not None or any(d.file is not DiskFile.NEW for d in spec.disks)
    # Even a VM without disks would write its folder anew, and hide a newer one with checkpoints.
    is_restored = row.owner is not None and state.cache.nodes[row.owner].is_unread
    must_wait = has_data or is_restored
    return "has not listed them yet" if must_wait and awaits_reconciliation(state, row) else ""


def may_start(state: CoreState, spec: VmSpec) -> bool:
    """Return whether all of the VM's volumes are fenced and out of maintenance, and each shared one
    has an owner.
    """
    return not spec.volumes or not start_blocker(state, spec)


def has_access(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """Return whether `node` reports write access to each of the VM's volumes at the current epoch.

    For a dedicated disk it is enough that the node could own it.
    """
    return all(_has_disk_access(state, node, row) for row in rows_for(state, spec))


def do_all_reach_shared_volumes(state: CoreState) -> bool:
    """Return whether every shared volume is online, and every member has write access to it."""
    return all(
        row.state is DiskState.ONLINE and _has_disk_access(state, agent.node, row)
        for row in filter(queries.is_csv, state.cache.disks.values())
        for agent in queries.members(state)
    )


def _has_disk_access(state: CoreState, node: NodeName, row: DiskRow | None) -> bool:
    if row is not None and queries.is_local(row):
        return row.is_served and row.owner == node
    if row is not None and group_disks.is_dedicated(row):
        return queries.is_candidate(state, row, node)
    agent = state.agents.by_node(node)
    access = None if row is None else queries.volume_status_of(agent, row.id)
    if row is None or agent is None or access is None or access.epoch != row.epoch:
        return False
    if row.state is not DiskState.ONLINE and awaits_reconciliation(state, row):
        return False
    if access.access is VolumeAccess.DIRECT and not queries.has_direct_access(agent, row):
        return False
    return access.access in USABLE and not access.is_read_only


def is_reconnecting(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """Return whether `node` lacks access only to volumes that have just come online.

    Nodes reconnect to a new owner in no particular order, so it may have access in a moment.
    """
    agent = state.agents.by_node(node)
    missing = [row for row in rows_for(state, spec) if not _has_disk_access(state, node, row)]
    return bool(missing) and all(
        row is not None
        and is_recovering(state, row)
        and queries.volume_status_of(agent, row.id) is not None
        for row in missing
    )


def is_recovering(state: CoreState, row: DiskRow) -> bool:
    """Return whether a shared volume awaits a fence or an owner, or did so a moment ago."""
    unavailable_at = state.disk_unavailable_at.get(row.id, -math.inf)
    return queries.is_csv(row) and state.now < unavailable_at + RECONNECT_WAIT_S


def handover_for(state: CoreState, *specs: VmSpec) -> str:
    """Name the handover that keeps nodes from these VMs' volumes, if one is under way."""
    for spec in specs:
        for row in filter(None, rows_for(state, spec)):
            if handover := waits.handover_of(row):
                return handover
            if row.is_served and is_recovering(state, row):
                return f"the nodes' reconnection to the owner of {row.volume}"
    return ""


def check_source(state: CoreState, vm: VmRow) -> Declined | None:
    """Return a refusal if `vm` cannot migrate from its node now."""
    if not vm.is_started:
        return not_running(vm, f"VM {vm.name} is off: start it before you migrate it.")
    if refusal := check_vm_idle(state, vm) or check_no_storage_move(vm):
        return refusal
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None or not state.may_own(vm.owner, owner.incarnation):
        return source_unreachable(vm)
    if state.stops_its_vms(vm.owner):
        # The abort of a migration raises the VM's epoch, which would outdate the save under way.
        message = f"VM {vm.name} is leaving node {vm.owner}, which is stopping: wait for that."
        return Declined(ErrorCode.VM_PENDING, message)
    if not group_disks.is_ready(state, vm):
        message = (
            f"The disk of VM {vm.name} is not online on node {vm.owner} yet: try again when it is."
        )
        return Declined(ErrorCode.DISK_PENDING, message)
    if not owner.is_online(vm.name, vm.epoch):
        message = f"VM {vm.name} is not online yet: wait for it to start before you migrate it."
        return Declined(ErrorCode.VM_PENDING, message)
    return None
