"""A disk as its owner at one epoch uses it."""

from agent.storage.block_device import BlockDevice
from agent.storage.csv.io.blocks import Buffers
from agent.storage.csv.owner import OwnerPhase, VolumeOwner
from agent.storage.errors import PathLost


class OwnedDevice:
    """A `BlockDevice` that starts no write once the ownership has ended.

    A node that gives up its key gets another. The rest of a transaction must not wait for that
    one, because the volume has a new owner by then.
    """

    def __init__(self, device: BlockDevice, owner: VolumeOwner) -> None:
        self.block_bytes = device.block_bytes
        self.blocks = device.blocks
        self._device = device
        self._owner = owner

    @property
    def offloads_zeroing(self) -> bool:
        return self._device.offloads_zeroing

    @property
    def discard_blocks_max(self) -> int:
        return self._device.discard_blocks_max

    async def read_into(self, lba: int, target: memoryview) -> None:
        await self._device.read_into(lba, target)

    async def write(self, lba: int, buffers: Buffers, fua: bool = False) -> None:
        self._check_owned()
        await self._device.write(lba, buffers, fua)

    async def write_zeros(self, lba: int, blocks: int) -> None:
        self._check_owned()
        await self._device.write_zeros(lba, blocks)

    async def discard(self, lba: int, blocks: int) -> None:
        self._check_owned()
        await self._device.discard(lba, blocks)

    async def flush(self) -> None:
        await self._device.flush()

    def _check_owned(self) -> None:
        if self._owner.phase is OwnerPhase.OVER:
            raise PathLost(f"this node no longer owns the disk at epoch {self._owner.epoch}")
