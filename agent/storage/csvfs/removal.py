"""Removal of a deleted VM's folder, and of single virtual disks."""

import contextlib
from collections.abc import Sequence

from agent.storage.csvfs.filesystem import Filesystem
from agent.storage.errors import NoSuchFile, WrongKind
from protocol.names import Epoch, VmName
from protocol.naming import has_file, same_file
from protocol.vm_files import is_among


def remove_folder(
    filesystem: Filesystem,
    path: str,
    vm: VmName,
    vm_epoch: Epoch,
    keep: Sequence[str] = (),
    only: Sequence[str] = (),
) -> None:
    """Remove a folder recursively, including open files. A missing folder is not an error.

    A folder is kept if a VM of the same name, in any spelling, has opened one of its files at an
    epoch after `vm_epoch`, because it then belongs to the newer VM. `BatchFull` means that removal
    is partly done: commit, then call again.

    The files in `keep`, whose paths have no leading slash, stay with the folders that hold them.
    If `only` names files and folders, everything else stays too.
    """
    try:
        entries = filesystem.list(path)
    except (NoSuchFile, WrongKind):
        return
    epochs = (
        epoch for entry in entries for name, epoch in entry.epochs.items() if same_file(name, vm)
    )
    if any(epoch > vm_epoch for epoch in epochs):
        return
    for entry in entries:
        inner = f"{path}/{entry.name}"
        if entry.is_folder:
            remove_folder(filesystem, inner, vm, vm_epoch, keep, only)
        elif not has_file(keep, inner.removeprefix("/")) and (not only or is_among(inner, only)):
            filesystem.delete(inner, allow_open=True)
    if not ((keep or only) and filesystem.list(path)):
        filesystem.delete(path)


def remove_file(filesystem: Filesystem, path: str) -> None:
    """Remove a file, even if it is open. A missing file is not an error."""
    with contextlib.suppress(NoSuchFile, WrongKind):
        filesystem.delete(path, allow_open=True)
