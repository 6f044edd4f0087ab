"""The copy of a storage move over links with a rate, on a virtual clock."""

import asyncio
import random

import pytest

from agent.storage.csv.io.bulk import CopyQueue
from agent.storage.vdisk.io.mirror import MirroredDisk
from agent.storage.vhd.io.files import read_bytes
from protocol.names import VhdKind
from tests.agent.storage.shaped_san import (
    MBIT,
    MIB,
    in_virtual_time,
    longest_wait_s,
    shaped_cluster,
    timed,
)
from tests.agent.storage.volume_cluster import VM, VOLUME
from tests.support.virtual_time import advance

SMALL = memoryview(b"s" * 4096)
DATA = memoryview(bytes(range(251)) * 110_000)


async def new_disk(node, name, size_bytes, kind=VhdKind.FIXED):
    await node.volumes.make_vhd(VOLUME, f"/{name}.vhd", size_bytes, kind)
    return await node.volumes.open_vhd(VOLUME, f"/{name}.vhd", VM, 1)


async def mirrored_disk(node, content, kind=VhdKind.FIXED, name="disk", destination_node=None):
    source = await new_disk(node, f"{name}-old", len(content), kind)
    await source.write(0, [memoryview(content)])
    destination = await new_disk(destination_node or node, f"{name}-new", len(content), kind)
    disk = MirroredDisk(source)
    disk.mirror(destination, pytest.fail)
    return disk, destination


async def guest_request(node):
    disk = await new_disk(node, "guest", MIB)
    await disk.write(0, [SMALL])
    return lambda: disk.write(0, [SMALL])


async def limit_link(node, mbit, round_trip_s=0.001):
    node.lun.rate = mbit * MBIT
    node.lun.round_trip_s = round_trip_s
    await advance(1)


def copy(disk, queue=None):
    return disk.copy(lambda _: None, queue)


@pytest.mark.parametrize("kind", [VhdKind.FIXED, VhdKind.DYNAMIC])
@pytest.mark.parametrize("size_bytes", [12 * MIB, 24 * MIB])
@pytest.mark.parametrize("mbit", [20, 200])
@in_virtual_time
async def test_full_disk_takes_the_time_of_its_data_on_the_link(tmp_path, mbit, size_bytes, kind):
    async with shaped_cluster(tmp_path) as cluster:
        node = cluster.nodes["a"]
        disk, destination = await mirrored_disk(node, DATA[:size_bytes], kind)
        await limit_link(node, mbit)

        took_s = await timed(disk.copy(lambda _: None))

        assert took_s == pytest.approx(size_bytes / (mbit * MBIT), rel=0.15)
        assert await read_bytes(destination, 0, size_bytes) == DATA[:size_bytes].tobytes()


@pytest.mark.parametrize("destination_node", ["a", "b"])
@in_virtual_time
async def test_guest_passes_the_copy_on_the_path_to_the_destination(tmp_path, destination_node):
    async with shaped_cluster(tmp_path) as cluster:
        slow = cluster.nodes[destination_node]
        disk, _ = await mirrored_disk(cluster.nodes["a"], DATA[: 8 * MIB], destination_node=slow)
        request = await guest_request(slow)
        await limit_link(slow, 30)

        assert await longest_wait_s(request, copy(disk)) < 0.08


@in_virtual_time
async def test_copies_that_share_a_queue_delay_a_guest_no_more_than_one(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        node = cluster.nodes["a"]
        disks = [await mirrored_disk(node, DATA[: 4 * MIB], name=name) for name in "abcdef"]
        request = await guest_request(node)
        await limit_link(node, 30)
        queue = CopyQueue()

        async def copy_all():
            await asyncio.gather(*(copy(disk, queue) for disk, _ in disks))

        assert await longest_wait_s(request, copy_all()) < 0.08


@in_virtual_time
async def test_destination_is_not_allocated_beyond_the_source(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        node = cluster.nodes["a"]
        source = await new_disk(node, "old", 24 * MIB)
        await source.write(0, [DATA[: 17 * MIB]])
        destination = await new_disk(node, "new", 24 * MIB)
        disk = MirroredDisk(source)
        disk.mirror(destination, pytest.fail)

        await copy(disk)

        assert await destination.allocated() == await source.allocated()


@in_virtual_time
async def test_disk_of_zeros_stays_unallocated(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        disk, destination = await mirrored_disk(cluster.nodes["a"], bytes(8 * MIB), VhdKind.DYNAMIC)

        await copy(disk)

        assert await destination.allocated() == []


@in_virtual_time
async def test_no_block_is_allocated_after_the_copy_has_returned(tmp_path):
    """A migration's target may open the file then, and would not see the block."""
    async with shaped_cluster(tmp_path) as cluster:
        content = SMALL.tobytes().ljust(16 * MIB, b"\0")
        slow = cluster.nodes["b"]
        disk, destination = await mirrored_disk(
            cluster.nodes["a"], content, VhdKind.DYNAMIC, destination_node=slow
        )
        await limit_link(slow, 1000, round_trip_s=0.1)

        await copy(disk)
        allocated = await destination.allocated()
        await advance(10)

        assert await destination.allocated() == allocated


@in_virtual_time
async def test_writes_of_a_guest_during_the_copy_reach_the_destination(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        node = cluster.nodes["a"]
        expected = bytearray(DATA[: 8 * MIB])
        disk, destination = await mirrored_disk(node, bytes(expected), VhdKind.DYNAMIC)
        await limit_link(node, 50)
        lots = random.Random(1)

        async def write_until(copying):
            while not copying.done():
                offset = 512 * lots.randrange((len(expected) - len(SMALL)) // 512)
                data = lots.randbytes(len(SMALL))
                await disk.write(offset, [memoryview(data)])
                expected[offset : offset + len(data)] = data

        copying = asyncio.create_task(copy(disk))
        await asyncio.gather(copying, write_until(copying))

        assert await read_bytes(destination, 0, len(expected)) == expected
