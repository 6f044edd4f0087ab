"""Recursive removal of a deleted VM's folder."""

from agent.storage.csvfs.filesystem import Filesystem
from agent.storage.errors import NoSuchFile, WrongKind
from protocol.names import Epoch, VmName
from protocol.naming import spellings


def remove_folder(filesystem: Filesystem, path: str, vm: VmName, vm_epoch: Epoch) -> None:
    """Remove a folder recursively, including open files. A missing folder is not an error.

    A folder is kept if a VM of the same name, in any spelling, has opened one of its files at an
    epoch after `vm_epoch`, because it then belongs to the newer VM. `BatchFull` means that removal
    is partly done: commit, then call again.
    """
    try:
        entries = filesystem.list(path)
    except (NoSuchFile, WrongKind):
        return
    epochs = (entry.epochs[name] for entry in entries for name in spellings(vm, entry.epochs))
    if any(epoch > vm_epoch for epoch in epochs):
        return
    for entry in entries:
        inner = f"{path}/{entry.name}"
        if entry.is_folder:
            remove_folder(filesystem, inner, vm, vm_epoch)
        else:
            filesystem.delete(inner, allow_open=True)
    filesystem.delete(path)
