"""Dynamic and differencing disks on a shared volume, between nodes."""

import asyncio
import contextlib
import random

import pytest

from agent.storage.csv.io.listing import list_volume
from agent.storage.errors import FileInUse, NoSpace, StaleEpoch, VolumeFull
from agent.storage.vdisk.io.mirror import MirroredDisk
from agent.storage.vhd.io.files import read_bytes
from agent.storage.vhd.io.operations import copy_file, inspect_vhd, merge_vhd, resize_vhd
from protocol.disks import VolumeAccess
from protocol.messages import ListedVhd
from protocol.names import VhdKind
from protocol.vm_files import VhdPath
from tests.agent.storage.memory_san import DISK
from tests.agent.storage.vhd.io.disks import BLOCK, SIZE, content_of, make, make_chain, scribble
from tests.agent.storage.volume_cluster import VM, VOLUME, WAIT_TIMEOUT_S, VolumeCluster

BASE, TOP = VhdPath(VOLUME, "images/base.vhd"), VhdPath(VOLUME, "vm1/disk.vhd")
MIB = 1 << 20
DATA = memoryview(b"x" * 512)


@pytest.fixture
async def cluster(tmp_path):
    async with VolumeCluster(tmp_path) as made:
        await made.format(made.nodes["a"])
        other = made.nodes["b"]
        await other.until(lambda: other.access is VolumeAccess.DIRECT)
        yield made


@pytest.fixture(params=[VolumeAccess.DIRECT, VolumeAccess.REDIRECTED])
async def client(request, cluster):
    node = cluster.nodes["b"]
    if request.param is VolumeAccess.REDIRECTED:
        node.lun.cut()
    await node.until(lambda: node.access is request.param)
    return node


def mount_of(cluster):
    return cluster.nodes["a"].disks.owner_driver(DISK).service.mount


async def test_next_epoch_sees_unflushed_blocks_and_old_one_cannot_allocate(cluster, client):
    await make(client.volumes, BASE)
    await make(client.volumes, TOP, parent=BASE)
    source = await client.volumes.open_vhd(VOLUME, TOP.path, VM, 1)
    await source.write(512, [DATA])

    async with await cluster.nodes["a"].volumes.open_vhd(VOLUME, TOP.path, VM, 2) as target:
        before = await inspect_vhd(client.volumes, TOP)
        with pytest.raises(StaleEpoch):
            await source.write(BLOCK, [DATA])
        assert await inspect_vhd(client.volumes, TOP) == before
        assert await read_bytes(target, 0, SIZE) == (bytes(512) + DATA).ljust(SIZE, b"\0")
    await source.close()


async def test_reopening_on_the_same_node_waits_for_a_write_and_stops_the_old_handle(cluster):
    node = cluster.nodes["b"]
    await make(node.volumes, BASE)
    await make(node.volumes, TOP, parent=BASE)
    async with await node.volumes.open_vhd(VOLUME, TOP.path, VM, 1) as old:
        await old.write(0, [DATA])
        node.lun.stalled = asyncio.Event()
        writing = asyncio.create_task(old.write(512, [DATA]))
        opening = asyncio.create_task(node.volumes.open_vhd(VOLUME, TOP.path, VM, 2))
        assert not (await asyncio.wait([opening], timeout=0.1))[0]
        node.lun.stalled.set()

        async with await opening as new:
            with pytest.raises(StaleEpoch):
                await writing
            await new.write(1024, [DATA])
    assert (await content_of(node.volumes, TOP))[:1536] == bytes(DATA) + bytes(512) + DATA


async def test_vms_on_two_nodes_share_a_parent_that_cannot_be_removed(cluster):
    a, b, other = cluster.nodes["a"].volumes, cluster.nodes["b"].volumes, VhdPath(VOLUME, "2.vhd")
    expected = await make_chain(a, random.Random(1), [BASE])
    await make(a, TOP, parent=BASE)
    await make(b, other, parent=BASE)
    async with (
        await a.open_vhd(VOLUME, TOP.path, VM, 1) as first,
        await b.open_vhd(VOLUME, other.path, "vm2", 1) as second,
    ):
        await first.write(0, [DATA])
        assert await read_bytes(second, 0, SIZE) == expected
        with pytest.raises(FileInUse):
            await a.remove_file(VOLUME, BASE.path)


@pytest.mark.parametrize("kind", [VhdKind.FIXED, VhdKind.DYNAMIC])
async def test_merge_and_resize_work_across_a_change_of_owner(cluster, kind):
    volumes, dice = cluster.nodes["b"].volumes, random.Random(1)
    expected = await make_chain(volumes, dice, [BASE, TOP], kind)
    await asyncio.gather(merge_vhd(volumes, TOP), cluster.move(cluster.nodes["b"]))
    await resize_vhd(volumes, BASE, 3 * MIB)
    expected = expected.ljust(3 * MIB, b"\0")
    await scribble(volumes, BASE, dice, expected)

    assert await content_of(cluster.nodes["a"].volumes, BASE) == expected


async def test_write_to_a_full_volume_succeeds_once_a_file_is_removed(cluster, client):
    volumes = client.volumes
    await volumes.make_vhd(VOLUME, TOP.path, 127 << 30, VhdKind.DYNAMIC)
    await volumes.create_file(VOLUME, "/filler", mount_of(cluster).filesystem.free_bytes - MIB)
    async with await volumes.open_vhd(VOLUME, TOP.path, VM, 1) as disk:
        with pytest.raises(VolumeFull):
            await disk.write(100 << 30, [DATA])
        await volumes.remove_file(VOLUME, "/filler")
        await disk.write(100 << 30, [DATA])
        assert await read_bytes(disk, 100 << 30, 512) == DATA


@pytest.mark.parametrize("kind", [VhdKind.FIXED, VhdKind.DYNAMIC])
async def test_full_thin_lun_fails_writes_but_keeps_the_volume_mounted(cluster, client, kind):
    await client.volumes.make_vhd(VOLUME, TOP.path, 8 * MIB, kind)
    mount = mount_of(cluster)
    async with await client.volumes.open_vhd(VOLUME, TOP.path, VM, 1) as disk:
        await disk.write(0, [DATA])
        client.lun.there.is_full = True
        for _ in range(2):
            with pytest.raises(NoSpace):
                await disk.write(4 * MIB, [DATA])
        client.lun.there.is_full = False
        async with asyncio.timeout(WAIT_TIMEOUT_S):
            await client.volumes.create_file(VOLUME, "/waits-for-room", 0)
        await disk.write(4 * MIB, [DATA])

    assert mount_of(cluster) is mount
    await cluster.move(cluster.nodes["a"])
    assert await content_of(client.volumes, TOP) == bytes(DATA).ljust(4 * MIB, b"\0") * 2


async def test_owner_that_was_stopped_does_not_repeat_its_commit(cluster):
    node, mount = cluster.nodes["a"], mount_of(cluster)
    node.lun.there.is_full = True
    changing = asyncio.create_task(mount.change(lambda fs: fs.create("/late")))
    with pytest.raises(NoSpace):
        await mount.change(lambda fs: None, for_guest=True)
    await node.disks.owner_driver(DISK).stop()
    node.lun.there.is_full, writes = False, len(node.lun.there.accepted)

    with contextlib.suppress(Exception):
        await changing
    assert len(node.lun.there.accepted) == writes


@pytest.mark.parametrize("keeps_chain", [False, True])
async def test_mirror_copies_only_what_is_allocated(cluster, keeps_chain):
    volumes, size = cluster.nodes["b"].volumes, 127 << 30
    new_base, new = VhdPath(VOLUME, "new/base.vhd"), VhdPath(VOLUME, "new/disk.vhd")
    await volumes.make_vhd(VOLUME, BASE.path, size, VhdKind.DYNAMIC)
    source = await volumes.open_vhd(VOLUME, BASE.path, VM, 1)
    await source.write(size - 512, [DATA])
    await source.add_layer(TOP)
    await source.write(0, [DATA])
    if keeps_chain:
        await copy_file(volumes, BASE, volumes, new_base)
        await volumes.make_vhd(VOLUME, new.path, 0, VhdKind.DIFFERENCING, new_base)
    else:
        await volumes.make_vhd(VOLUME, new.path, size, VhdKind.DYNAMIC)
    disk, progress, errors = MirroredDisk(source), [], []
    earlier = asyncio.create_task(disk.write(1 << 30, [DATA]))
    destination = await volumes.open_vhd(VOLUME, new.path, VM, 1)

    disk.mirror(destination, errors.append)
    await disk.copy(progress.append)
    await earlier
    await disk.switch()

    assert (sum(progress), errors) == (size, [])
    assert len(await destination.layers[0].allocated()) == (2 if keeps_chain else 3)
    assert [await read_bytes(disk, at, 512) for at in (0, 1 << 30, size - 512)] == [DATA] * 3
    await disk.close()


async def test_listing_has_kind_virtual_size_file_size_and_parent(cluster):
    volumes = cluster.nodes["b"].volumes
    await make_chain(volumes, random.Random(1), [BASE, TOP])
    await volumes.make_vhd(VOLUME, "nested.vhd", MIB)
    async with await volumes.open_vhd(VOLUME, "nested.vhd", "", 0) as nested:
        file = await volumes.open_file(VOLUME, BASE.path, "", 0, False)
        await nested.write(0, [memoryview(await read_bytes(file, 0, 2048))])
        await file.close()
    base, top = [(await inspect_vhd(volumes, where)).file_bytes for where in (BASE, TOP)]

    assert (await list_volume(mount_of(cluster)))[1] == (
        ListedVhd("images/base.vhd", SIZE, (), VhdKind.DYNAMIC, base),
        ListedVhd("nested.vhd", MIB),
        ListedVhd("vm1/disk.vhd", SIZE, (), VhdKind.DIFFERENCING, top, "/images/base.vhd"),
    )


async def test_fixed_disk_that_grew_without_a_new_footer_is_listed_with_its_old_size(cluster):
    volumes = cluster.nodes["b"].volumes
    await volumes.make_vhd(VOLUME, "fixed.vhd", MIB)
    file = await volumes.open_file(VOLUME, "fixed.vhd", "", 0, True)
    await file.grow(4 * MIB + 512)
    await file.close()

    assert (await list_volume(mount_of(cluster)))[1] == (ListedVhd("fixed.vhd", MIB),)


async def test_merge_without_room_leaves_both_files_as_they_were(cluster, client):
    volumes = client.volumes
    await volumes.make_vhd(VOLUME, BASE.path, 8 * MIB, VhdKind.DYNAMIC)
    async with await volumes.open_vhd(VOLUME, BASE.path, VM, 1) as disk:
        await disk.add_layer(TOP)
        await disk.write(0, [DATA])
        await volumes.create_file(VOLUME, "/filler", mount_of(cluster).filesystem.free_bytes - MIB)
        before = [(layer.info, layer.footer) for layer in disk.layers]

        with pytest.raises(VolumeFull):
            await disk.merge_layer(TOP)

        assert [(layer.info, layer.footer) for layer in disk.layers] == before
