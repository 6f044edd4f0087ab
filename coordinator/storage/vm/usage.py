"""Which virtual disks a volume holds, so that none is overwritten or removed by accident."""

from collections.abc import Iterator
from dataclasses import dataclass

from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.disks import DiskRole
from protocol.names import VmName, VmSpec
from protocol.naming import same_name


@dataclass(frozen=True, slots=True)
class Vhd:
    """A virtual disk. `vm` is None if it is detached."""

    path: str
    size_bytes: int
    vm: VmName | None


def _specs(vm: VmRow) -> tuple[VmSpec, ...]:
    """Return where the VM's files are, and where an undecided storage move is putting them."""
    return (vm.spec, vm.move.spec) if vm.move is not None and vm.move.is_open else (vm.spec,)


def vhds_on(state: CoreState, row: DiskRow) -> Iterator[Vhd]:
    """Yield the virtual disks on a volume, including those that are being moved there."""
    for vm in state.cache.vms.values():
        for spec in _specs(vm):
            for disk in spec.disks:
                if disk.volume == row.volume:
                    yield Vhd(disk.path, disk.size_bytes, vm.name)
    for detached in state.cache.detached_vhds.values():
        if detached.disk == row.id:
            yield Vhd(detached.path, detached.size_bytes, None)


def find_vhd(state: CoreState, row: DiskRow, path: str, other_than: str = "") -> Vhd | None:
    """Return the virtual disk at `path`, ignoring those of the VM `other_than`."""
    found = (vhd for vhd in vhds_on(state, row) if vhd.vm != other_than)
    return next((vhd for vhd in found if same_name(vhd.path, path)), None)


def is_inside(path: str, folder: str) -> bool:
    top, slash, _ = path.partition("/")
    return bool(slash) and same_name(top, folder)


def files_to_keep(state: CoreState, row: DiskRow, folder: VmName) -> tuple[str, ...]:
    """Return the virtual disks in a folder that its VM has left: detached ones, and other VMs'."""
    return tuple(sorted({vhd.path for vhd in vhds_on(state, row) if is_inside(vhd.path, folder)}))


def full_path(state: CoreState, row: DiskRow | None, path: str) -> str:
    """Return a path as Windows shows it. A dedicated disk has its name in place of a drive."""
    if row is None:
        return ""
    root = f"C:/{volumes_root(state.cache.cluster)}/" if row.role is DiskRole.CSV else ""
    return f"{root}{row.volume}/{path}".replace("/", "\\")
