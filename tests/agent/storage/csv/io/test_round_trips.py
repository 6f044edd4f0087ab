"""The round trips to the SAN for which each operation waits. Requests that go together are one."""

from dataclasses import replace

import pytest

from agent.storage.csv.io.listing import list_volume
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd.io import operations, whole_files
from agent.storage.vhd.io.files import read_bytes
from agent.vm.checkpoints.io.files import CheckpointFiles
from agent.vm.io.files import VmStorage
from agent.vm.io.vm_disks import VmDisks
from protocol.checkpoints.jobs import JobKind
from protocol.names import VhdKind
from protocol.vm_files import VhdPath
from tests.agent.storage.shaped_san import MIB, in_virtual_time, shaped_cluster, timed
from tests.agent.storage.vdisk.io.volume_model import SameLoop
from tests.agent.vm.checkpoints.io.kill_matrix import SPEC, VM, VOLUME, Machine
from tests.support.virtual_time import advance

ROUND_TRIP_S = 1 / 16
DATA = memoryview(b"x" * 4096)
BASE, CHILD, OTHER, NEW = (VhdPath(VOLUME, f"/d/{name}.vhd") for name in "bcon")


async def round_trips(work):
    await advance(1)  # files are closed in the background
    return round(await timed(work) / ROUND_TRIP_S)


def ignore(done, total):
    pass


OPERATIONS = {
    "list a folder": (0, lambda store: store.entries(VOLUME, "/d")),
    "create a file": (1, lambda store: store.create_file(VOLUME, "/d/file", MIB)),
    "rename a file": (1, lambda store: store.rename(VOLUME, "/d/text", "/d/renamed")),
    "delete a file": (1, lambda store: store.remove_file(VOLUME, "/d/text")),
    "read a text": (2, lambda store: store.read_text(VOLUME, "/d/text")),
    "write a text": (8, lambda store: store.write_text(VOLUME, "/d/text", "new")),
    "create a fixed disk": (6, lambda store: store.make_vhd(VOLUME, NEW.path, MIB)),
    "create a dynamic disk": (
        7,
        lambda store: store.make_vhd(VOLUME, NEW.path, MIB, VhdKind.DYNAMIC),
    ),
    "create a differencing disk": (
        19,
        lambda store: store.make_vhd(VOLUME, NEW.path, 0, VhdKind.DIFFERENCING, OTHER),
    ),
    "inspect": (2, lambda store: operations.inspect_vhd(store, CHILD)),
    "check": (4, lambda store: operations.check_vhd(store, CHILD)),
    "resize": (10, lambda store: operations.resize_vhd(store, OTHER, 8 * MIB)),
    "set the parent": (7, lambda store: operations.set_parent(store, CHILD, BASE)),
    "merge": (27, lambda store: operations.merge_vhd(store, CHILD)),
    "copy": (16, lambda store: whole_files.copy(store, OTHER, NEW, None, False, ignore, "/d/t")),
    "move": (1, lambda store: whole_files.move(store, OTHER, NEW, None, False, ignore, "/d/t")),
    "compact": (18, lambda store: whole_files.compact(store, OTHER, ignore, "/d/t")),
    "delete a disk": (5, lambda store: operations.remove_vhd(store, CHILD)),
}


async def with_disks(cluster):
    store = cluster.nodes["b"].volumes
    await store.make_vhd(VOLUME, BASE.path, 4 * MIB)
    await store.make_vhd(VOLUME, CHILD.path, 0, VhdKind.DIFFERENCING, BASE)
    await store.make_vhd(VOLUME, OTHER.path, 4 * MIB, VhdKind.DYNAMIC)
    await store.write_text(VOLUME, "/d/text", "old")
    await advance(1)
    await cluster.move(cluster.nodes["a"])  # so that no checkpoint of the journal falls due
    return store


@pytest.mark.parametrize("name", OPERATIONS)
@in_virtual_time
async def test_operation_on_empty_disks(tmp_path, name):
    expected, operation = OPERATIONS[name]
    async with shaped_cluster(tmp_path, round_trip_s=ROUND_TRIP_S) as cluster:
        assert await round_trips(operation(await with_disks(cluster))) == expected


@in_virtual_time
async def test_requests_of_a_guest(tmp_path):
    async with shaped_cluster(tmp_path, round_trip_s=ROUND_TRIP_S) as cluster:
        disk = await (await with_disks(cluster)).open_vhd(VOLUME, CHILD.path, VM, 1)
        eight = (disk.write(at * len(DATA), [DATA], fua=True) for at in range(2, 10))

        counts = {
            "new block": await round_trips(disk.write(0, [DATA], fua=True)),
            "new sectors": await round_trips(disk.write(len(DATA), [DATA], fua=True)),
            "eight of those": await round_trips(complete_all(eight)),
            "write": await round_trips(disk.write(0, [DATA], fua=True)),
            "read": await round_trips(read_bytes(disk, 0, len(DATA))),
        }

    assert counts == {"new block": 14, "new sectors": 2, "eight of those": 3, "write": 1, "read": 1}


@in_virtual_time
async def test_change_of_owner_and_listing(tmp_path):
    async with shaped_cluster(tmp_path, round_trip_s=ROUND_TRIP_S) as cluster:
        b = cluster.nodes["b"]
        for number in range(10):
            await b.volumes.make_vhd(VOLUME, f"/{number}.vhd", MIB, VhdKind.DYNAMIC)
        read_before = b.lun.bytes["in"]

        assert await round_trips(cluster.move(b)) == 12
        assert b.lun.bytes["in"] - read_before < 160 << 10
        assert await round_trips(list_volume(b.disks.owner_driver(cluster.disk).service.mount)) == 3


async def running_machine(cluster, checkpoints):
    """Return a VM on node b, with two disks and these checkpoints."""
    vm = Machine()
    vm.store = cluster.nodes["b"].volumes
    vm.files = CheckpointFiles(vm.store, VOLUME, VM)
    await vm.create()
    await vm.start()
    for number in range(checkpoints):
        result = await vm.job(await vm.order(JobKind.CREATE, f"c{number}")).run()
        assert not result.reason
        await vm.write()
    await advance(1)
    await cluster.move(cluster.nodes["a"])
    await advance(1)
    return vm


@pytest.mark.parametrize("checkpoints", [1, 4])
@in_virtual_time
async def test_pauses_do_not_grow_with_checkpoints(tmp_path, checkpoints):
    async with shaped_cluster(tmp_path, round_trip_s=ROUND_TRIP_S) as cluster:
        vm = await running_machine(cluster, checkpoints)
        target = VmStorage(tmp_path, cluster.nodes["a"].volumes, SameLoop())
        counts = {
            "checkpoint": await round_trips(vm.job(await vm.order(JobKind.CREATE, "x")).run())
        }
        await cluster.move(cluster.nodes["a"])
        await advance(1)
        await target.prepare(VM, vm.epoch, SPEC)
        counts["handover"] = await round_trips(target.open(VM, vm.epoch + 1, SPEC, boot=False))
        counts["abort"] = await round_trips(VmDisks(vm.store, VM, vm.epoch + 2, SPEC).open())

    assert counts == {"checkpoint": 47, "handover": 2, "abort": 6}


@in_virtual_time
async def test_target_sees_what_the_guest_wrote_after_the_preparation(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        vm = await running_machine(cluster, checkpoints=2)
        target = VmStorage(tmp_path, cluster.nodes["a"].volumes, SameLoop())
        await target.prepare(VM, vm.epoch, replace(SPEC, has_layers=True))
        await vm.write(20)

        opened = await target.open(VM, vm.epoch + 1, SPEC, boot=False)

        for ours, theirs in zip(vm.chains, opened.disks, strict=True):
            size = ours.size_bytes
            assert await read_bytes(theirs, 0, size) == await read_bytes(ours, 0, size)


@in_virtual_time
async def test_aborted_preparation_leaves_no_open_file_and_no_stale_tree(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        a = cluster.nodes["a"]
        vm = await running_machine(cluster, checkpoints=2)
        filesystem = a.disks.owner_driver(cluster.disk).service.mount.filesystem
        target = VmStorage(tmp_path, a.volumes, SameLoop())
        await target.prepare(VM, vm.epoch, SPEC)
        await advance(1)
        assert filesystem.holders()[a.me] == 4

        await target.end_preparation(VM)
        await vm.job(await vm.order(JobKind.CREATE, "later")).run()

        assert a.me not in filesystem.holders()
        opened = await target.open(VM, vm.epoch + 1, SPEC, boot=False)
        assert opened.disks[0].layers[0].where == vm.chains[0].layers[0].where
