"""What a VM needs of shared storage before a node may be told to run it."""

from coordinator.networks import switches
from coordinator.preconditions import check_no_storage_move, check_vm_idle, source_unreachable
from coordinator.requests import Declined
from coordinator.storage.disks import fencing, queries
from coordinator.storage.vm import group_disks
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.disks import VolumeAccess
from protocol.names import NodeName, VmSpec

USABLE = (VolumeAccess.DIRECT, VolumeAccess.REDIRECTED)


def only_node(state: CoreState, vm: VmRow) -> NodeName | None:
    """The one node that a VM stays on which is not highly available; None: it may be anywhere.

    Where there are shared volumes, what is not on shared storage belongs to its node alone. In a
    cluster without any all VMs are as good as each other: they have no files at all. One whose
    memory was saved on a node goes on there.
    """
    if vm.spec.saved is not None and vm.spec.saved.node in state.cache.nodes:
        return vm.spec.saved.node
    if vm.spec.volumes or vm.owner not in state.cache.nodes:
        return None
    return vm.owner if any(queries.is_csv(row) for row in state.cache.disks.values()) else None


def check_may_leave(state: CoreState, vm: VmRow) -> Declined | None:
    """Why no other node can be asked to take the VM."""
    if only_node(state, vm) is None:
        return None
    if vm.spec.saved is not None:
        message = f"The memory of VM {vm.name} is saved on node {vm.owner}: start it there first."
        return Declined(409, "not-highly-available", message)
    message = (
        f"VM {vm.name} is not on shared storage, so it is not highly available and stays on node"
        f" {vm.owner}: create it on a shared volume to have it moved."
    )
    return Declined(409, "not-highly-available", message)


def rows_for(state: CoreState, spec: VmSpec) -> list[DiskRow | None]:
    """The disk of each volume that the VM has files on; None for a volume that is not there."""
    return [queries.volume_row(state, volume) for volume in spec.volumes]


def keys_for(state: CoreState, spec: VmSpec) -> tuple[str, ...]:
    """The rows that a decision about the VM rests on."""
    return tuple(disk_key(row.id) for row in rows_for(state, spec) if row is not None)


def why_waits(state: CoreState, spec: VmSpec) -> str:
    """Why no node at all may start it now; empty if one may."""
    for volume, row in zip(spec.volumes, rows_for(state, spec), strict=True):
        if row is None:
            return f"there is no shared volume {volume}, where it has files"
        if row.maintenance:
            return f"{volume}, where it has files, is in maintenance mode"
        if out := fencing.departed(state, row):
            names = ", ".join(incarnation.incarnation for incarnation in out)
            return f"{names} may still write to {volume}, and no node has removed that yet"
        if not row.is_served and not group_disks.is_private(row):
            why = f": {row.reason}" if row.reason else ""
            return f"{volume}, where it has files, has no owner{why}"
    return ""


def may_start(state: CoreState, spec: VmSpec) -> bool:
    """Nobody who is out can write where its files are, and each shared volume has an owner."""
    return not spec.volumes or not why_waits(state, spec)


def is_reached(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """`node` says that it reaches every volume of the VM, at the owner of this very epoch; a disk
    of the VM's own group it could own.
    """
    agent = state.agents.by_node(node)
    for row in rows_for(state, spec):
        if row is not None and group_disks.is_private(row):
            if not any(able == node for _, _, able in queries.candidates(state, row)):
                return False
            continue
        access = None if row is None else queries.access_of(agent, row.id)
        if row is None or agent is None or access is None or access.epoch != row.epoch:
            return False
        if access.access is VolumeAccess.DIRECT and not queries.reaches(agent, row):
            return False
        if access.access not in USABLE or access.is_read_only:
            return False
    return True


def may_run(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """It may be started on `node` now, as far as storage and its virtual switch are concerned."""
    if not switches.has_switch(state, node, spec):
        return False
    return not spec.volumes or (may_start(state, spec) and is_reached(state, node, spec))


def check_source(state: CoreState, vm: VmRow) -> Declined | None:
    """Why `vm` cannot leave its node now."""
    if not (vm.on and vm.live) or vm.failed:
        message = f"VM {vm.name} is off: start it before you migrate it."
        return Declined(409, "vm-off", message)
    if refusal := check_vm_idle(vm) or check_no_storage_move(vm):
        return refusal
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None or not state.may_own(vm.owner, owner.incarnation):
        return source_unreachable(vm)
    if not group_disks.is_ready(state, vm):
        message = f"The disk of VM {vm.name} is not online on node {vm.owner} yet: wait for that."
        return Declined(409, "disk-pending", message)
    if not owner.is_online(vm.name, vm.epoch):
        message = f"VM {vm.name} is not online yet: wait until it is before you migrate it."
        return Declined(409, "vm-pending", message)
    return None
