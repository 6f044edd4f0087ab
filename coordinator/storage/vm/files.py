"""Whether a VM may have its files where it is asked for, and which nodes reach them."""

import re

from coordinator.requests import CreateVm, Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import move_cleanup, requirements
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VmName, VmSpec

SECTOR_BYTES = 512
DISK_BYTES_MAX = 2040 * 1024**3
"""Of a VHD, as the format has it."""

PATH = re.compile(r"[A-Za-z0-9_.-]{1,64}(/[A-Za-z0-9_.-]{1,64}){0,7}")
PATH_CHARS_MAX = 255


def check_place(body: CreateVm) -> Declined | None:
    """Why its files cannot be in all the places that the words of the request name at once."""
    on_volume = bool(body.spec.home)
    if body.local and (body.spec.disks or on_volume):
        message = (
            "A VM with a volume or a virtual disk is on shared storage: leave these out, or local."
        )
        return Declined(422, "local-with-volume", message)
    if body.disk and (body.local or on_volume):
        message = "A VM's files are on a disk of its own or on a volume: name one of the two."
        return Declined(422, "disk-and-volume", message)
    return None


def check_volumes(state: CoreState, vm: VmName, spec: VmSpec, start: bool) -> Declined | None:
    """Why a VM cannot be created with these files."""
    for volume in spec.volumes:
        row = queries.volume_row(state, volume)
        if row is None or not queries.is_csv(row):
            known = [r.volume for r in queries.ordered(state) if queries.is_csv(r)]
            there = f"name one of {', '.join(known)}" if known else "add one first (`csv add`)"
            message = f"There is no shared volume {volume!r} (5945): {there}."
            return Declined(404, "unknown-volume", message)
    if refusal := check_files(state, vm, spec):
        return refusal
    if refusal := move_cleanup.check_none(state, vm, spec):
        return refusal
    return _too_large(state, spec) or (_check_start(state, spec) if start else None)


def check_files(state: CoreState, vm: VmName, spec: VmSpec) -> Declined | None:
    """Why its virtual disks cannot have these paths and sizes, on whatever volume."""
    for disk in spec.disks:
        parts = disk.path.split("/")
        proper = PATH.fullmatch(disk.path) and len(disk.path) <= PATH_CHARS_MAX
        if not proper or any(part in (".", "..") for part in parts):
            message = (
                f"{disk.path[:80]!r} is no path on a volume (5950): write it without a slash in"
                " front, such as sql01/disk1.vhd, in letters, digits, hyphens, underscores, dots."
            )
            return Declined(422, "bad-path", message)
        if disk.size_bytes % SECTOR_BYTES or not 0 < disk.size_bytes <= DISK_BYTES_MAX:
            message = (
                f"A virtual disk cannot have {disk.size_bytes} bytes: it is a multiple of"
                f" {SECTOR_BYTES}, up to {DISK_BYTES_MAX}."
            )
            return Declined(422, "bad-disk-size", message)
        if owner := _taken(state, vm, disk.volume, disk.path):
            message = f"{disk.volume}/{disk.path} belongs to VM {owner}: choose another path."
            return Declined(409, "file-exists", message)
    return None


def _too_large(state: CoreState, spec: VmSpec) -> Declined | None:
    """What could never be there. Whether it fits now is known only when its files are made."""
    for volume in spec.volumes:
        row = queries.volume_row(state, volume)
        owner = (
            None if row is None else state.agents.by_incarnation(row.owner, row.owner_incarnation)
        )
        seen = None if row is None else queries.access_of(owner, row.id)
        wanted = sum(disk.size_bytes for disk in spec.disks if disk.volume == volume)
        if seen is not None and 0 < seen.size_bytes < wanted:
            message = (
                f"The VM wants {wanted} bytes of {volume}, which has {seen.size_bytes} in all:"
                " make its disks smaller, or name a larger volume."
            )
            return Declined(409, "volume-too-small", message)
    return None


def _taken(state: CoreState, vm: VmName, volume: str, path: str) -> str:
    for row in state.cache.vms.values():
        if row.name != vm and any((d.volume, d.path) == (volume, path) for d in row.spec.disks):
            return row.name
    return ""


def _check_start(state: CoreState, spec: VmSpec) -> Declined | None:
    if why := requirements.why_waits(state, spec):
        message = f"The VM cannot be started now: {why}. Wait, or create it with --off."
        return Declined(409, "volume-offline", message)
    return None


def without_volumes(state: CoreState, spec: VmSpec) -> set[NodeName]:
    """The nodes that do not reach all the volumes that the VM has files on."""
    if not spec.volumes:
        return set()
    return {node for node in state.cache.nodes if not requirements.is_reached(state, node, spec)}


def check_reached(state: CoreState, node: NodeName, spec: VmSpec) -> Declined | None:
    """Why the VM cannot go to `node`, as far as its files are concerned."""
    if not spec.volumes or requirements.is_reached(state, node, spec):
        return None
    message = (
        f"Node {node} does not reach {', '.join(spec.volumes)} (5142), where the VM has files:"
        " choose a node that does, or look at its paths to the storage."
    )
    return Declined(409, "volume-not-reached", message)
