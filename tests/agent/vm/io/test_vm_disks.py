"""A disk that has existed is never created again, and another file is never taken for it."""

import json
import shutil
from dataclasses import replace

import pytest

from agent.storage.errors import FileExists, NoSuchFile, WrongDisk
from agent.vm.checkpoints.io.files import CheckpointFiles
from protocol.checkpoints.tree import Layer, Tree
from protocol.messages.disk_jobs import VhdAction
from protocol.names import LinuxGuest, SavedState, VhdKind, VmDisk
from protocol.vm_files import VhdPath
from tests.agent.vm.io.real_storage import DATA, MIB, existing, real_storage, vm_with

DISK = VmDisk("Volume1", "web/disk1.vhd", MIB)
OTHER = VmDisk("Volume1", "other.vhd", MIB)


@pytest.fixture
async def node(tmp_path):
    async with real_storage(tmp_path) as storage:
        yield storage


async def swap_file(node, disk):
    await node.run(VhdAction.CREATE, replace(OTHER, kind=disk.kind))
    shutil.copyfile(node.file(OTHER), node.file(disk))


async def test_missing_file_of_an_attached_disk_is_an_error_and_not_a_blank_disk(node):
    with pytest.raises(NoSuchFile, match=r"Volume1/other\.vhd"):
        await node.boot(vm_with(existing(OTHER, serial=5)))
    assert not node.file(OTHER).exists()


async def test_hot_plug_of_a_missing_file_is_an_error_and_not_a_blank_disk(node):
    await node.boot(vm_with(DISK))
    added = existing(OTHER, serial=5)
    with pytest.raises(NoSuchFile, match=r"Volume1/other\.vhd"):
        await node.vms.open_added("web", node.epoch, vm_with(DISK, added), added)
    assert not node.file(OTHER).exists()


@pytest.mark.parametrize("kind", [VhdKind.FIXED, VhdKind.DYNAMIC])
@pytest.mark.parametrize("saved", [None, SavedState(1)], ids=["boot", "resume"])
async def test_another_file_of_the_same_size_is_refused(node, kind, saved):
    disk = replace(DISK, kind=kind)
    await node.boot(vm_with(disk), write=DATA)
    await swap_file(node, disk)
    with pytest.raises(WrongDisk, match=r"Volume1/web/disk1\.vhd"):
        await node.boot(vm_with(existing(disk), saved=saved))


async def test_original_that_is_put_back_is_accepted(node, tmp_path):
    await node.boot(vm_with(DISK), write=DATA)
    shutil.copyfile(node.file(DISK), tmp_path / "copy")
    await swap_file(node, DISK)
    with pytest.raises(WrongDisk):
        await node.boot(vm_with(existing(DISK)))
    shutil.copyfile(tmp_path / "copy", node.file(DISK))
    assert await node.boot(vm_with(existing(DISK))) == DATA


async def test_another_file_is_accepted_once_it_is_attached_again(node):
    await node.boot(vm_with(DISK), write=DATA)
    await swap_file(node, DISK)
    assert await node.boot(vm_with(existing(DISK, serial=9))) == bytes(len(DATA))


async def test_identity_outlasts_a_resize(node):
    await node.boot(vm_with(DISK), write=DATA)
    larger = existing(DISK, size_bytes=2 * MIB)
    await node.run(VhdAction.RESIZE, larger)
    await node.run(VhdAction.CREATE, replace(OTHER, size_bytes=2 * MIB))
    shutil.copyfile(node.file(OTHER), node.file(DISK))
    with pytest.raises(WrongDisk):
        await node.boot(vm_with(larger))


async def test_disk_of_an_earlier_release_gets_its_identity_without_being_rewritten(node):
    await node.boot(vm_with(DISK), write=DATA)
    configuration = node.root / "Volume1/web/web.json"
    stored = json.loads(configuration.read_text())
    del stored["identities"]
    configuration.write_text(json.dumps(stored, indent=1))
    content = node.file(DISK).read_bytes()

    await node.boot(vm_with(existing(DISK)))
    assert node.file(DISK).read_bytes() == content
    await swap_file(node, DISK)
    with pytest.raises(WrongDisk):
        await node.boot(vm_with(existing(DISK)))


async def test_layer_of_a_disk_with_the_same_path_on_another_volume_is_refused(node):
    await node.boot(vm_with(DISK), write=DATA)
    files = CheckpointFiles(node.volumes, "Volume1", "web")
    layer = files.layer("1-1.avhd")
    base = VhdPath(DISK.volume, DISK.path)
    await node.volumes.make_vhd(layer.volume, layer.path, 0, VhdKind.DIFFERENCING, base)
    await files.write_tree(Tree(1, layers=(Layer("1-1.avhd", DISK.path),), active=("1-1.avhd",)))
    twin = replace(DISK, volume="Volume2", serial=5)
    with pytest.raises(WrongDisk, match=r"Volume2/web/disk1\.vhd"):
        await node.boot(vm_with(existing(DISK), twin))


async def test_copy_of_a_vm_never_puts_two_disks_into_one_file(node):
    with pytest.raises(FileExists):
        await node.vms.create_and_open("web", 1, vm_with(DISK, replace(DISK, serial=5)))
    assert not node.file(DISK).exists()


async def test_first_boot_does_not_copy_the_image_over_a_disk_that_was_attached(node, tmp_path):
    await node.boot(vm_with(OTHER), vm="old", write=DATA)
    image = tmp_path / "image.raw"
    image.write_bytes(b"i" * MIB)
    spec = vm_with(existing(OTHER, serial=5), guest=LinuxGuest(disk_image=str(image)))
    assert await node.boot(spec) == DATA
