"""Tells a node what the database expects of the files in an order, for its own checks.

The fields are set only in what is sent. They are never stored.
"""

from collections.abc import Iterable
from dataclasses import replace

from coordinator.storage.vm import dependents, disk_images
from coordinator.store.disk_rows import DiskRow
from coordinator.store.indexes import path_key
from coordinator.txn.state import CoreState
from protocol.messages import RemoveFiles
from protocol.messages.disk_jobs import VhdStep
from protocol.names import DiskFile, NodeName, VmDisk, VmSpec


def for_vm(state: CoreState, spec: VmSpec) -> VmSpec:
    """Return `spec` as it is sent to an agent that is to open the disks."""
    if not spec.disks:
        return spec
    disks = tuple(replace(disk, must_exist=disk.file is not DiskFile.NEW) for disk in spec.disks)
    nodes = _nodes_without_children(state, spec.disks)
    return replace(spec, disks=disks, nodes_without_children=nodes)


def for_job(state: CoreState, steps: tuple[VhdStep, ...]) -> tuple[VhdStep, ...]:
    """Return the steps of a job as they are sent to the agent that runs it."""
    nodes = _nodes_without_children(state, [disk for step in steps for disk in step.written])
    return tuple(
        replace(
            step, nodes_without_children=nodes, is_disk_image=disk_images.reads_image(state, step)
        )
        for step in steps
    )


def for_removal(state: CoreState, row: DiskRow, order: RemoveFiles) -> RemoveFiles:
    """Return a removal as it is sent to the owner of `row`, once every place has been read."""
    # The known parents in a folder are in `order.keep`.
    files = [VmDisk(row.volume, order.vm, 0)] if order.is_file else []
    nodes = _nodes_without_children(state, files)
    abandoned = row.abandoned_children if nodes else ()
    return replace(order, nodes_without_children=nodes, abandoned_children=abandoned)


def _nodes_without_children(state: CoreState, written: Iterable[VmDisk]) -> tuple[NodeName, ...]:
    """Return all nodes, if every place has been read and holds no other child of these files."""
    disks = {path_key(disk.volume, disk.path): disk for disk in written}
    for disk in disks.values():
        children = (child.disk for child in dependents.children(state, disk))
        if any(path_key(child.volume, child.path) not in disks for child in children):
            return ()
        if dependents.unread_place(state, disk.volume):
            return ()
    return tuple(sorted(state.cache.nodes))
