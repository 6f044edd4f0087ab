"""A VM's private disk moving between nodes, at step S10 and after an abort."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from agent.storage.errors import StaleEpoch
from protocol import messages
from protocol.disks import DiskRole, VolumeAccess
from protocol.names import Epoch
from tests.agent.storage.volume_cluster import (
    CLUSTER,
    CSV,
    OTHER,
    TERM,
    VM,
    VOLUME,
    Node,
    VolumeCluster,
)

PATH = "/vm1/disk.vhd"
SIZE = 1024 * 1024


class Private(VolumeCluster):
    """Only the owner learns the volume's location; the others are told it has no owner."""

    async def _own(self, owner: Node) -> None:
        owner.sent = [
            message for message in owner.sent if not isinstance(message, messages.DiskOwned)
        ]
        owner.deliver(
            messages.OwnDisk(
                CLUSTER,
                TERM,
                owner.me,
                self.disk,
                Epoch(self.epoch),
                DiskRole.VM,
                VOLUME,
                self.mode,
            )
        )
        done = await owner.wait_for(messages.DiskOwned, self.epoch)
        assert isinstance(done, messages.DiskOwned)
        assert not done.reason, done.reason
        self.owner = owner
        self.place()

    def place(self) -> None:
        for node in self.nodes.values():
            owner = node.member if node is self.owner else None
            node.deliver(
                messages.VolumeLocation(
                    CLUSTER,
                    TERM,
                    node.me,
                    self.disk,
                    VOLUME,
                    "",
                    Epoch(self.epoch),
                    owner,
                    self.mode,
                    (CSV, OTHER),
                )
            )


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[Private]:
    made = Private(tmp_path, "ab")
    async with made:
        await made.format(made.nodes["a"])
        await made.nodes["a"].volumes.make_vhd(VOLUME, PATH, SIZE)
        yield made


async def read(disk: Any, length: int = 4096) -> bytes:
    into = memoryview(bytearray(length))
    await disk.read_into(0, into)
    return bytes(into)


def labels_in(folder: Path) -> list[Path]:
    return list(folder.rglob("volume.json"))


def holders(node: Node, cluster: VolumeCluster) -> dict[Any, Any]:
    ownership = node.disks.owner_driver(cluster.disk)
    assert ownership is not None
    assert ownership.service is not None
    return dict(ownership.service.mount.filesystem.holders())


async def test_the_target_waits_for_the_disk_and_reads_what_the_source_wrote(
    cluster: Private,
) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    source = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await source.write(0, [b"a" * 4096], fua=True)

    opening = asyncio.create_task(b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2)))
    await asyncio.sleep(0)
    assert not opening.done(), "nobody serves it there"
    await cluster.move(b)
    target = await opening

    assert await read(target) == b"a" * 4096
    assert b.access is VolumeAccess.DIRECT
    assert a.access is VolumeAccess.QUEUED


async def test_source_reopens_at_next_epoch_when_disk_returns_after_abort(
    cluster: Private,
) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    source = await a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    await source.write(0, [b"a" * 4096], fua=True)
    await cluster.move(b)
    target = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2))
    waiting = asyncio.create_task(source.write(0, [b"b" * 4096], fua=True))
    again = asyncio.create_task(a.volumes.open_vhd(VOLUME, PATH, VM, Epoch(2)))
    await asyncio.sleep(0)
    assert not waiting.done(), "the guest's disk is elsewhere"

    await target.close()
    await cluster.move(a)
    with pytest.raises(StaleEpoch):
        await waiting
    disk = await again
    await disk.write(0, [b"b" * 4096], fua=True)
    assert await read(disk) == b"b" * 4096


async def test_grants_of_previous_owners_are_revoked(cluster: Private) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    for epoch in range(1, 6):
        node, other = (a, b) if epoch % 2 else (b, a)
        await node.volumes.open_vhd(VOLUME, PATH, VM, Epoch(epoch))
        await cluster.move(other)

    last = cluster.owner
    assert last is not None
    await last.volumes.open_vhd(VOLUME, PATH, VM, Epoch(6))
    assert list(holders(last, cluster)) == [last.me]


async def test_private_disk_has_no_cluster_storage_folder(cluster: Private, tmp_path: Path) -> None:
    assert not labels_in(tmp_path)
