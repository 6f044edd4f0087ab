"""Reads and writes of a volume's blocks: its metadata area, its transactions and file data."""

import contextlib
from collections.abc import Iterable, Iterator, Sequence

from agent.storage.block_device import BlockDevice
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent, Run
from agent.storage.csvfs.layout import HEAD_BLOCKS, Superblock
from agent.storage.csvfs.recovery import metadata_reads
from agent.storage.csvfs.transaction import Transaction, Write, Zero
from agent.storage.errors import BadRange, MediumError, OutOfRange
from agent.storage.io.concurrency import complete_all

Buffers = Sequence[bytes | memoryview]


def capacity_blocks(device: BlockDevice) -> int:
    return device.blocks * device.block_bytes // BLOCK_BYTES


async def read_blocks(device: BlockDevice, block: int, blocks: int) -> bytes:
    """Read file system blocks, which may be larger than the disk's blocks."""
    content = bytearray(blocks * BLOCK_BYTES)
    await device.read_into(_lba(device, block * BLOCK_BYTES), memoryview(content))
    return bytes(content)


async def read_metadata(device: BlockDevice, superblock: Superblock) -> bytearray:
    """Return the metadata area. What a mount does not need, often most of it, is left as zeros."""
    area = bytearray(superblock.metadata.blocks * BLOCK_BYTES)

    async def read(extent: Extent) -> None:
        start = (extent.start - HEAD_BLOCKS) * BLOCK_BYTES
        target = memoryview(area)[start : start + extent.blocks * BLOCK_BYTES]
        await device.read_into(_lba(device, extent.start * BLOCK_BYTES), target)

    for extents in metadata_reads(superblock, area):
        await complete_all(read(extent) for extent in extents if extent.blocks)
    return area


async def write_transaction(device: BlockDevice, transaction: Transaction) -> None:
    """Write a transaction. Each stage is durable before the next begins."""
    for stage in transaction.stages:
        await complete_all(_write_part(device, part) for part in stage)
        if any(isinstance(part, Zero) for part in stage):
            await device.flush()


async def _write_part(device: BlockDevice, part: Write | Zero) -> None:
    if isinstance(part, Write):
        await device.write(_lba(device, part.block * BLOCK_BYTES), [part.content], fua=True)
    else:
        blocks = part.extent.blocks * BLOCK_BYTES // device.block_bytes
        await device.write_zeros(_lba(device, part.extent.start * BLOCK_BYTES), blocks)


async def discard_extent(device: BlockDevice, extent: Extent) -> None:
    """Discard free blocks, and ignore a refusal. After `PathLost` the command may still arrive."""
    blocks = extent.blocks * BLOCK_BYTES // device.block_bytes
    with contextlib.suppress(MediumError, OutOfRange):
        await device.discard(_lba(device, extent.start * BLOCK_BYTES), blocks)


async def read_runs(device: BlockDevice, disk_runs: Sequence[Run], target: memoryview) -> None:
    """Read the runs into `target`. Unwritten runs read as zeros, whatever is on the disk."""
    if len(disk_runs) != 1:
        pieces = _split(target, disk_runs)
        await complete_all(read_runs(device, [run], piece) for run, piece in pieces)
    elif disk_runs[0].written:
        await device.read_into(_lba(device, disk_runs[0].disk_offset), target)
    else:
        target[:] = bytes(len(target))


async def write_runs(
    device: BlockDevice, disk_runs: Sequence[Run], buffers: Buffers, durable: bool
) -> None:
    if len(disk_runs) == 1:
        await device.write(_lba(device, disk_runs[0].disk_offset), buffers, fua=durable)
        return
    # In the caller's task, which has just checked that this node may write.
    for run, piece in _split(memoryview(b"".join(buffers)), disk_runs):
        await device.write(_lba(device, run.disk_offset), [piece], fua=durable)


def _split(data: memoryview, disk_runs: Iterable[Run]) -> Iterator[tuple[Run, memoryview]]:
    at = 0
    for run in disk_runs:
        yield run, data[at : at + run.length_bytes]
        at += run.length_bytes


def _lba(device: BlockDevice, disk_offset: int) -> int:
    lba, rest = divmod(disk_offset, device.block_bytes)
    if rest:
        raise BadRange(
            f"offset {disk_offset} is not aligned to the disk's {device.block_bytes}-byte blocks"
        )
    return lba
