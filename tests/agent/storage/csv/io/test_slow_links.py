"""Volumes over links with a rate: the bytes sent, the guests' waits and the timeouts."""

import pytest

from agent.storage.errors import NoSpace, PathLost
from agent.storage.io.concurrency import complete_all
from agent.storage.io.progress import stall_timeout
from agent.storage.vdisk.io.mirror import STALL_MESSAGE, MirroredDisk
from agent.storage.vhd.io.files import read_bytes
from protocol.disks import VolumeMode
from protocol.vm_files import VhdPath
from tests.agent.storage.shaped_san import (
    MBIT,
    MIB,
    in_virtual_time,
    longest_wait_s,
    now,
    shaped_cluster,
    timed,
)
from tests.agent.storage.volume_cluster import VM, VOLUME
from tests.support.virtual_time import advance

SMALL = memoryview(b"s" * 4096)
CHUNK = memoryview(bytes(range(251)) * 17000)[: 4 * MIB]


async def new_disk(node, name, size_bytes=16 * MIB):
    await node.volumes.make_vhd(VOLUME, f"/{name}.vhd", size_bytes)
    disk = await node.volumes.open_vhd(VOLUME, f"/{name}.vhd", VM, 1)
    await disk.write(0, [SMALL])
    return disk


async def fill(disk, piece=CHUNK):
    for at in range(0, disk.size_bytes, len(piece)):
        await disk.write(at, [piece])


async def verify(disk):
    for at in range(0, disk.size_bytes, len(CHUNK)):
        assert await read_bytes(disk, at, len(CHUNK)) == CHUNK.tobytes()


@pytest.mark.parametrize("mode", [VolumeMode.DIRECT, VolumeMode.REDIRECTED])
@in_virtual_time
async def test_new_data_crosses_the_link_once(tmp_path, mode):
    async with shaped_cluster(tmp_path) as cluster:
        cluster.mode = mode
        cluster.place()
        disk = await new_disk(cluster.nodes["b"], "new")
        before = sum(node.lun.bytes["out"] for node in cluster.nodes.values())

        await fill(disk, CHUNK[: 16 << 10])

        sent = sum(node.lun.bytes["out"] for node in cluster.nodes.values()) - before
        assert 0 < sent - disk.size_bytes < 64 << 10  # a few commits, not one for each MiB


@pytest.mark.parametrize(("mbit", "round_trip_s"), [(10, 0.04), (30, 0.001), (100, 0.01)])
@in_virtual_time
async def test_bulk_transfers_fill_the_link_and_let_a_guest_pass(tmp_path, mbit, round_trip_s):
    async with shaped_cluster(tmp_path, mbit * MBIT, round_trip_s) as cluster:
        guest = await new_disk(cluster.nodes["a"], "guest")
        large = await new_disk(cluster.nodes["a"], "large")
        for transfer in (fill, verify):
            began_at = now()
            waited_s = await longest_wait_s(lambda: guest.write(0, [SMALL]), transfer(large))

            assert waited_s < 0.07 + 3 * round_trip_s
            assert now() - began_at < 1.2 * large.size_bytes / (mbit * MBIT)


@in_virtual_time
async def test_window_follows_a_link_that_changes(tmp_path):
    async with shaped_cluster(tmp_path, 1000 * MBIT, 0.001) as cluster:
        a = cluster.nodes["a"]
        guest = await new_disk(a, "guest")
        large = await new_disk(a, "large")
        await fill(large)

        a.lun.round_trip_s = 0.2
        assert await timed(fill(large)) < 30 * 0.2  # the smallest window would take 512

        a.lun.round_trip_s = 0.001
        a.lun.rate = 10 * MBIT
        await advance(1)
        assert await longest_wait_s(lambda: guest.write(0, [SMALL]), fill(large)) < 0.15


@in_virtual_time
async def test_metadata_waits_for_one_mib_of_zeros_without_write_same(tmp_path):
    async with shaped_cluster(tmp_path, 10 * MBIT, 0.001) as cluster:
        b = cluster.nodes["b"]
        cluster.nodes["a"].lun.offloads_zeroing = False
        large = await new_disk(b, "large")

        waited_s = await longest_wait_s(lambda: b.volumes.entries(VOLUME, "/"), fill(large))

        assert waited_s < 2.1 * MIB / (10 * MBIT)  # the commit in flight, and the request's own
        await verify(large)


@in_virtual_time
async def test_merge_holds_up_no_write_to_another_chunk(tmp_path):
    async with shaped_cluster(tmp_path, 10 * MBIT, 0.001) as cluster:
        disk = await new_disk(cluster.nodes["b"], "base")
        top = VhdPath(VOLUME, "/top.avhd")
        await disk.add_layer(top)
        await disk.write(0, [SMALL])
        await disk.write(8 * MIB, [CHUNK])

        assert await longest_wait_s(lambda: disk.write(0, [SMALL]), disk.merge_layer(top)) < 0.5
        assert await read_bytes(disk, 8 * MIB, len(CHUNK)) == CHUNK.tobytes()


@in_virtual_time
async def test_mirror_reports_a_destination_that_stands_still_but_not_a_slow_one(tmp_path):
    async with shaped_cluster(tmp_path, 1 * MBIT, 0.04) as cluster:
        b = cluster.nodes["b"]
        disk = MirroredDisk(await new_disk(cluster.nodes["a"], "old", len(CHUNK)))
        destination = await new_disk(b, "new", len(CHUNK))
        await fill(disk)
        errors = []
        disk.mirror(destination, errors.append)

        await disk.copy(lambda _: None)
        await verify(destination)
        assert errors == []

        b.lun.round_trip_s = 6
        await disk.write(0, [SMALL])
        assert errors == [STALL_MESSAGE]


@in_virtual_time
async def test_stall_timeout_counts_only_the_time_without_an_answer(tmp_path):
    async with shaped_cluster(tmp_path, round_trip_s=2) as cluster:
        store = cluster.nodes["b"].volumes
        async with stall_timeout(5):
            assert await timed(store.write_text(VOLUME, "/text", "slow")) > 15

        cluster.owner = None
        cluster.place()
        began_at = now()
        with pytest.raises(TimeoutError):
            async with stall_timeout(5):
                await store.read_text(VOLUME, "/text")
        assert now() - began_at == pytest.approx(5, abs=0.6)


@in_virtual_time
async def test_former_owner_starts_no_write_although_its_node_has_a_key(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        a = cluster.nodes["a"]
        device = a.disks.owner_driver(cluster.disk).service.mount.device
        await cluster.move(cluster.nodes["b"])

        assert a.lun.is_usable
        with pytest.raises(PathLost):
            await device.write(0, [SMALL])
        with pytest.raises(PathLost):
            await device.write_zeros(0, 8)
        with pytest.raises(PathLost):
            await device.discard(0, 8)


@in_virtual_time
async def test_write_in_doubt_is_not_hidden_by_an_earlier_error():
    async def fail(error, after_s):
        await advance(after_s)
        raise error

    with pytest.raises(PathLost):
        await complete_all([fail(NoSpace("full"), 1), fail(PathLost("cut"), 2)])
