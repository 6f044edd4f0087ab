"""Reads and writes the checkpoints in one VM's folder."""

import contextlib
import json
from collections.abc import Iterable
from dataclasses import dataclass

from agent.storage.errors import BadParent, Damaged, NoSuchFile
from agent.storage.vdisk.io.interface import VhdFolder
from agent.storage.vhd.io.files import Progress
from agent.storage.vhd.io.operations import copy_disk
from agent.vm.saved_state import parse_metadata
from protocol.checkpoints.files import (
    DamagedTree,
    format_tree,
    layer_path,
    memory_folder,
    parse_tree,
    rescue_remedy,
    tree_path,
)
from protocol.checkpoints.tree import NO_TREE, Tree
from protocol.errors import Refused
from protocol.names import Epoch, VmDisk, VmName, VmSpec, VolumeName
from protocol.vm_files import MEMORY_FILE, METADATA_FILE, VhdPath

DAMAGE = (NoSuchFile, Damaged, BadParent, DamagedTree)
"""The errors that say that a file is lost or unusable, not that it cannot be read now."""


def with_remedy(damage: Exception) -> str:
    return f"{str(damage).rstrip('.')}. {rescue_remedy()}"


@dataclass(frozen=True, slots=True)
class CheckpointFiles:
    """The folder `folder` on `volume`. All methods may raise ClusterError or OSError."""

    store: VhdFolder
    volume: VolumeName
    folder: VmName

    async def read_tree(self) -> Tree:
        """Return the tree, which is empty if the VM never had a checkpoint."""
        path = tree_path(self.folder)
        try:
            text = await self.store.read_text(self.volume, path)
        except UnicodeDecodeError:
            raise DamagedTree(f"{self.volume}{path} is damaged: it is not text.") from None
        return NO_TREE if text is None else parse_tree(text, f"{self.volume}{path}")

    async def write_tree(self, tree: Tree) -> None:
        """Replace the tree atomically. This commits a change."""
        await self.store.write_text(self.volume, tree_path(self.folder), format_tree(tree))

    def layer(self, name: str) -> VhdPath:
        return VhdPath(self.volume, layer_path(self.folder, name))

    def top(self, tree: Tree, disk: VmDisk, among: tuple[str, ...]) -> VhdPath:
        """Return the file through which a checkpoint, or the guest, sees the disk."""
        name = tree.layer_of(disk.path, among)
        return self.layer(name) if name else VhdPath(disk.volume, disk.path)

    def chain(self, tree: Tree, disk: VmDisk) -> list[VhdPath]:
        """Return the file that the guest writes, and those that are expected below it."""
        bases = [VhdPath(base.volume, base.path) for base in disk.chain]
        return [*map(self.layer, tree.chain(disk.path)), *bases]

    async def chains(self, spec: VmSpec) -> list[list[VhdPath]]:
        """Return the `chain` of each disk, whatever the database says of its checkpoints."""
        try:
            tree = await self.read_tree() if spec.home and spec.disks else NO_TREE
        except DamagedTree as error:
            raise Refused(with_remedy(error)) from error
        if spec.has_layers and spec.disks and not tree.revision:
            raise self.missing_tree()
        if tree.is_applying and spec.saved is not None and spec.saved.epoch < tree.applied_epoch:
            raise Refused(
                f"The saved state of {self.folder} is from before a checkpoint was applied: "
                "discard it, or apply the checkpoint again."
            )
        return [self.chain(tree, disk) for disk in spec.disks]

    def missing_tree(self) -> Refused:
        return Refused(
            f"{self.volume}{tree_path(self.folder)} is missing, so the newest data of the VM's "
            f"disks cannot be found. {rescue_remedy()}"
        )

    async def memory_epoch(self, folder: str) -> Epoch | None:
        """Return the epoch of a state folder, or None if it is missing, incomplete or damaged."""
        text = await self.store.read_text(self.volume, f"{folder}/{METADATA_FILE}")
        try:
            metadata = parse_metadata(text, self.folder)
        except Refused:
            return None
        epoch = metadata.get("epoch") if isinstance(metadata, dict) else None
        return Epoch(epoch) if isinstance(epoch, int) else None

    async def set_memory_epoch(self, folder: str, epoch: Epoch) -> None:
        path = f"{folder}/{METADATA_FILE}"
        metadata = parse_metadata(await self.store.read_text(self.volume, path), self.folder)
        text = json.dumps(metadata | {"epoch": epoch}, indent=1)
        await self.store.write_text(self.volume, path, text)

    async def move_memory(self, source: str, to: str) -> None:
        """Replace the state folder `to`. This takes no space, and can be repeated after a kill."""
        store, volume = self.store, self.volume
        if await store.exists(volume, f"{source}/{MEMORY_FILE}"):
            await store.remove_state(volume, to)
            await store.rename(volume, f"{source}/{MEMORY_FILE}", f"{to}/{MEMORY_FILE}")
        await store.rename(volume, f"{source}/{METADATA_FILE}", f"{to}/{METADATA_FILE}")

    async def remove_memory(self, checkpoints: Iterable[int]) -> None:
        for id in checkpoints:
            await self.store.remove_state(self.volume, memory_folder(self.folder, id))

    async def copy_memory(
        self,
        source: str,
        target: "CheckpointFiles",
        to: str,
        epoch: Epoch,
        on_progress: Progress | None = None,
    ) -> None:
        """Replace the state folder `to` by a copy."""
        text = await self.store.read_text(self.volume, f"{source}/{METADATA_FILE}")
        metadata = parse_metadata(text, self.folder)
        if text is None or not isinstance(metadata, dict):
            raise Refused(f"{self.volume}{source}/{METADATA_FILE} is damaged.")
        await target.store.remove_state(target.volume, to)
        old, new = f"{source}/{MEMORY_FILE}", f"{to}/{MEMORY_FILE}"
        async with contextlib.AsyncExitStack() as stack:
            memory = await self.store.open_vhd(self.volume, old, self.folder, epoch, False)
            stack.push_async_callback(memory.close)
            await target.store.make_vhd(target.volume, new, memory.size_bytes)
            copy = await target.store.open_vhd(target.volume, new, target.folder, epoch)
            stack.push_async_callback(copy.close)
            await copy_disk(memory, copy, on_progress)
        await target.store.write_text(target.volume, f"{to}/{METADATA_FILE}", text)
