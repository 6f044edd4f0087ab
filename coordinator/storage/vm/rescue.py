"""Which file `vhd convert` reads for a VM with checkpoints, even if its other files are damaged.

A disk's path stands for the disk as the guest sees it. An older state must be asked for: by the
path of a layer, or as the base.
"""

from coordinator import preconditions
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import dependents, namesakes, usage, vhds
from coordinator.store.disk_rows import DiskRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.checkpoints.files import layer_path, rescue_remedy
from protocol.checkpoints.tree import layer_name
from protocol.error_codes import ErrorCode
from protocol.names import VmDisk, VmName
from protocol.naming import same_file


def find_source(state: CoreState, text: str, *, is_base: bool) -> tuple[VmDisk, VmDisk] | Declined:
    """Return the disk at a path that a user gave, and the file through which it is read."""
    if (layer := _find_layer(state, text)) is not None:
        vm, source = layer
        return _check_off(state, vm, text) or (source, source)
    located = vhds.find_disk(state, text)
    if isinstance(located, Declined):
        return located
    _, vhd = located
    disk = vhd.disk
    holder = None if vhd.vm is None else state.cache.vms[vhd.vm]
    if holder is None or preconditions.check_not_checkpointed(holder, disk) is None:
        return dependents.check_copyable(state, vhd) or (disk, disk)
    if refusal := _check_off(state, holder, text):
        return refusal
    if is_base:
        return disk, disk
    names = holder.checkpoints.tree.chain(disk.path)
    if holder.checkpoints.is_stale:
        return _unknown_state(holder, disk, names)
    return disk, _layer(holder, disk, names[0]) if names else disk


def find_disk_or_layer(state: CoreState, text: str) -> tuple[DiskRow, usage.Vhd] | Declined:
    """Like `vhds.find_disk`, for a request that only reads the file."""
    if (layer := _find_layer(state, text)) is None:
        return vhds.find_disk(state, text)
    vm, disk = layer
    row = queries.volume_row(state, disk.volume)
    assert row is not None, disk.volume
    return row, usage.Vhd(disk=disk, vm=vm.name)


def _check_off(state: CoreState, vm: VmRow, text: str) -> Declined | None:
    subject = f"or copying {text}"
    row = preconditions.vm_to_change(state, vm.name, subject, may_be_saved=True, ignores_jobs=True)
    return row if isinstance(row, Declined) else None


def _layer(vm: VmRow, disk: VmDisk, name: str) -> VmDisk:
    """Return the layer as a child of its base, so that a job on it keeps the VM from starting."""
    return disk.child(vm.spec.home, layer_path(vm.folder, name)[1:])


def _find_layer(state: CoreState, text: str) -> tuple[VmRow, VmDisk] | None:
    parsed = vhds.parse_path(state, text)
    if isinstance(parsed, Declined):
        return None
    row, path = parsed
    holder = namesakes.sharing_folder(state, VmName(path.partition("/")[0]), row.id)
    if holder is None:
        return None
    vm, name = state.cache.vms[holder], path.rpartition("/")[2].lower()
    if not same_file(f"/{path}", layer_path(vm.folder, name)):
        return None
    tree, job = vm.checkpoints.tree, name.partition("-")[0]
    bases = [disk for disk in vm.spec.disks if tree.layer_of(disk.path, [name])]
    if not bases and vm.checkpoints.is_stale and job.isdecimal():  # it is newer than the row
        bases = [
            disk for index, disk in enumerate(vm.spec.disks) if name == layer_name(int(job), index)
        ]
    return (vm, _layer(vm, bases[0], name)) if bases else None


def _unknown_state(vm: VmRow, disk: VmDisk, names: list[str]) -> Declined:
    cause = vm.checkpoints.failure.rstrip(".") or "they are still being read"
    newest = _layer(vm, disk, names[0]) if names else disk
    path = f"{newest.volume}/{newest.path}"
    message = (
        f"The present state of {disk.path} is unknown without the checkpoints of VM {vm.name}: "
        f"{cause}. It was last known to be in {path}. {rescue_remedy(vm.name, path)}"
    )
    return Declined(ErrorCode.DISK_HAS_CHECKPOINTS, message)
