"""Reads a virtual disk's kind and parents from the listings of the volumes."""

from dataclasses import replace

from coordinator.storage.reconciliation.survey import Volumes
from coordinator.storage.vm import local_files
from coordinator.store.indexes import path_key
from coordinator.txn.state import CoreState
from protocol.messages import ListedVhd
from protocol.messages.volume_listings import HeaderState
from protocol.names import DiskFile, ParentDisk, VhdKind, VmDisk, VolumeName
from protocol.naming import resolve
from protocol.vm_files import CHAIN_DEPTH_MAX, node_of


def as_listed(state: CoreState, volumes: Volumes, disk: VmDisk, listed: ListedVhd) -> VmDisk:
    """Return `disk` as its file describes it.

    A disk in a loop gets no parents, so that it can be deleted. A parent that is not listed ends
    the chain, unless `disk` knows more. A damaged header never makes a disk forget its parents.
    """
    if listed.header is HeaderState.UNREADABLE or (
        listed.header is HeaderState.NONE and disk.parents
    ):
        return replace(disk, file=DiskFile.CREATED)
    known = [path_key(parent.volume, parent.path) for parent in disk.parents]
    seen, parents = {path_key(disk.volume, disk.path)}, list[ParentDisk]()
    volume, layer = disk.volume, listed
    while layer.parent and len(seen) < CHAIN_DEPTH_MAX:
        volume, path = _place(state, volumes, volume, layer.parent)
        if (key := path_key(volume, path)) in seen:
            parents.clear()
            break
        seen.add(key)
        below = volumes[volume][1].vhd(path) if volume in volumes else None
        if below is None or (below.header is not HeaderState.READ and key in known):
            unknown = (ParentDisk(volume, path, VhdKind.FIXED),)
            parents += disk.parents[known.index(key) :] if key in known else unknown
            break
        parents.append(ParentDisk(volume, below.path, below.kind))
        layer = below
    disk = replace(disk, size_bytes=listed.size_bytes, file=DiskFile.CREATED)
    return replace(disk, kind=listed.kind, parents=tuple(parents))


def _place(
    state: CoreState, volumes: Volumes, own: VolumeName, parent: str
) -> tuple[VolumeName, str]:
    """Split a listed parent into a volume and a path. A node lists its drive from the top."""
    volume, _, path = parent.partition("/")
    if (node := node_of(volume or own)) and node in state.cache.nodes:
        row, path = local_files.split(state, node, path.split("/"))
        return row.volume, path
    return VolumeName(resolve(volume, volumes) if volume else own), path
