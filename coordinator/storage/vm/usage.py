"""Which virtual disks a volume holds, so that none is overwritten or removed by accident."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from coordinator.preconditions import disk_job_reason
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow
from coordinator.store.indexes import file_locations, path_key, top_key
from coordinator.store.rows import VmRow
from coordinator.store.vhd_rows import DetachedVhdRow
from coordinator.txn.state import CoreState
from protocol.disks import DiskRole
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmDisk, VmName, VolumeName
from protocol.naming import file_key, has_file, same_file
from protocol.vm_files import folders_of, node_of, windows_path


@dataclass(frozen=True, slots=True)
class Vhd:
    """A virtual disk. `vm` is None if it is detached."""

    disk: VmDisk
    vm: VmName | None

    @property
    def path(self) -> str:
        return self.disk.path

    @property
    def size_bytes(self) -> int:
        return self.disk.size_bytes


def vhds_among(
    row: DiskRow, vms: Iterable[VmRow], detached_vhds: Iterable[DetachedVhdRow]
) -> Iterator[Vhd]:
    for vm in vms:
        for spec in file_locations(vm):
            for disk in spec.disks:
                if disk.volume == row.volume:
                    yield Vhd(disk, vm.name)
    for detached in detached_vhds:
        if detached.disk == row.id:
            yield Vhd(detached.on(row.volume), None)


def vhds_on(state: CoreState, row: DiskRow) -> Iterator[Vhd]:
    """Yield the virtual disks on a volume, including those that are being moved there."""
    index = state.cache.vm_index
    vms = {vm.name: vm for vm in (*index.by_volume[row.volume], *index.moving_storage())}
    return vhds_among(row, vms.values(), state.cache.detached_index.by_disk[row.id])


def _vhds_near(state: CoreState, row: DiskRow, path: str) -> Iterator[Vhd]:
    """Yield a subset of `vhds_on` that has all virtual disks whose path begins like `path`."""
    cache, top = state.cache, top_key(path)
    yield from vhds_among(row, cache.vm_index.by_disk_top[top], cache.detached_index.by_top[top])
    if queries.is_local(row):
        yield from _vhds_of_other_locations(state, row, top)


def _vhds_of_other_locations(state: CoreState, row: DiskRow, top: str) -> Iterator[Vhd]:
    """Yield the disks in or at `top` that are known by a location above or below this one.

    Each has its path from `row`, but keeps its `volume`.
    """
    depth, wanted = len(folders_of(row.volume)), [*map(file_key, folders_of(row.volume)), top]
    for name in queries.locations_on(state, row.owner):
        folders = folders_of(name)
        is_related = all(file_key(a) == b for a, b in zip(folders, wanted, strict=False))
        other = queries.row_of(state, name) if is_related and name != row.volume else None
        for vhd in () if other is None else vhds_on(state, other):
            parts = [*folders, *vhd.path.split("/")]
            if [*map(file_key, parts[: depth + 1])] == wanted:
                yield replace(vhd, disk=replace(vhd.disk, path="/".join(parts[depth:])))


def find_vhd(state: CoreState, row: DiskRow, path: str, other_than: str = "") -> Vhd | None:
    """Return the virtual disk at `path`, ignoring those of the VM `other_than`."""
    candidates = (vhd for vhd in _vhds_near(state, row, path) if vhd.vm != other_than)
    return next((vhd for vhd in candidates if same_file(vhd.path, path)), None)


def vhd_at(state: CoreState, volume: VolumeName, path: str) -> Vhd | None:
    row = queries.volume_row(state, volume)
    return None if row is None else find_vhd(state, row, path)


def mounted_on(state: CoreState, disk: VmDisk) -> NodeName | None:
    row = queries.volume_row(state, disk.volume)
    vhd = None if row is None else state.cache.detached_vhds.get(f"{row.id}/{disk.path}")
    mounts = [vhd.mount] if vhd and vhd.mount else []
    for vm in state.cache.vm_index.by_disk_top[top_key(disk.path)]:
        mounts += [
            (mount.node, mount.incarnation)
            for mount in vm.mounts
            if mount.disk == path_key(disk.volume, disk.path)
        ]
    return next((mount[0] for mount in mounts if state.in_committed_view(*mount)), None)


def is_any_running(state: CoreState, names: Iterable[VmName | None]) -> bool:
    """Whether one of these VMs holds its files open. Only hvlab guards those of the others."""
    vms = (state.cache.vms.get(name) for name in names if name)
    return any(vm is not None and vm.live for vm in vms)


def check_unlocked(state: CoreState, disk: VmDisk, is_changed: bool = True) -> Declined | None:
    """Decline to change, or to read, a file that is mounted or that a job has locked."""
    if node := mounted_on(state, disk):
        message = f"{disk.volume}/{disk.path} is mounted on node {node}: run Dismount-VHD there."
        return Declined(ErrorCode.VHD_MOUNTED, message)
    if not (reason := disk_job_reason(state, disk, is_changed)):
        return None
    message = f"{disk.volume}/{disk.path} is busy, because {reason}: wait for that to finish."
    return Declined(ErrorCode.VHD_BUSY, message)


def is_path_used(state: CoreState, path: str) -> bool:
    """Return whether a virtual disk, attached or not, has this path on any volume."""
    cache, top = state.cache, top_key(path)
    paths = [disk.path for vm in cache.vm_index.by_disk_top[top] for disk in vm.spec.disks]
    paths += [vhd.path for vhd in cache.detached_index.by_top[top]]
    paths += [step.disk.path for job in cache.disk_jobs.values() for step in job.steps]
    return has_file(paths, path)


def is_inside(path: str, folder: str) -> bool:
    top, slash, _ = path.partition("/")
    return bool(slash) and same_file(top, folder)


def files_to_keep(state: CoreState, row: DiskRow, folder: VmName) -> tuple[str, ...]:
    """Return what stays in a folder that its VM has left: other disks, parents, jobs' files."""
    cache, prefix = state.cache, path_key(row.volume, f"{folder}/")
    near = (vhd.path for vhd in _vhds_near(state, row, folder))
    paths = {file_key(path): path for path in near if is_inside(path, folder)}
    in_jobs = (
        disk for job in cache.disk_jobs.values() for step in job.steps for disk in step.files
    )
    needed = [f"{disk.volume}/{disk.path}" for disk in in_jobs]
    needed += [*cache.vm_index.by_parent.keys(), *cache.detached_index.by_parent.keys()]
    for name in needed:
        if file_key(name).startswith(prefix):
            path = name.split("/", row.volume.count("/") + 1)[-1]
            paths.setdefault(file_key(path), path)
    return tuple(sorted(paths.values()))


def full_path_on(state: CoreState, volume: VolumeName, path: str) -> str:
    """Like `full_path`, also for the storage of an evicted node, which has no row."""
    if node_of(volume) is not None:
        return windows_path(volume, path)
    return full_path(state, queries.volume_row(state, volume), path)


def full_path(state: CoreState, row: DiskRow | None, path: str) -> str:
    """Return a path as Windows shows it. A dedicated disk has its name in place of a drive."""
    if row is None:
        return ""
    if queries.is_local(row):
        return windows_path(row.volume, path)
    root = f"C:/{volumes_root(state.cache.cluster)}/" if row.role is DiskRole.CSV else ""
    return f"{root}{row.volume}/{path}".replace("/", "\\")
