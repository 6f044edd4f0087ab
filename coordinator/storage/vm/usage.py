"""Which virtual disks a volume holds, so that none is overwritten or removed by accident."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow
from coordinator.store.indexes import file_locations, top_key
from coordinator.store.rows import VmRow
from coordinator.store.vhd_rows import DetachedVhdRow
from coordinator.txn.state import CoreState
from protocol.disks import DiskRole
from protocol.names import VmName
from protocol.naming import same_name, spellings


@dataclass(frozen=True, slots=True)
class Vhd:
    """A virtual disk. `vm` is None if it is detached."""

    path: str
    size_bytes: int
    vm: VmName | None


def vhds_among(
    row: DiskRow, vms: Iterable[VmRow], detached_vhds: Iterable[DetachedVhdRow]
) -> Iterator[Vhd]:
    for vm in vms:
        for spec in file_locations(vm):
            for disk in spec.disks:
                if disk.volume == row.volume:
                    yield Vhd(disk.path, disk.size_bytes, vm.name)
    for detached in detached_vhds:
        if detached.disk == row.id:
            yield Vhd(detached.path, detached.size_bytes, None)


def vhds_on(state: CoreState, row: DiskRow) -> Iterator[Vhd]:
    """Yield the virtual disks on a volume, including those that are being moved there."""
    index = state.cache.vm_index
    vms = {vm.name: vm for vm in (*index.by_volume[row.volume], *index.moving_storage())}
    return vhds_among(row, vms.values(), state.cache.detached_index.by_disk[row.id])


def _vhds_near(state: CoreState, row: DiskRow, path: str) -> Iterator[Vhd]:
    """Yield a subset of `vhds_on` that has all virtual disks whose path begins like `path`."""
    cache, top = state.cache, top_key(path)
    return vhds_among(row, cache.vm_index.by_disk_top[top], cache.detached_index.by_top[top])


def find_vhd(state: CoreState, row: DiskRow, path: str, other_than: str = "") -> Vhd | None:
    """Return the virtual disk at `path`, ignoring those of the VM `other_than`."""
    found = (vhd for vhd in _vhds_near(state, row, path) if vhd.vm != other_than)
    return next((vhd for vhd in found if same_name(vhd.path, path)), None)


def is_path_used(state: CoreState, path: str) -> bool:
    """Return whether a virtual disk, attached or not, has this path on any volume."""
    cache, top = state.cache, top_key(path)
    paths = [disk.path for vm in cache.vm_index.by_disk_top[top] for disk in vm.spec.disks]
    paths += [vhd.path for vhd in cache.detached_index.by_top[top]]
    return bool(spellings(path, paths))


def is_inside(path: str, folder: str) -> bool:
    top, slash, _ = path.partition("/")
    return bool(slash) and same_name(top, folder)


def files_to_keep(state: CoreState, row: DiskRow, folder: VmName) -> tuple[str, ...]:
    """Return the virtual disks in a folder that its VM has left: detached ones, and other VMs'."""
    near = _vhds_near(state, row, folder)
    return tuple(sorted({vhd.path for vhd in near if is_inside(vhd.path, folder)}))


def full_path(state: CoreState, row: DiskRow | None, path: str) -> str:
    """Return a path as Windows shows it. A dedicated disk has its name in place of a drive."""
    if row is None:
        return ""
    root = f"C:/{volumes_root(state.cache.cluster)}/" if row.role is DiskRole.CSV else ""
    return f"{root}{row.volume}/{path}".replace("/", "\\")
