"""Removal of a deleted VM's folder, and of single virtual disks."""

import contextlib
from collections.abc import Sequence

from agent.storage.csvfs.filesystem import Entry, Filesystem
from agent.storage.errors import NoSuchFile, WrongKind
from protocol.names import Epoch, VmName
from protocol.naming import has_file, same_file
from protocol.own_files import final_path, is_own_file
from protocol.vm_files import is_among, recorded_parent


def remove_folder(
    filesystem: Filesystem,
    path: str,
    vm: VmName,
    vm_epoch: Epoch,
    keep: Sequence[str] = (),
    only: Sequence[str] = (),
) -> list[str]:
    """Remove a VM's own files from its folder, even open ones, and the folders that are then empty.

    Return the files that are not its own, other than those in `keep`. These paths, and those in
    `only`, have no leading slash. If `only` names files and folders, all others stay.

    A folder is kept if a VM of the same name, in any spelling, has opened one of its files at an
    epoch after `vm_epoch`, because it then belongs to the newer VM. `BatchFull` means that removal
    is partly done: commit, then call again.
    """
    try:
        entries = filesystem.list(path)
    except (NoSuchFile, WrongKind):
        return []
    epochs = (
        epoch for entry in entries for name, epoch in entry.epochs.items() if same_file(name, vm)
    )
    if any(epoch > vm_epoch for epoch in epochs):
        return []
    others = []
    for entry in entries:
        inner = f"{path}/{entry.name}"
        if entry.is_folder:
            others += remove_folder(filesystem, inner, vm, vm_epoch, keep, only)
        elif has_file(keep, inner[1:]) or recorded_parent(final_path(inner)):
            continue
        elif _belongs_to(vm, inner[1:], entry, only):
            filesystem.delete(inner, allow_open=True)
        else:
            others.append(inner[1:])
    _remove_orphaned_records(filesystem, path)
    if not filesystem.list(path):
        filesystem.delete(path)
    return others


def _belongs_to(vm: VmName, path: str, entry: Entry, only: Sequence[str]) -> bool:
    """Return whether a file is the VM's. Its place in the VM's folder is not enough."""
    if entry.epochs and not has_file(entry.epochs, vm):  # only other VMs have opened it
        return False
    if is_own_file(path):
        return not only or is_among(path, only)
    if only:
        return has_file(only, final_path(path))
    # Earlier releases do not name the VM's disks.
    return bool(entry.epochs) and all(same_file(name, vm) for name in entry.epochs)


def remove_file(filesystem: Filesystem, path: str) -> None:
    """Remove a file, even if it is open. A missing file is not an error."""
    with contextlib.suppress(NoSuchFile, WrongKind):
        filesystem.delete(path, allow_open=True)
    with contextlib.suppress(NoSuchFile, WrongKind):
        _remove_orphaned_records(filesystem, path.rpartition("/")[0])


def _remove_orphaned_records(filesystem: Filesystem, folder: str) -> None:
    """Remove the records of children whose parent is no longer in the folder."""
    names = [entry.name for entry in filesystem.list(folder or "/") if not entry.is_folder]
    for name in names:
        parent = recorded_parent(final_path(name))
        if parent is not None and not has_file(names, parent):
            filesystem.delete(f"{folder}/{name}", allow_open=True)
