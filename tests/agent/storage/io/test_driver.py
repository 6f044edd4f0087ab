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
from tests.agent.storage.volume_ground import CLUSTER, TERM, VM, VOLUME, Ground, Node

MIB = 1024 * 1024
PATH = "/vm1/disk.vhd"


@pytest.fixture
async def ground(tmp_path: Path) -> AsyncIterator[Ground]:
    async with Ground(tmp_path) as made:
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


async def test_direct_write_on_one_node_is_read_directly_on_another(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    on_b = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await on_b.write(8192, [memoryview(pattern(1)), memoryview(pattern(2))], fua=True)
    await on_b.flush()
    assert b.access is VolumeAccess.DIRECT
    assert ground.there.accepted[-1][0] == b.lun.key
    await on_b.close()

    on_a = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2))

    assert await read(on_a, 8192, 8192) == pattern(1) + pattern(2)
    assert await read(on_a, 0, 8192) == bytes(8192)
    await on_a.close()


async def test_open_with_stale_vm_epoch_is_refused(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(3))

    with pytest.raises(StaleEpoch):
        await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2))

    await disk.close()


async def test_path_loss_redirects_io_and_heal_restores_direct_io(
    ground: Ground,
) -> None:
    b = ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    first_key = b.lun.key

    b.lun.cut()
    await disk.write(4096, [pattern(2)], fua=True)
    assert b.access is VolumeAccess.REDIRECTED
    assert first_key not in ground.there.keys.values()
    assert ground.there.accepted[-1][0] == ground.nodes["a"].lun.key
    assert await read(disk, 0, 8192) == pattern(1) + pattern(2)

    b.lun.heal()
    await ground.grant(b)
    await settled(b, VolumeAccess.DIRECT)
    assert b.lun.key[-1] == first_key[-1] + 1
    await disk.write(8192, [pattern(3)], fua=True)

    assert ground.there.accepted[-1][0] == b.lun.key
    assert await read(disk, 0, 12288) == pattern(1) + pattern(2) + pattern(3)
    await disk.close()


async def test_writes_survive_planned_owner_moves(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await a.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))

    async def keep_writing() -> None:
        for number in range(200):
            await disk.write(number * 4096, [pattern(number)], fua=True)

    writing = asyncio.create_task(keep_writing())
    await ground.move(b)
    await ground.move(a)
    await ground.move(b)
    await writing

    whole = await read(disk, 0, 200 * 4096)
    assert whole == b"".join(pattern(number) for number in range(200))
    await disk.close()


async def test_writes_are_queued_after_owner_death_until_takeover(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)

    await ground.kill(a)
    await settled(b, VolumeAccess.QUEUED)
    waiting = [
        asyncio.create_task(disk.write(number * 4096, [pattern(number)], fua=True))
        for number in range(1, 9)
    ]
    await asyncio.sleep(0)
    assert not any(task.done() for task in waiting)
    await ground.fence(a, by=b)
    await ground.take_over(b)
    await asyncio.gather(*waiting)

    assert await read(disk, 4096, 8 * 4096) == b"".join(pattern(n) for n in range(1, 9))
    await disk.close()


async def test_redirected_io_survives_owner_failover(tmp_path: Path) -> None:
    async with Ground(tmp_path, "abc") as ground:
        a, b, c = (ground.nodes[name] for name in "abc")
        await ground.format(a)
        await c.volumes.make_vhd(VOLUME, PATH, MIB)
        disk = await c.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
        c.lun.cut()
        await disk.write(0, [pattern(1)], fua=True)

        await ground.kill(a)
        await settled(c, VolumeAccess.QUEUED)
        waiting = asyncio.create_task(disk.write(4096, [pattern(2)], fua=True))
        await ground.fence(a, by=b)
        await ground.take_over(b)
        await waiting

        assert c.access is VolumeAccess.REDIRECTED
        assert await read(disk, 0, 8192) == pattern(1) + pattern(2)
        await disk.close()


async def test_fenced_node_cannot_write_and_reports_disk_lost(
    ground: Ground,
) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    key = b.lun.key

    await ground.fence(b, by=a)
    accepted = len(ground.there.accepted)
    with pytest.raises(Conflict):
        await disk.write(0, [pattern(2)], fua=True)

    lost = await b.heard(messages.DiskLost)
    assert isinstance(lost, messages.DiskLost)
    assert lost.key == key
    assert b.report.disks[0].is_lost
    assert all(who != key for who, _, _ in ground.there.accepted[accepted:])
    await ground_use_again(ground, b)


async def ground_use_again(ground: Ground, node: Node) -> None:
    before = node.lun.registrations
    await asyncio.sleep(0)
    for _ in range(2):
        node.lun.cut()
        node.lun.heal()
    assert node.lun.registrations == before, "what was lost is never registered again"


async def test_fenced_node_cannot_write_through_redirection(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    b.lun.cut()
    await disk.write(0, [pattern(1)], fua=True)

    await ground.fence(b, by=a)
    accepted = len(ground.there.accepted)
    waiting = asyncio.create_task(disk.write(0, [pattern(2)], fua=True))
    await settled(b, VolumeAccess.QUEUED)

    assert not waiting.done()
    on_a = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2))
    assert await read(on_a, 0, 4096) == pattern(1)
    assert len(ground.there.accepted) - accepted < 20
    waiting.cancel()
    await asyncio.wait({waiting})
    await on_a.close()


async def test_redirected_io_is_queued_while_owner_has_no_lease(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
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


async def test_redirected_access_by_an_operator_keeps_the_registration(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    key = b.lun.key
    ground.mode = VolumeMode.REDIRECTED
    ground.place()
    await settled(b, VolumeAccess.REDIRECTED)
    await disk.write(0, [pattern(1)], fua=True)

    assert ground.there.accepted[-1][0] == a.lun.key
    assert a.access is VolumeAccess.DIRECT
    ground.mode = VolumeMode.DIRECT
    ground.place()
    await settled(b, VolumeAccess.DIRECT)
    assert b.lun.key == key
    await disk.close()


async def test_an_owner_that_loses_its_path_gives_the_volume_up_at_once(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)

    a.lun.cut()
    given = await a.heard(messages.DiskReleased, 1)
    assert isinstance(given, messages.DiskReleased)
    assert not given.is_clean
    assert given.generation == 1
    writing = asyncio.create_task(disk.write(4096, [pattern(2)], fua=True))
    await ground.fence(a, by=b, generation=given.generation)
    await ground.take_over(b)
    await writing

    assert a.access is VolumeAccess.REDIRECTED
    assert await read(disk, 0, 8192) == pattern(1) + pattern(2)
    await disk.close()


async def test_redirected_io_fails_over_to_another_network(ground: Ground) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    b.lun.cut()
    await disk.write(0, [pattern(1)], fua=True)

    a.server.stop_listening_on("127.0.0.1")
    await disk.write(4096, [pattern(2)], fua=True)

    assert await read(disk, 0, 8192) == pattern(1) + pattern(2)
    assert not [
        volume
        for said in b.said
        if isinstance(said, messages.DiskReport)
        for volume in said.volumes
        if volume.access is VolumeAccess.QUEUED and "unreachable:" in volume.reason
    ]
    await disk.close()


async def test_redirected_write_is_visible_to_later_direct_read(
    ground: Ground,
) -> None:
    """The owner converted unwritten extents without notifying the node."""
    b = ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, 4 * MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    b.lun.cut()
    await disk.write(2 * MIB, [pattern(2)], fua=True)

    b.lun.heal()
    await ground.grant(b)
    await settled(b, VolumeAccess.DIRECT)

    assert await read(disk, 2 * MIB, 4096) == pattern(2)
    await disk.close()


async def test_open_at_new_epoch_waits_for_redirected_writes_of_old_epoch(
    ground: Ground,
) -> None:
    a, b = ground.nodes["a"], ground.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    b.lun.cut()
    await disk.write(0, [pattern(2)], fua=True)
    slow = a.lun.stalled = asyncio.Event()
    writing = asyncio.create_task(disk.write(0, [pattern(3)], fua=True))
    service = ground_service(a)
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


def ground_service(node: Node) -> VolumeService:
    ownership = node.disks.owner_driver(DISK)
    assert ownership is not None
    assert ownership.service is not None
    return ownership.service


async def test_interrupted_mount_writes_nothing_after_path_returns(
    ground: Ground,
) -> None:
    """Otherwise it would write at its old epoch after another node took ownership."""
    a, b = ground.nodes["a"], ground.nodes["b"]
    a.tell(messages.ReleaseDisk(CLUSTER, TERM, a.me, DISK, Epoch(1)))
    await a.heard(messages.DiskReleased, 1)
    slow = b.lun.stalled = asyncio.Event()
    b.tell(
        messages.OwnDisk(
            CLUSTER, TERM, b.me, DISK, Epoch(2), DiskRole.CSV, VOLUME, VolumeMode.DIRECT
        )
    )
    for _ in range(50):
        await asyncio.sleep(0)

    b.lun.cut()
    given = await b.heard(messages.DiskReleased, 2)
    assert isinstance(given, messages.DiskReleased)
    assert not given.is_clean
    accepted = len(ground.there.accepted)
    b.lun.stalled = None
    b.lun.heal()
    slow.set()
    for _ in range(50):
        await asyncio.sleep(0)

    assert len(ground.there.accepted) == accepted


async def test_preempted_owner_reports_disk_lost(ground: Ground) -> None:
    """Releasing the volume is not enough: its guests must fail over."""
    a = ground.nodes["a"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await disk.write(0, [pattern(1)], fua=True)
    del ground.there.keys["a"]

    with pytest.raises(Conflict):
        await disk.write(0, [pattern(2)], fua=True)

    await a.heard(messages.DiskLost)
    assert a.report.disks[0].is_lost


# ---- Taking over a disk from another node


async def test_new_owner_reports_current_disk_content_before_ownership(tmp_path: Path) -> None:
    async with Ground(tmp_path) as ground:
        a, b = ground.nodes["a"], ground.nodes["b"]
        await ground.format(a)
        assert b.report.disks[0].content is not DiskContent.OURS

        await ground.move(b)

        owned = [type(said) for said in b.said].index(messages.DiskOwned)
        *_, before = (said for said in b.said[:owned] if isinstance(said, messages.DiskReport))
        assert before.disks[0].content is DiskContent.OURS
