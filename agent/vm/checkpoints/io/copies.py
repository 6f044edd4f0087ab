"""Copies a VM's checkpoints along with it, for an export, an import or a storage move."""

from collections.abc import Sequence
from dataclasses import replace

from agent.storage.vhd.io.chain import open_chain
from agent.storage.vhd.io.files import Progress
from agent.storage.vhd.io.layer import SparseLayer, link_to, open_layer
from agent.storage.vhd.io.operations import copy_disk, copy_file, inspect_vhd, set_parent
from agent.vm.checkpoints.io.files import CheckpointFiles
from protocol.checkpoints.files import is_checkpoint_file, memory_folder
from protocol.checkpoints.tree import Tree
from protocol.errors import Refused
from protocol.names import Epoch, VhdKind, VmDisk, VmSpec
from protocol.naming import file_key
from protocol.vm_files import VhdPath


def bases_of(spec: VmSpec) -> list[VhdPath]:
    return [VhdPath(disk.volume, disk.path) for disk in spec.disks]


async def copy_checkpoints(
    tree: Tree,
    source: CheckpointFiles,
    old: Sequence[VhdPath],
    target: CheckpointFiles,
    new: Sequence[VhdPath],
    epoch: Epoch,
    on_progress: Progress | None = None,
    *,
    is_live: bool = False,
) -> Tree:
    """Copy the layers and memory, and return the tree that is written with them.

    The bases `new` must have the content of `old` already. With `is_live`, the layers that the
    guest writes are created empty, for a mirror to fill.
    """
    while (step := tree.next_cleanup()) is not None and not step.merges:
        tree = tree.after(step)  # its file may be gone already
    bases = {file_key(old_base.path[1:]): base for old_base, base in zip(old, new, strict=True)}
    for layer in tree.layers:
        if (base := bases.get(file_key(layer.disk))) is None:
            raise Refused(f"The checkpoints need the disk {layer.disk}: attach it to the VM.")
        original, copy = source.layer(layer.name), target.layer(layer.name)
        if is_live and layer.name in tree.active:
            parent = target.layer(layer.parent) if layer.parent else base
            await target.store.make_vhd(copy.volume, copy.path, 0, VhdKind.DIFFERENCING, parent)
        else:
            await copy_file(source.store, original, target.store, copy, on_progress)
            await _adopt(target, copy, base)
    for checkpoint in tree.checkpoints:
        if checkpoint.spec.saved is not None:
            folder, to = (memory_folder(files.folder, checkpoint.id) for files in (source, target))
            await source.copy_memory(folder, target, to, epoch, on_progress)
    paths = {key: base.path[1:] for key, base in bases.items()}
    tree = replace(tree.with_disk_paths(paths), discarded=())
    await target.write_tree(tree)
    return tree


async def _adopt(files: CheckpointFiles, where: VhdPath, base: VhdPath) -> None:
    """Give a copied layer its parent among the copies, whatever path it had been given.

    A base has another identity than its original, so the link is replaced without a check.
    """
    child = await open_layer(files.store, where, True)
    try:
        link, old = child.link, child.info.parent
        if not isinstance(child, SparseLayer) or link is None or old is None:
            raise Refused(f"{where} is damaged: it is not a differencing disk.")
        is_layer = is_checkpoint_file(old.path)
        parent = await open_layer(
            files.store, files.layer(old.path.rpartition("/")[2]) if is_layer else base
        )
        await parent.file.close()
        await child.relink(replace(link_to(where, parent), is_merged=link.is_merged))
    finally:
        await child.file.close()
    await files.store.record_child(parent.where, where)


async def copy_frozen(
    tree: Tree,
    source: CheckpointFiles,
    old: VmSpec,
    target: CheckpointFiles,
    new: VmSpec,
    epoch: Epoch,
) -> None:
    """Copy all that a running guest does not write: the layers below its own, and their bases."""
    for name in tree.active:
        if (await inspect_vhd(source.store, source.layer(name))).is_merged:
            raise Refused("A merge of its disks was interrupted: let it finish, then move them.")
    for disk, moved in zip(old.disks, new.disks, strict=True):
        if tree.has_layers(disk.path):
            copy = VhdPath(moved.volume, moved.path)
            await _copy_base(source, VhdPath(disk.volume, disk.path), target, moved)
            # Reconciliation knows a VM's disks by the epochs at which it has opened them.
            opened = await target.store.open_vhd(
                copy.volume, copy.path, target.folder, epoch, False
            )
            await opened.close()
    await copy_checkpoints(tree, source, bases_of(old), target, bases_of(new), epoch, is_live=True)


async def _copy_base(
    source: CheckpointFiles, original: VhdPath, target: CheckpointFiles, moved: VmDisk
) -> None:
    """Copy a frozen base. If `moved` has no parents, the copy takes in the data of the old ones."""
    copy = VhdPath(moved.volume, moved.path)
    parent = (await inspect_vhd(source.store, original)).parent
    if parent is None or moved.kind is VhdKind.DIFFERENCING:
        await copy_file(source.store, original, target.store, copy)
        if parent is not None:
            await set_parent(target.store, copy, parent)
        return
    await target.store.make_vhd(copy.volume, copy.path, moved.size_bytes, moved.kind)
    async with (
        await open_chain(source.store, original, writable=False) as old,
        await open_chain(target.store, copy) as new,
    ):
        await copy_disk(old, new)
        # Otherwise the mirror would copy the whole disk once more, into the guest's layer.
        await new.layers[0].take_identity(old.layers[0])
