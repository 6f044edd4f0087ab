"""Nodes sharing a volume on one event loop: direct, redirected and queued I/O."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from agent.storage.csv.io.service import VolumeService
from agent.storage.errors import Conflict, StaleEpoch
from protocol import messages
from protocol.disks import DiskContent, DiskRole, VolumeAccess, VolumeMode
from protocol.names import Epoch
from tests.agent.storage.memory_san import DISK
from tests.agent.storage.volume_cluster import CLUSTER, TERM, VM, VOLUME, Node, VolumeCluster

MIB = 1024 * 1024
PATH = "/vm1/disk.vhd"


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[VolumeCluster]:
    async with VolumeCluster(tmp_path) as made:
        await made.format(made.nodes["a"])
        yield made


def pattern(number: int, length: int = 4096) -> bytes:
    return bytes([number % 251 + 1]) * length


async def read(disk: object, offset: int, length: int) -> bytes:
    into = memoryview(bytearray(length))
    await disk.read_into(offset, into)  # type: ignore[attr-defined]
    return bytes(into)


async def settled(node: Node, access: VolumeAccess) -> None:
    await node.until(lambda: node.access is access)


async def test_direct_write_on_one_node_is_read_directly_on_another(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    on_b = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await on_b.write(8192, [memoryview(pattern(1)), memoryview(pattern(2))], fua=True)
    await on_b.flush()
    assert b.access is VolumeAccess.DIRECT
    assert cluster.there.accepted[-1][0] == b.lun.key
    await on_b.close()

    on_a = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2))

    assert await read(on_a, 8192, 8192) == pattern(1) + pattern(2)
    assert await read(on_a, 0, 8192) == bytes(8192)
    await on_a.close()


async def test_open_with_stale_vm_epoch_is_refused(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(3))

    with pytest.raises(StaleEpoch):
        await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2))

    await disk.close()


async def test_path_loss_redirects_io_and_heal_restores_direct_io(
    cluster: VolumeCluster,
) -> None:
    b = cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    first_key = b.lun.key

    b.lun.cut()
    await disk.write(4096, [pattern(2)], fua=True)
    assert b.access is VolumeAccess.REDIRECTED
    assert first_key not in cluster.there.keys.values()
    assert cluster.there.accepted[-1][0] == cluster.nodes["a"].lun.key
    assert await read(disk, 0, 8192) == pattern(1) + pattern(2)

    b.lun.heal()
    await cluster.grant(b)
    await settled(b, VolumeAccess.DIRECT)
    assert b.lun.key[-1] == first_key[-1] + 1
    await disk.write(8192, [pattern(3)], fua=True)

    assert cluster.there.accepted[-1][0] == b.lun.key
    assert await read(disk, 0, 12288) == pattern(1) + pattern(2) + pattern(3)
    await disk.close()


async def test_writes_survive_planned_owner_moves(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await a.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))

    async def keep_writing() -> None:
        for number in range(200):
            await disk.write(number * 4096, [pattern(number)], fua=True)

    writing = asyncio.create_task(keep_writing())
    await cluster.move(b)
    await cluster.move(a)
    await cluster.move(b)
    await writing

    whole = await read(disk, 0, 200 * 4096)
    assert whole == b"".join(pattern(number) for number in range(200))
    await disk.close()


async def test_writes_are_queued_after_owner_death_until_takeover(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)

    await cluster.kill(a)
    await settled(b, VolumeAccess.QUEUED)
    waiting = [
        asyncio.create_task(disk.write(number * 4096, [pattern(number)], fua=True))
        for number in range(1, 9)
    ]
    await asyncio.sleep(0)
    assert not any(task.done() for task in waiting)
    await cluster.fence(a, by=b)
    await cluster.take_over(b)
    await asyncio.gather(*waiting)

    assert await read(disk, 4096, 8 * 4096) == b"".join(pattern(n) for n in range(1, 9))
    await disk.close()


async def test_redirected_io_survives_owner_failover(tmp_path: Path) -> None:
    async with VolumeCluster(tmp_path, "abc") as cluster:
        a, b, c = (cluster.nodes[name] for name in "abc")
        await cluster.format(a)
        await c.volumes.make_vhd(VOLUME, PATH, MIB)
        disk = await c.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
        c.lun.cut()
        await disk.write(0, [pattern(1)], fua=True)

        await cluster.kill(a)
        await settled(c, VolumeAccess.QUEUED)
        waiting = asyncio.create_task(disk.write(4096, [pattern(2)], fua=True))
        await cluster.fence(a, by=b)
        await cluster.take_over(b)
        await waiting

        assert c.access is VolumeAccess.REDIRECTED
        assert await read(disk, 0, 8192) == pattern(1) + pattern(2)
        await disk.close()


async def test_fenced_node_cannot_write_and_reports_disk_lost(
    cluster: VolumeCluster,
) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    key = b.lun.key

    await cluster.fence(b, by=a)
    accepted = len(cluster.there.accepted)
    with pytest.raises(Conflict):
        await disk.write(0, [pattern(2)], fua=True)

    lost = await b.wait_for(messages.DiskLost)
    assert isinstance(lost, messages.DiskLost)
    assert lost.key == key
    assert b.report.disks[0].is_lost
    assert all(who != key for who, _, _ in cluster.there.accepted[accepted:])
    await register_again(cluster, b)


async def register_again(cluster: VolumeCluster, node: Node) -> None:
    before = node.lun.registrations
    await asyncio.sleep(0)
    for _ in range(2):
        node.lun.cut()
        node.lun.heal()
    assert node.lun.registrations == before, "what was lost is never registered again"


async def test_fenced_node_cannot_write_through_redirection(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    b.lun.cut()
    await disk.write(0, [pattern(1)], fua=True)

    await cluster.fence(b, by=a)
    accepted = len(cluster.there.accepted)
    waiting = asyncio.create_task(disk.write(0, [pattern(2)], fua=True))
    await settled(b, VolumeAccess.QUEUED)

    assert not waiting.done()
    on_a = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2))
    assert await read(on_a, 0, 4096) == pattern(1)
    assert len(cluster.there.accepted) - accepted < 20
    waiting.cancel()
    await asyncio.wait({waiting})
    await on_a.close()


async def test_redirected_io_is_queued_while_owner_has_no_lease(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    b.lun.cut()
    await disk.write(0, [pattern(1)], fua=True)
    a.has_lease = False

    waiting = asyncio.create_task(disk.write(0, [pattern(2)], fua=True))
    await settled(b, VolumeAccess.QUEUED)
    assert not waiting.done()
    a.has_lease = True
    await waiting

    assert await read(disk, 0, 4096) == pattern(2)
    await disk.close()


async def test_redirected_access_by_an_operator_keeps_the_registration(
    cluster: VolumeCluster,
) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    key = b.lun.key
    cluster.mode = VolumeMode.REDIRECTED
    cluster.place()
    await settled(b, VolumeAccess.REDIRECTED)
    await disk.write(0, [pattern(1)], fua=True)

    assert cluster.there.accepted[-1][0] == a.lun.key
    assert a.access is VolumeAccess.DIRECT
    cluster.mode = VolumeMode.DIRECT
    cluster.place()
    await settled(b, VolumeAccess.DIRECT)
    assert b.lun.key == key
    await disk.close()


async def test_an_owner_that_loses_its_path_gives_the_volume_up_at_once(
    cluster: VolumeCluster,
) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)

    a.lun.cut()
    given = await a.wait_for(messages.DiskReleased, 1)
    assert isinstance(given, messages.DiskReleased)
    assert not given.is_clean
    assert given.generation == 1
    writing = asyncio.create_task(disk.write(4096, [pattern(2)], fua=True))
    await cluster.fence(a, by=b, generation=given.generation)
    await cluster.take_over(b)
    await writing

    assert a.access is VolumeAccess.REDIRECTED
    assert await read(disk, 0, 8192) == pattern(1) + pattern(2)
    await disk.close()


async def test_redirected_io_fails_over_to_another_network(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    b.lun.cut()
    await disk.write(0, [pattern(1)], fua=True)

    a.server.stop_listening_on("127.0.0.1")
    await disk.write(4096, [pattern(2)], fua=True)

    assert await read(disk, 0, 8192) == pattern(1) + pattern(2)
    assert not [
        volume
        for message in b.sent
        if isinstance(message, messages.DiskReport)
        for volume in message.volumes
        if volume.access is VolumeAccess.QUEUED and "unreachable:" in volume.reason
    ]
    await disk.close()


async def test_redirected_write_is_visible_to_later_direct_read(
    cluster: VolumeCluster,
) -> None:
    """The owner converted unwritten extents without notifying the node."""
    b = cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    b.lun.cut()
    await disk.write(2 * MIB, [pattern(2)], fua=True)

    b.lun.heal()
    await cluster.grant(b)
    await settled(b, VolumeAccess.DIRECT)

    assert await read(disk, 2 * MIB, 4096) == pattern(2)
    await disk.close()


async def test_open_at_new_epoch_waits_for_redirected_writes_of_old_epoch(
    cluster: VolumeCluster,
) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    b.lun.cut()
    await disk.write(0, [pattern(2)], fua=True)
    slow = a.lun.stalled = asyncio.Event()
    writing = asyncio.create_task(disk.write(0, [pattern(3)], fua=True))
    service = service_of(a)
    async with asyncio.timeout(5):
        for _ in iter(lambda: bool(service.writes), True):
            await asyncio.sleep(0)
    await asyncio.sleep(0)
    a.lun.stalled = None

    opening = asyncio.create_task(a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2)))
    for _ in range(200):
        await asyncio.sleep(0)
    assert not opening.done()
    slow.set()
    on_a = await opening
    await on_a.write(0, [pattern(4)], fua=True)
    await asyncio.wait({writing})

    assert await read(on_a, 0, 4096) == pattern(4)
    with pytest.raises(StaleEpoch):
        await disk.write(0, [pattern(5)], fua=True)
    await on_a.close()


def service_of(node: Node) -> VolumeService:
    ownership = node.disks.owner_driver(DISK)
    assert ownership is not None
    assert ownership.service is not None
    return ownership.service


async def test_interrupted_mount_writes_nothing_after_path_returns(
    cluster: VolumeCluster,
) -> None:
    """Otherwise it would write at its old epoch after another node took ownership."""
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    a.deliver(messages.ReleaseDisk(CLUSTER, TERM, a.me, DISK, Epoch(1)))
    await a.wait_for(messages.DiskReleased, 1)
    slow = b.lun.stalled = asyncio.Event()
    b.deliver(
        messages.OwnDisk(
            CLUSTER, TERM, b.me, DISK, Epoch(2), DiskRole.CSV, VOLUME, VolumeMode.DIRECT
        )
    )
    for _ in range(50):
        await asyncio.sleep(0)

    b.lun.cut()
    given = await b.wait_for(messages.DiskReleased, 2)
    assert isinstance(given, messages.DiskReleased)
    assert not given.is_clean
    accepted = len(cluster.there.accepted)
    b.lun.stalled = None
    b.lun.heal()
    slow.set()
    for _ in range(50):
        await asyncio.sleep(0)

    assert len(cluster.there.accepted) == accepted


async def test_preempted_owner_reports_disk_lost(cluster: VolumeCluster) -> None:
    """Releasing the volume is not enough: its guests must fail over."""
    a = cluster.nodes["a"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    del cluster.there.keys["a"]

    with pytest.raises(Conflict):
        await disk.write(0, [pattern(2)], fua=True)

    await a.wait_for(messages.DiskLost)
    assert a.report.disks[0].is_lost


# ---- Taking over a disk from another node


async def test_new_owner_reports_current_disk_content_before_ownership(tmp_path: Path) -> None:
    async with VolumeCluster(tmp_path) as cluster:
        a, b = cluster.nodes["a"], cluster.nodes["b"]
        await cluster.format(a)
        assert b.report.disks[0].content is not DiskContent.OURS

        await cluster.move(b)

        owned = [type(message) for message in b.sent].index(messages.DiskOwned)
        *_, before = (
            message for message in b.sent[:owned] if isinstance(message, messages.DiskReport)
        )
        assert before.disks[0].content is DiskContent.OURS
