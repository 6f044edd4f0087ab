"""The owner discards freed blocks, and never those that a file has or can get back."""

import asyncio

import pytest

from agent.storage.csv.io.blocks import capacity_blocks, write_transaction
from agent.storage.csv.io.mount import Mount
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.layout import HEAD_BLOCKS
from agent.storage.csvfs.mkfs import format_volume
from agent.storage.errors import MediumError, PathLost
from protocol.disks import RegistrationKey
from protocol.names import Epoch
from tests import mutants
from tests.agent.storage.memory_san import MemoryDisk, MemoryLun
from tests.agent.storage.shaped_san import MIB, in_virtual_time
from tests.support.virtual_time import advance

LONG_S = 60


class SlowLun(MemoryLun):
    """Writes overtake its discards, which cover at most 1 MiB each."""

    def __init__(self):
        super().__init__("a", MemoryDisk())
        self.discard_blocks_max = MIB // self.block_bytes
        self.discard_s = 1
        self.read_s = 0
        self.discard_error = None
        self.discards_started = 0
        self.discards_done = 0

    async def discard(self, lba, blocks):
        self.discards_started += 1
        await advance(self.discard_s)
        if self.discard_error:
            raise self.discard_error
        await super().discard(lba, blocks)
        self.discards_done += 1

    async def read_into(self, lba, target):
        await advance(self.read_s)
        await super().read_into(lba, target)


async def write_file(mount, path, content):
    await mount.change(lambda fs: fs.create(path, 8 * MIB))
    opened = await mount.change(lambda fs: fs.open(path, "a-1", writable=True))
    await mount.convert(opened.grant, 0, len(content))
    await mount.write(opened.grant, 0, [content], durable=True)
    await mount.change(lambda fs: fs.close(opened.grant))


async def with_old_file(on_fault=pytest.fail):
    """Return a LUN and its mount, with the file /old, of which 6 MiB are written."""
    lun = SlowLun()
    lun.use(RegistrationKey(b"lifeAAA\1"))
    lun.admit(9)
    head = bytes(HEAD_BLOCKS * BLOCK_BYTES)
    await write_transaction(lun, format_volume(head, capacity_blocks(lun), bytes(16), "V", 1))
    mount, _ = await Mount.open(lun, Epoch(1), on_fault)
    await write_file(mount, "/old", b"o" * 6 * MIB)
    return lun, mount


async def delete_old(mount):
    await mount.change(lambda fs: fs.delete("/old", allow_open=True))


@in_virtual_time
async def test_written_blocks_are_discarded_by_turns_with_commits():
    lun, mount = await with_old_file()

    await delete_old(mount)
    assert lun.discards_done == 0
    await mount.change(lambda fs: fs.make_folder("/folder"))
    assert lun.discards_done == 1
    await advance(LONG_S)
    assert lun.discards_done == 6
    assert lun.there.content.count(b"o" * 512) == 0


@in_virtual_time
async def test_file_that_reuses_the_blocks_keeps_its_data():
    _, mount = await with_old_file()
    start = mount.filesystem.extents("/old")[0].start

    await delete_old(mount)
    await write_file(mount, "/new", b"n" * 6 * MIB)
    await advance(LONG_S)

    assert mount.filesystem.extents("/new")[0].start == start
    assert (await mount.read_start("/new", 6 * MIB)).count(b"n") == 6 * MIB


def test_discard_of_reallocated_blocks_is_detected():
    with mutants.discard_reallocated_blocks(), pytest.raises(AssertionError):
        test_file_that_reuses_the_blocks_keeps_its_data()


@in_virtual_time
async def test_delete_that_is_not_durable_discards_nothing():
    lun, mount = await with_old_file(on_fault=lambda _: None)
    lun.stalled = asyncio.Event()
    deleting = asyncio.create_task(delete_old(mount))
    await advance(LONG_S)

    lun.stop_using()

    with pytest.raises(PathLost):
        await deleting
    assert lun.discards_started == 0


@in_virtual_time
async def test_open_file_is_discarded_only_after_its_close():
    lun, mount = await with_old_file()
    opened = await mount.change(lambda fs: fs.open("/old", "b-1"))

    await delete_old(mount)
    await advance(LONG_S)
    assert lun.discards_started == 0
    await mount.change(lambda fs: fs.close(opened.grant))
    await advance(LONG_S)
    assert lun.discards_done == 6


@in_virtual_time
async def test_disk_without_unmap_is_sent_none():
    lun, mount = await with_old_file()
    lun.discard_blocks_max = 0

    await delete_old(mount)
    await advance(LONG_S)

    assert lun.discards_started == 0


@in_virtual_time
async def test_refused_discard_writes_nothing_and_keeps_the_mount():
    lun, mount = await with_old_file()
    lun.discard_error = MediumError("invalid operation code")

    await delete_old(mount)
    await advance(LONG_S)

    assert not await mount.change(lambda fs: fs.exists("/old"))
    assert lun.there.content.count(b"o" * MIB) == 6


@in_virtual_time
async def test_discard_in_doubt_ends_the_mount_before_the_blocks_are_reused():
    faults = []
    lun, mount = await with_old_file(on_fault=faults.append)
    lun.discard_error = PathLost("no answer")

    await delete_old(mount)

    with pytest.raises(PathLost):
        await mount.change(lambda fs: fs.create("/new", MIB))
    assert len(faults) == 1


@pytest.mark.parametrize(("discard_s", "expected"), [(0.01, 6), (1, 1)])
@in_virtual_time
async def test_unmount_discards_for_a_moment_and_leaves_none_in_flight(discard_s, expected):
    lun, mount = await with_old_file()
    lun.discard_s = discard_s

    await delete_old(mount)
    await mount.close()

    assert lun.discards_done == expected
    await advance(LONG_S)
    assert lun.discards_started == expected


@in_virtual_time
async def test_read_without_a_grant_does_not_return_discarded_blocks():
    lun, mount = await with_old_file()
    await write_file(mount, "/new", b"n" * MIB)
    lun.read_s = LONG_S
    reading = asyncio.create_task(mount.read_start("/old", 4))
    await advance(1)

    await mount.change(lambda fs: fs.rename("/new", "/old", replace=True))

    assert await reading == b"nnnn"


@in_virtual_time
async def test_read_without_a_grant_does_not_return_truncated_blocks():
    lun, mount = await with_old_file()
    lun.read_s = LONG_S
    reading = asyncio.create_task(mount.read_start("/old", 4, offset=MIB - 2))
    await advance(1)

    await mount.change(lambda fs: fs.truncate("/old", MIB))

    assert await reading == b"oo"
