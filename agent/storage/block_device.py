"""The block device interface used by volumes and guests.

The agent implements it over iSCSI; the lab has other implementations.
"""

from collections.abc import Sequence
from typing import Protocol


class BlockDevice(Protocol):
    """One LUN. Every method may raise `DiskError`; a partial block raises `OutOfRange`."""

    @property
    def block_bytes(self) -> int:
        """The disk's logical block size, usually 512. The file system has its own block size."""

    @property
    def blocks(self) -> int: ...

    async def read_into(self, lba: int, target: memoryview) -> None:
        """Fill `target` with the data starting at `lba`."""

    async def write(
        self, lba: int, buffers: Sequence[bytes | memoryview], fua: bool = False
    ) -> None:
        """Write `buffers` consecutively. With `fua` they are on stable storage on return."""

    @property
    def offloads_zeroing(self) -> bool:
        """Whether `write_zeros` is believed to send no data."""

    async def write_zeros(self, lba: int, blocks: int) -> None:
        """Zero the blocks. They are on stable storage after the next `flush`."""

    @property
    def discard_blocks_max(self) -> int:
        """The most blocks that one `discard` takes, or 0 if the disk cannot discard."""

    async def discard(self, lba: int, blocks: int) -> None:
        """Deallocate the blocks, whose content is then undefined. It is fenced like a write."""

    async def flush(self) -> None:
        """Wait until all earlier writes are on stable storage."""
