"""Opening and creating virtual disks, for any store of raw files."""

from collections.abc import Collection

from agent.storage.errors import BadParent, BadRange
from agent.storage.vhd.header import BLOCK_BYTES
from agent.storage.vhd.io.chain import Chain, check_depth, open_chain
from agent.storage.vhd.io.creation import create_layer
from agent.storage.vhd.io.files import FileStore
from agent.storage.vhd.io.parents import OpenParents
from protocol.names import Epoch, NodeName, VhdKind, VmName, VolumeName
from protocol.vm_files import VhdPath


class VhdStore(FileStore):
    """The base class of the stores. A subclass implements the methods of `FileStore`."""

    def is_served(self, volume: VolumeName) -> bool:
        return True

    def check_parent(self, parent: VhdPath) -> None:
        """Accept every path. A store with links or other ways out overrides this."""

    async def record_child(self, parent: VhdPath, child: VhdPath) -> None:
        """Record nothing, as suits an export. The store of the lab's disks overrides this."""

    async def forget_child(self, parent: VhdPath, child: VhdPath) -> None:
        """See `record_child`."""

    async def check_no_children(
        self,
        parent: VhdPath,
        other_than: VhdPath | None = None,
        nodes_without_children: Collection[NodeName] = (),
    ) -> None:
        """See `record_child`."""

    async def open_vhd(
        self,
        volume: VolumeName,
        path: str,
        vm: VmName,
        epoch: Epoch,
        writable: bool = True,
        *,
        keeps_content: bool = False,
        parents: OpenParents | None = None,
    ) -> Chain:
        """Open a disk of any kind. See `open_chain`."""
        where = VhdPath(volume, path)
        return await open_chain(
            self, where, vm, epoch, writable, keeps_content=keeps_content, parents=parents
        )

    async def make_vhd(
        self,
        volume: VolumeName,
        path: str,
        size_bytes: int,
        kind: VhdKind = VhdKind.FIXED,
        parent: VhdPath | None = None,
        block_bytes: int = BLOCK_BYTES,
    ) -> None:
        """Create an empty disk and any missing folders, or keep such a disk that exists.

        A differencing disk has its parent's size, for which `size_bytes` may be 0.
        """
        where = VhdPath(volume, path)
        if (parent is None) == (kind is VhdKind.DIFFERENCING):
            raise BadParent(f"{where}: a differencing disk needs a parent, and no other has one.")
        if parent is None:
            return await create_layer(self, where, kind, size_bytes, None, block_bytes)
        async with await open_chain(self, parent, writable=False) as below:
            check_depth(where, len(below.layers) + 1)
            if size_bytes not in (0, below.size_bytes):
                raise BadRange(
                    f"{where} cannot have {size_bytes} bytes: its parent {parent} has "
                    f"{below.size_bytes}."
                )
            await create_layer(self, where, kind, below.size_bytes, below.layers[0], block_bytes)
