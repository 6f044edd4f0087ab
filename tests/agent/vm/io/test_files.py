import json
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from agent.storage.errors import FileExists
from agent.vm.io.files import VmStorage
from agent.vm.io.vm_disks import OpenDisks
from protocol.errors import Refused
from protocol.names import Epoch, Fill, VmDisk, VmName, VmSpec, VolumeName, Workload
from tests.agent.storage.vdisk.io.volume_model import ModelVolume, SameLoop

VM = VmName("sql01")
SPEC = VmSpec(1 << 20, Workload("hotspot", 50_000_000, 65536), Fill.FILES, 7)
V1 = VolumeName("Volume1")
ON_DISK = VmSpec(
    1 << 20, Workload("ledger"), Fill.ZERO, 7, (VmDisk(V1, "/sql01/data.vhd", 1 << 20),), V1
)


def test_a_vm_is_registered_under_its_epoch(tmp_path: Path) -> None:
    storage = VmStorage(tmp_path / "vms")
    storage.register(VM, Epoch(3), SPEC)
    storage.register(VM, Epoch(4), SPEC)

    (file,) = (tmp_path / "vms").iterdir()
    assert json.loads(file.read_text()) == {
        "name": "sql01",
        "epoch": 4,
        "memory_bytes": 1 << 20,
        "workload": "hotspot:rate=50MB/s,set=64KiB",
        "fill": "files",
        "seed": 7,
        "disks": [],
    }
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


def test_unregister_removes_file_and_is_idempotent(tmp_path: Path) -> None:
    storage = VmStorage(tmp_path / "vms")
    storage.register(VM, Epoch(3), SPEC)
    storage.unregister(VM)
    storage.unregister(VM)
    assert list((tmp_path / "vms").iterdir()) == []


def test_a_folder_that_cannot_be_made_registers_nothing(tmp_path: Path) -> None:
    (tmp_path / "vms").write_text("not a folder")
    with pytest.raises(OSError, match="vms"):
        VmStorage(tmp_path / "vms").register(VM, Epoch(3), SPEC)


def test_failed_write_keeps_old_registration(tmp_path: Path) -> None:
    storage = VmStorage(tmp_path)
    storage.register(VM, Epoch(3), SPEC)
    (tmp_path / "sql01.new").mkdir()
    with pytest.raises(OSError, match="directory"):
        storage.register(VM, Epoch(4), SPEC)
    assert json.loads((tmp_path / "sql01.json").read_text())["epoch"] == 3


async def test_only_first_boot_creates_vm_files(tmp_path: Path) -> None:
    volume = ModelVolume()
    storage = VmStorage(tmp_path, volume, SameLoop())
    opened = await storage.open(VM, Epoch(1), ON_DISK, boot=True)
    assert [disk.size_bytes for disk in opened.disks] == [1 << 20]
    assert json.loads(volume.texts["/sql01/sql01.json"])["seed"] == 7

    del volume.disks["/sql01/data.vhd"]
    with pytest.raises(Refused, match=r"no file /sql01/data\.vhd"):
        await storage.open(VM, Epoch(2), ON_DISK, boot=True)


async def test_another_vms_files_are_not_taken(tmp_path: Path) -> None:
    storage = VmStorage(tmp_path, ModelVolume(), SameLoop())
    await storage.open(VM, Epoch(1), ON_DISK, boot=True)

    with pytest.raises(Refused, match="belongs to another VM"):
        await storage.open(VM, Epoch(2), replace(ON_DISK, seed=8), boot=True)


@pytest.mark.parametrize("is_disk", [True, False])
async def test_move_or_import_onto_an_existing_file_is_refused_and_writes_nothing(
    tmp_path, is_disk
):
    volume = ModelVolume()
    storage = VmStorage(tmp_path, volume, SameLoop())
    await storage.open(VM, Epoch(1), ON_DISK, boot=True)
    (volume.texts if is_disk else volume.disks).clear()
    before = dict(volume.disks), dict(volume.texts)

    with pytest.raises(FileExists):
        await storage.check_paths_free(VM, ON_DISK)

    assert (volume.disks, volume.texts) == before


async def test_partial_open_failure_closes_all_disks(tmp_path: Path) -> None:
    volume = ModelVolume()
    missing = VmDisk(V1, "/sql01/log.vhd", 1 << 20)
    storage = VmStorage(tmp_path, volume, SameLoop())
    await storage.open(VM, Epoch(1), ON_DISK, boot=True)
    volume.open_count = 0

    with pytest.raises(Refused, match=r"no file /sql01/log\.vhd"):
        await storage.open(
            VM, Epoch(1), replace(ON_DISK, disks=(*ON_DISK.disks, missing)), boot=False
        )
    assert volume.open_count == 0


async def test_missing_shared_storage_or_required_disk_is_refused(
    tmp_path: Path,
) -> None:
    storage = VmStorage(tmp_path)
    assert await storage.open(VM, Epoch(1), SPEC, boot=True) == OpenDisks(Epoch(1))
    with pytest.raises(Refused, match="this node has no shared storage"):
        await storage.open(VM, Epoch(1), ON_DISK, boot=True)
    with pytest.raises(Refused, match="the VM has none"):
        await storage.open(VM, Epoch(1), replace(ON_DISK, disks=()), boot=True)


async def test_disk_that_is_added_at_the_path_of_a_deleted_one_is_created(tmp_path: Path) -> None:
    volume = ModelVolume()
    storage = VmStorage(tmp_path, volume, SameLoop())
    await storage.open(VM, Epoch(1), ON_DISK, boot=True)
    del volume.disks["/sql01/data.vhd"]

    added = replace(ON_DISK, disks=(replace(ON_DISK.disks[0], serial=9),), folder=VM)
    await storage.open(VmName("renamed"), Epoch(2), added, boot=True)
    assert list(volume.texts) == ["/sql01/sql01.json"]

    del volume.disks["/sql01/data.vhd"]
    with pytest.raises(Refused, match="no file"):
        await storage.open(VmName("renamed"), Epoch(3), added, boot=True)
