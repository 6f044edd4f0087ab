"""The rules for differencing disks: what may be a parent, and what may replace a disk."""

from dataclasses import replace

from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import dependents, usage, vhds
from coordinator.store.indexes import path_key
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import DiskFile, VmDisk, VolumeName
from protocol.units import exact_size
from protocol.vm_files import CHAIN_DEPTH_MAX, is_vhdx, node_of
from protocol.workload import check_workload_disks


def new_child(
    state: CoreState, parent_path: str, volume: VolumeName, path: str, size_bytes: int = 0
) -> VmDisk | Declined:
    """Return a differencing disk at `path` whose parent is at a path that a user gave."""
    located = vhds.find_disk(state, parent_path)
    if isinstance(located, Declined):
        return located
    row, vhd = located
    parent = vhd.disk
    if parent.file is DiskFile.MISSING:
        return missing_parent(parent)
    refused = f"{row.volume}/{vhd.path} cannot be the parent"
    if volume and (host := node_of(parent.volume)) not in (None, node_of(volume)):
        problem = f"it is on the local storage of node {host}, where its children must be too"
        return Declined(ErrorCode.LOCAL_STORAGE, f"{refused}: {problem}.", is_lab_limit=True)
    if not queries.takes_any_vm(row):
        problem = "it is on a VM's dedicated disk"
    elif path_key(volume, path) == path_key(parent.volume, parent.path):
        problem = "it is the disk itself"
    elif len(parent.chain) >= CHAIN_DEPTH_MAX:
        problem = f"its chain has {CHAIN_DEPTH_MAX} files, which is the limit. Merge some first"
    elif size_bytes not in (0, parent.size_bytes):
        problem = f"it has {exact_size(parent.size_bytes)}, and a child has the same size"
    elif path and is_vhdx(path) != is_vhdx(parent.path):
        problem = "a VHD and a VHDX cannot be in one chain. Give the child the same extension"
    else:
        refusal = dependents.check_copyable(state, vhd) or usage.check_unlocked(
            state, parent, False
        )
        return refusal or parent.child(volume, path)
    return Declined(ErrorCode.BAD_PARENT, f"{refused}: {problem}.")


def new_disk_of_vm(state: CoreState, parent_path: str, volume: VolumeName) -> VmDisk | Declined:
    """Like `new_child`, for a disk that has no path yet and is created when its VM first starts.

    Without `volume`, it is on that of its parent.
    """
    child = new_child(state, parent_path, volume, "")
    if isinstance(child, Declined):
        return child
    parent = child.parents[0]
    vhd = usage.vhd_at(state, parent.volume, parent.path)
    if vhd is not None and vhd.disk.file is DiskFile.CREATED:
        return replace(child, volume=volume or parent.volume)
    path = f"{parent.volume}/{parent.path}"
    message = (
        f"{path} has no file yet, because no VM has started with it: create the child with "
        f"`{advise('vhd create', 'NEW_PATH', parent=path)}`, and attach that."
    )
    return Declined(ErrorCode.BAD_PARENT, message, is_lab_limit=True, other_status=409)


def missing_parent(parent: VmDisk) -> Declined:
    message = f"The parent {parent.volume}/{parent.path} is missing: restore its file first."
    return Declined(ErrorCode.DISK_MISSING, message)


def check_replaceable(state: CoreState, vhd: usage.Vhd, new: VmDisk) -> Declined | None:
    refusal = dependents.check_changeable(state, vhd.disk, "replaced")
    return refusal or check_workload(state, vhd, new)


def check_workload(state: CoreState, vhd: usage.Vhd, new: VmDisk) -> Declined | None:
    """Decline if the VM that has `vhd` could not run with `new` in its place."""
    if vhd.vm is None:
        return None
    spec = state.cache.vms[vhd.vm].spec
    sizes = tuple((new if disk == vhd.disk else disk).size_bytes for disk in spec.disks)
    problem = check_workload_disks(spec.workload, sizes)
    return Declined(ErrorCode.NO_DISK, problem, is_lab_limit=True) if problem else None
