"""Validate the location, paths and sizes of a VM's files, and find the nodes that can access
them.
"""

import itertools
import re
from collections.abc import Iterable, Iterator

from coordinator.requests import Declined
from coordinator.storage.disks import queries, waits
from coordinator.storage.vm import move_cleanup, namesakes, requirements, usage
from coordinator.store.disk_rows import DiskRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmDisk, VmName, VmSpec
from protocol.naming import NOT_IN_FILE_NAMES, file_key, is_file_name
from protocol.own_files import is_own_file
from protocol.vm_files import VHD_BYTES_MAX, initial_bytes, is_vhdx, local_node

SECTOR_BYTES = 512
WINDOWS_VHDX_BYTES_MAX = 64 << 40

PATH_PART = re.compile(r"[A-Za-z0-9_.-]{1,64}")
"""A name that is valid although it may start or end with a dot, which `is_file_name` refuses."""

PATH_DEPTH_MAX = 32
PATH_CHARS_MAX = 255


def check_volumes(state: CoreState, vm: VmName, spec: VmSpec, start: bool) -> Declined | None:
    """Return a refusal if a VM cannot be created with these files."""
    for volume in spec.volumes:
        row = queries.volume_row(state, volume)
        if row is None or not queries.takes_any_vm(row):
            known = [r.volume for r in queries.sorted_disks(state) if queries.is_csv(r)]
            remedy = (
                f"name one of {', '.join(known)}"
                if known
                else f"add one first (`{advise('csv add', 'DISK')}`)"
            )
            message = f"There is no shared volume {volume!r} (5945): {remedy}."
            return Declined(ErrorCode.UNKNOWN_VOLUME, message)
    if refusal := namesakes.check_folder_free(state, vm, spec):
        return refusal
    if refusal := move_cleanup.check_no_orphans(state, vm, spec) or check_files(state, vm, spec):
        return refusal
    return _check_capacity(state, spec) or (check_start(state, spec) if start else None)


def check_files(state: CoreState, vm: VmName, spec: VmSpec) -> Declined | None:
    """Return a refusal if a virtual disk has an invalid path or size, or its path is taken."""
    for disk in spec.disks:
        if refusal := check_path(disk.path) or check_not_reserved(disk.path) or check_size(disk):
            return refusal
        row = queries.volume_row(state, disk.volume)
        if row is not None and (refusal := check_path_free(state, row, disk.path, vm)):
            return refusal
    return None


def check_path(path: str) -> Declined | None:
    parts = path.split("/")
    is_valid = (
        len(parts) <= PATH_DEPTH_MAX
        and len(path) <= PATH_CHARS_MAX
        and all(PATH_PART.fullmatch(part) or is_file_name(part) for part in parts)
    )
    if is_valid and not any(part in (".", "..") for part in parts):
        return None
    message = (
        f"Invalid path {path[:80]!r} (5950): use a relative path such as sql01/disk1.vhd, whose "
        f"names have none of {NOT_IN_FILE_NAMES} and no space at either end."
    )
    return Declined(ErrorCode.BAD_PATH, message)


def check_not_reserved(path: str) -> Declined | None:
    """Decline a disk that would be taken for a configuration, a saved state or a checkpoint."""
    if not is_own_file(path):
        return None
    message = (
        f"Invalid virtual disk path {path!r}: it is reserved for the configuration, the saved "
        "state or the checkpoints of a VM. Choose another name."
    )
    return Declined(ErrorCode.BAD_PATH, message, is_lab_limit=True)


def check_size(disk: VmDisk) -> Declined | None:
    size_bytes = disk.size_bytes
    if size_bytes % SECTOR_BYTES == 0 and 0 < size_bytes <= VHD_BYTES_MAX:
        return None
    message = (
        f"Invalid virtual disk size {size_bytes} bytes: expected a positive multiple of "
        f"{SECTOR_BYTES}, up to {VHD_BYTES_MAX} (2040 GiB, also for a .vhdx)."
    )
    windows_allows = is_vhdx(disk.path) and VHD_BYTES_MAX < size_bytes <= WINDOWS_VHDX_BYTES_MAX
    return Declined(ErrorCode.BAD_DISK_SIZE, message, is_lab_limit=windows_allows)


def check_path_free(
    state: CoreState, row: DiskRow, path: str, other_than: str = ""
) -> Declined | None:
    """Decline a path that a virtual disk has, unless it is of the VM `other_than`."""
    if vhd := usage.find_vhd(state, row, path, other_than):
        holder = f"belongs to VM {vhd.vm}" if vhd.vm else "is a detached virtual disk"
        message = f"{row.volume}/{path} {holder}: choose another path."
        return Declined(ErrorCode.FILE_EXISTS, message)
    if refusal := usage.check_unlocked(state, VmDisk(row.volume, path, 0)):
        return refusal
    if move_cleanup.is_being_removed(state, row.id, path):
        message = (
            f"Earlier files at {row.volume}/{path} are still being removed: wait until they are "
            "gone, or choose another path."
        )
        return Declined(ErrorCode.FILES_REMAIN, message, waits_for=waits.removal_from([row]))
    return None


def default_paths(state: CoreState, folder: VmName, taken: Iterable[str] = ()) -> Iterator[str]:
    """Yield `FOLDER/diskN.vhd` for each N that no .vhd or .vhdx has, and is not in `taken`."""
    used, orphans = set(map(file_key, taken)), state.cache.orphan_index.by_subject
    candidates = (f"{folder}/disk{number}.vhd" for number in itertools.count(1))
    return (
        path
        for path in candidates
        if not (file_key(path) in used or file_key(path) in orphans)
        and not usage.is_path_used(state, path)
        and not usage.is_path_used(state, f"{path}x")
    )


def _check_capacity(state: CoreState, spec: VmSpec) -> Declined | None:
    """Return a refusal if the disks exceed a volume's total size.

    Free space is checked when the files are created.
    """
    for volume in spec.volumes:
        row = queries.volume_row(state, volume)
        owner = (
            None if row is None else state.agents.by_incarnation(row.owner, row.owner_incarnation)
        )
        status = None if row is None else queries.volume_status_of(owner, row.id)
        needed = sum(initial_bytes(disk) for disk in spec.disks if disk.volume == volume)
        if status is not None and 0 < status.size_bytes < needed:
            message = (
                f"The VM needs {needed} bytes on {volume}, whose total size is "
                f"{status.size_bytes}: make its disks smaller or dynamic, or name a larger volume."
            )
            return Declined(ErrorCode.VOLUME_TOO_SMALL, message)
    return None


def check_start(state: CoreState, spec: VmSpec) -> Declined | None:
    if reason := requirements.start_blocker(state, spec):
        message = f"The VM cannot be started now: {reason}. Wait, or create it with --off."
        return Declined(ErrorCode.VOLUME_OFFLINE, message)
    return None


def check_node_access(state: CoreState, node: NodeName, spec: VmSpec) -> Declined | None:
    """Return a refusal if `node` cannot access the VM's files."""
    if not spec.volumes or requirements.has_access(state, node, spec):
        return None
    if (host := local_node(spec)) not in (None, node):
        message = f"Node {node} cannot access the local storage of node {host}: choose that node."
        return Declined(ErrorCode.LOCAL_STORAGE, message)
    message = (
        f"Node {node} cannot access {', '.join(spec.volumes)} (5142), where the VM has files: "
        "choose another node, or check its storage paths."
    )
    return Declined(
        ErrorCode.VOLUME_NOT_REACHED, message, waits_for=requirements.handover_for(state, spec)
    )
