"""File operations on a shared volume: text files, folders, checks and removal."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from agent.storage.csv.io.listing import list_volume
from agent.storage.csv.io.service import VolumeService
from agent.storage.errors import FileInUse, VolumeError
from agent.vm.export_events import RunSteps
from agent.vm.io.disk_jobs import DiskJob
from agent.vm.io.local_folder import LocalFolder
from protocol import messages
from protocol.disks import VolumeAccess, VolumeMode
from protocol.messages.disk_jobs import Effect, VhdAction, VhdStep
from protocol.names import Epoch, VmDisk
from tests.agent.storage.memory_san import DISK
from tests.agent.storage.volume_cluster import CLUSTER, TERM, VM, VOLUME, Node, VolumeCluster

MIB = 1024 * 1024
PATH = "/vm1/disk.vhd"


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[VolumeCluster]:
    async with VolumeCluster(tmp_path) as made:
        await made.format(made.nodes["a"])
        yield made


async def settled(node: Node, access: VolumeAccess) -> None:
    await node.until(lambda: node.access is access)


def service_of(node: Node) -> VolumeService:
    ownership = node.disks.owner_driver(DISK)
    assert ownership is not None
    assert ownership.service is not None
    return ownership.service


async def test_text_file_is_replaced_whole_and_path_traversal_is_refused(
    cluster: VolumeCluster,
) -> None:
    b = cluster.nodes["b"]
    await b.volumes.write_text(VOLUME, "/vm1/vm1.json", '{"name": "vm1"}')
    await b.volumes.write_text(VOLUME, "/vm1/vm1.json", '{"name": "vm1", "more": "' + "x" * 999)

    text = await cluster.nodes["a"].volumes.read_text(VOLUME, "/vm1/vm1.json")
    assert text is not None
    assert text.startswith('{"name": "vm1", "more"')
    assert [entry.name for entry in await b.volumes.entries(VOLUME, "/vm1")] == ["vm1.json"]
    assert await b.volumes.read_text(VOLUME, "/vm2.json") is None
    with pytest.raises(VolumeError):
        await b.volumes.write_text(VOLUME, "/../etc/passwd", "no")
    await b.volumes.remove_file(VOLUME, "/vm1/vm1.json")
    assert await b.volumes.entries(VOLUME, "/vm1") == ()


async def test_text_file_that_cannot_be_replaced_leaves_no_temporary_file(cluster):
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.write_text(VOLUME, "/tree.json", "old")
    file = await a.volumes.open_file(VOLUME, "/tree.json", VM, Epoch(1), False)

    with pytest.raises(FileInUse):
        await b.volumes.write_text(VOLUME, "/tree.json", "new")

    await file.close()
    assert [entry.name for entry in await b.volumes.entries(VOLUME, "/")] == ["tree.json"]
    assert await b.volumes.read_text(VOLUME, "/tree.json") == "old"


async def test_grant_whose_reply_was_lost_with_its_owner_is_dropped(cluster):
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.write_text(VOLUME, "/tree.json", "old")
    unanswered = messages.OpenFile(1, "/tree.json", False, "", Epoch(0))
    for node in (a, b):
        await service_of(a).serve(node.member.incarnation, unanswered, None)
    await cluster.move(b)

    assert await b.volumes.read_text(VOLUME, "/tree.json") == "old"

    await b.volumes.write_text(VOLUME, "/other.json", "")  # waits until the first file is closed
    assert service_of(b).mount.filesystem.holders() == {a.member.incarnation: 1}


async def test_file_closed_while_the_volume_is_offline_does_not_stay_open(cluster):
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.write_text(VOLUME, "/tree.json", "old")
    file = await b.volumes.open_file(VOLUME, "/tree.json", VM, Epoch(1), False)
    cluster.owner, cluster.mode = None, VolumeMode.OFFLINE
    cluster.place()
    await settled(b, VolumeAccess.OFFLINE)
    await file.close()
    with pytest.raises(VolumeError):
        await b.volumes.remove_file(VOLUME, "/tree.json")
    cluster.owner, cluster.mode = a, VolumeMode.DIRECT
    cluster.place()
    await settled(b, VolumeAccess.DIRECT)

    await b.volumes.write_text(VOLUME, "/tree.json", "new")

    assert service_of(a).mount.filesystem.holders() == {}


async def test_volume_json_reports_owner_and_state(cluster: VolumeCluster, tmp_path: Path) -> None:
    await settled(cluster.nodes["b"], VolumeAccess.DIRECT)

    label = (tmp_path / "b" / "ClusterStorage" / VOLUME / "volume.json").read_text()

    assert '"owner": "a"' in label
    assert '"state": "direct"' in label


async def test_a_check_of_a_volume_finds_nothing_wrong(cluster: VolumeCluster) -> None:
    a = cluster.nodes["a"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)

    a.deliver(messages.CheckVolume(CLUSTER, TERM, a.me, DISK, Epoch(cluster.epoch), 7))
    checked = await a.wait_for(messages.VolumeChecked, cluster.epoch)

    assert isinstance(checked, messages.VolumeChecked)
    assert (checked.check, checked.files, checked.findings, checked.reason) == (7, 1, (), "")


async def removed(cluster: VolumeCluster, node: Node, vm_epoch: int) -> str:
    """Order the VM's files removed; return the failure reason, empty on success."""
    node.sent = [message for message in node.sent if not isinstance(message, messages.FilesRemoved)]
    head = CLUSTER, TERM, node.me
    node.deliver(messages.RemoveFiles(*head, DISK, Epoch(cluster.epoch), VM, Epoch(vm_epoch)))
    done = await node.wait_for(messages.FilesRemoved, cluster.epoch)
    assert isinstance(done, messages.FilesRemoved)
    assert (done.vm, done.vm_epoch) == (VM, vm_epoch)
    return done.reason


async def test_open_files_are_removed_but_blocks_are_freed_only_after_fence(
    cluster: VolumeCluster,
) -> None:
    """Blocks that a holder can still write are not reallocated until it is fenced."""
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await a.volumes.make_vhd(VOLUME, PATH, MIB)
    await a.volumes.write_text(VOLUME, "/vm1/vm1.json", "{}")
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(1))
    service = service_of(a)
    before = service.mount.filesystem.free_bytes

    assert await removed(cluster, a, 1) == ""
    assert await removed(cluster, a, 1) == "", "nothing to remove is as good"
    assert await b.volumes.entries(VOLUME, "/") == ()
    assert service.mount.filesystem.free_bytes - before < MIB
    await disk.close()
    await service.mount.change(lambda fs: fs.fence(b.me))
    assert service.mount.filesystem.free_bytes - before >= MIB


async def test_removal_with_stale_vm_epoch_keeps_files_of_newer_vm(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)
    disk = await b.volumes.open_vhd(VOLUME, PATH, VM, Epoch(5))

    assert await removed(cluster, a, 4) == ""
    assert [entry.name for entry in await b.volumes.entries(VOLUME, "/vm1")] == ["disk.vhd"]
    await disk.write(0, [bytes(4096)], fua=True)
    await disk.close()
    assert await removed(cluster, a, 5) == ""
    assert await b.volumes.entries(VOLUME, "/") == ()


async def test_nobody_but_the_owner_removes_files(cluster: VolumeCluster) -> None:
    a, b = cluster.nodes["a"], cluster.nodes["b"]
    await b.volumes.make_vhd(VOLUME, PATH, MIB)

    assert "does not own" in await removed(cluster, b, 9)
    assert len(await a.volumes.entries(VOLUME, "/")) == 1


async def test_listing_has_disks_with_epochs_and_folders_with_seed_and_saved_state(cluster):
    volumes = cluster.nodes["b"].volumes
    for path in (PATH, "/vm1/saved/memory.vhd", "/loose.vhd"):
        await volumes.make_vhd(VOLUME, path, MIB)
    await (await volumes.open_vhd(VOLUME, PATH, VM, Epoch(3))).close()
    await (await volumes.open_vhd(VOLUME, "/vm1/saved/memory.vhd", VM, Epoch(4))).close()
    await volumes.write_text(VOLUME, "/vm1/vm1.json", '{"seed": 7, "import_id": 9}')
    await volumes.write_text(VOLUME, "/vm1/saved/state.json", '{"epoch": 4}')
    await volumes.write_text(VOLUME, "/vm1/vm1.json.0123abcd.new", "x" * 1000)
    await volumes.write_text(VOLUME, "/damaged/damaged.json", "[" * 5000)
    await volumes.write_text(VOLUME, "/unfinished/unfinished.json", "")

    folders, vhds = await list_volume(service_of(cluster.nodes["a"]).mount)

    assert folders == (
        messages.ListedFolder("damaged", None, 0),
        messages.ListedFolder("vm1", 7, 4, has_saved_state=True, saved_epoch=4, import_id=9),
    )
    assert vhds == (
        messages.ListedVhd("loose.vhd", MIB),
        messages.ListedVhd("vm1/disk.vhd", MIB, ((VM, 3),)),
    )
    assert await volumes.exists(VOLUME, "VM1/Disk.vhd")
    assert not await volumes.exists(VOLUME, "vm1/other.vhd")
    assert not await volumes.exists(VOLUME, "vm2/disk.vhd")


@pytest.mark.parametrize("node", "ab")
async def test_a_file_can_be_deleted_as_soon_as_it_is_closed(cluster: VolumeCluster, node) -> None:
    volumes = cluster.nodes[node].volumes
    await volumes.create_file(VOLUME, PATH, MIB)

    await (await volumes.open_file(VOLUME, PATH, VM, Epoch(1), True)).close()
    await volumes.remove_file(VOLUME, PATH)

    assert not await volumes.exists(VOLUME, PATH)


async def test_a_file_that_is_closed_without_an_owner_can_be_deleted(
    cluster: VolumeCluster,
) -> None:
    a, b = cluster.nodes.values()
    await b.volumes.create_file(VOLUME, PATH, MIB)
    file = await b.volumes.open_file(VOLUME, PATH, VM, Epoch(1), True)
    await cluster.kill(a)
    await settled(b, VolumeAccess.QUEUED)

    await file.close()
    await cluster.fence(a, by=b)
    await cluster.take_over(b)
    await b.volumes.remove_file(VOLUME, PATH)

    assert not await b.volumes.exists(VOLUME, PATH)


async def test_job_whose_request_was_unanswered_when_the_volume_left_is_in_doubt(cluster, tmp_path):
    b = cluster.nodes["b"]
    await b.volumes.write_text(VOLUME, "/data.vhd", "old")
    await b.volumes.entries(VOLUME, "/")  # waits until the file is closed
    order = RunSteps(1, (VhdStep(VhdAction.DELETE, VmDisk(VOLUME, "data.vhd", MIB)),))
    job = DiskJob(order, b.volumes, LocalFolder(tmp_path))
    running = asyncio.create_task(job.run())
    await asyncio.sleep(0)  # the request leaves

    cluster.owner, cluster.mode = None, VolumeMode.OFFLINE
    cluster.place()

    assert (await running).effect is Effect.UNKNOWN
    unsent = await job.run()
    assert (unsent.error, unsent.effect) == ("VolumeError", Effect.NONE)
