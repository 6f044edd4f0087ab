"""What a mount reads of a volume's checkpoints, and how it writes a transaction."""

import asyncio

import pytest

from agent.storage.csv.io.blocks import capacity_blocks, write_transaction
from agent.storage.csv.io.mount import Mount
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent
from agent.storage.csvfs.layout import HEAD_BLOCKS
from agent.storage.csvfs.mkfs import format_volume
from agent.storage.csvfs.transaction import Transaction, Write, Zero
from protocol.disks import RegistrationKey
from protocol.names import Epoch
from tests.agent.storage.memory_san import MemoryDisk, MemoryLun

NAMES = [f"/{'long name ' * 10}{number}" for number in range(100)]


async def mounted(lun):
    return await Mount.open(lun, Epoch(1), lambda _reason: None)


@pytest.mark.parametrize("length", [None, 0, 2**32 - 1])
async def test_checkpoint_of_several_blocks_is_read_whole_unless_its_length_is_damaged(length):
    lun = MemoryLun("a", MemoryDisk())
    lun.use(RegistrationKey(b"lifeAAA\1"))
    lun.admit(9)
    head = bytes(HEAD_BLOCKS * BLOCK_BYTES)
    await write_transaction(lun, format_volume(head, capacity_blocks(lun), bytes(16), "V", 1))
    mount, _ = await mounted(lun)
    await mount.change(lambda filesystem: [filesystem.make_folder(name) for name in NAMES])
    checkpoint = mount.filesystem.committer.checkpoint()
    assert len(checkpoint.content) > 2 * BLOCK_BYTES
    await write_transaction(lun, Transaction(((checkpoint,),)))
    if length is not None:
        start = checkpoint.block * BLOCK_BYTES
        lun.there.content[start + 4 : start + 8] = length.to_bytes(4, "big")

    mount, repairs = await mounted(lun)

    assert all(map(mount.filesystem.exists, NAMES))
    assert len(repairs) == (0 if length is None else 1)


class CachingDisk:
    """Records which blocks were durable when each write began."""

    block_bytes = BLOCK_BYTES

    def __init__(self):
        self.cached = set()
        self.durable = set()
        self.durable_before = {}

    async def write(self, lba, buffers, fua=False):
        self.durable_before[lba] = set(self.durable)
        await asyncio.sleep(0)
        (self.durable if fua else self.cached).add(lba)

    async def write_zeros(self, lba, blocks):
        await self.write(lba, ())

    async def flush(self):
        self.durable |= self.cached


async def test_each_stage_is_durable_before_the_next_begins():
    disk = CachingDisk()
    block = bytes(BLOCK_BYTES)
    stages = ((Zero(Extent(1, 1)),), (Write(2, block), Write(3, block)), (Write(4, block),))

    await write_transaction(disk, Transaction(stages))

    assert disk.durable_before == {1: set(), 2: {1}, 3: {1}, 4: {1, 2, 3}}
    assert disk.durable == {1, 2, 3, 4}
