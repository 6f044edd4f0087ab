"""Examines the files of a merge before the deletion that needs it is committed."""

from collections.abc import Sequence
from dataclasses import dataclass

from agent.storage.errors import Damaged, NoSuchFile
from agent.storage.vhd.blocks import split_range
from agent.storage.vhd.io.chain import Chain
from agent.storage.vhd.io.layer import DATA_ALIGNMENT, Layer, VhdInfo, open_layer
from agent.storage.vhd.io.operations import check_vhd
from agent.storage.vhd.locators import same_file
from agent.vm.checkpoints.io.files import CheckpointFiles
from protocol.checkpoints.files import memory_folder
from protocol.checkpoints.tree import Tree
from protocol.names import VmSpec, VolumeName
from protocol.naming import file_key
from protocol.vm_files import MEMORY_FILE, VhdPath


@dataclass(slots=True)
class _Content:
    """What a file will hold at one step of the cleanup."""

    info: VhdInfo
    ranges: list[range]
    file_bytes: int

    def take_in(self, child: "_Content") -> int:
        """Add the child's data, and return the bytes by which the file grows."""
        if child.info.is_merged or not self.info.block_bytes:
            return 0
        before = self._count_blocks()
        self.ranges += child.ranges
        growth = (self._count_blocks() - before) * (self.info.block_bytes + DATA_ALIGNMENT)
        self.file_bytes += growth
        return growth

    def _count_blocks(self) -> int:
        size = self.info.block_bytes
        return len({part.start // size for span in self.ranges for part in split_range(span, size)})


class MergeCheck:
    """Goes through a tree's cleanup without writing. `chains` are the open disks of a guest."""

    def __init__(self, files: CheckpointFiles, spec: VmSpec, chains: Sequence[Chain]) -> None:
        self._files = files
        self._bases = {file_key(disk.path): VhdPath(disk.volume, disk.path) for disk in spec.disks}
        self._open_layers = [layer for chain in chains for layer in chain.layers]
        self._contents: dict[VhdPath, _Content] = {}

    async def needed_bytes(self, tree: Tree) -> dict[VolumeName, int]:
        """Return the free space that the cleanup needs on each volume, beyond what it frees.

        Raises `NoSuchFile`, `Damaged` or `BadParent` if a file to merge is unusable.
        """
        files = self._files
        used, peaks = {files.volume: 0}, dict[VolumeName, int]()
        for id in tree.discarded:
            memory = VhdPath(files.volume, f"{memory_folder(files.folder, id)}/{MEMORY_FILE}")
            used[files.volume] -= await self._freed_bytes(memory)
        while (step := tree.next_cleanup()) is not None:
            child, parent = files.layer(step.layer.name), self._bases.get(file_key(step.layer.disk))
            if step.layer.parent:
                parent = files.layer(step.layer.parent)
            if not step.merges:
                used[files.volume] -= await self._freed_bytes(child)
            elif parent is not None:
                volume = parent.volume
                used[volume] = used.get(volume, 0) + await self._growth_bytes(child, parent)
                peaks[volume] = max(peaks.get(volume, 0), used[volume])
            tree = tree.after(step)
        return {volume: peak for volume, peak in peaks.items() if peak}

    async def _growth_bytes(self, child: VhdPath, parent: VhdPath) -> int:
        if self._open_layer(child) is None:
            await check_vhd(self._files.store, child)
        return (await self._content(parent)).take_in(await self._content(child))

    async def _freed_bytes(self, where: VhdPath) -> int:
        try:
            return (await self._content(where)).file_bytes
        except (NoSuchFile, Damaged):  # no obstacle to its removal
            return 0

    def _open_layer(self, where: VhdPath) -> Layer | None:
        return next((layer for layer in self._open_layers if same_file(layer.where, where)), None)

    async def _content(self, where: VhdPath) -> _Content:
        """A file that the guest has open may be growing, so it is read through that handle."""
        if where not in self._contents:
            shared = self._open_layer(where)
            layer = shared or await open_layer(self._files.store, where)
            try:
                ranges = await layer.allocated() if layer.info.block_bytes else []
                self._contents[where] = _Content(layer.info, ranges, layer.info.file_bytes)
            finally:
                if shared is None:
                    await layer.file.close()
        return self._contents[where]
