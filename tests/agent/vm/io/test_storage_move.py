"""The files of a VM move while its guest, in a real worker, writes a ledger."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from agent.actions import MirrorStorage
from agent.events import MirrorFailed, MirrorProgressed, MirrorSynced, VmDiskRecovered
from protocol.errors import Refused
from protocol.names import AttemptId, Epoch, Hold, VmDisk, VmName, VolumeName
from tests.agent.guests.ledger_entries import read_entries
from tests.agent.io.machine import VM, A, E, Machine
from tests.agent.storage.vdisk.io.volume_model import ModelVhd, ModelVolume
from tests.agent.vm.io.disk_machines import (
    DATA,
    DISK_BYTES,
    LEDGER,
    NEXT,
    WORK,
    more,
    moved,
    nodes,
    on_disk,
    pages,
    pause_guest,
    until,
    with_guest,
)

V2 = VolumeName("Volume2")
THERE = replace(LEDGER, disks=(VmDisk(V2, DATA, DISK_BYTES),), home=V2)
MOVE = MirrorStorage(VM, E, 1, THERE)
NEW = f"{V2}{DATA}"


class TwoVolumes(ModelVolume):
    """A model volume that stores Volume2's files under a path prefix."""

    full = ""
    """Why Volume2 takes no new disk."""

    def at(self, volume: VolumeName, path: str) -> str:
        return f"{V2}{path}" if volume == V2 else path

    async def open_vhd(
        self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch, writable=True, **_
    ) -> ModelVhd:
        return await super().open_vhd(volume, self.at(volume, path), vm, epoch)

    async def make_vhd(self, volume: VolumeName, path: str, size_bytes: int, *_) -> None:
        if volume == V2 and self.full:
            raise Refused(self.full)
        await super().make_vhd(volume, self.at(volume, path), size_bytes)

    async def exists(self, volume: VolumeName, path: str) -> bool:
        return await super().exists(volume, self.at(volume, path))

    async def read_text(self, volume: VolumeName, path: str) -> str | None:
        return await super().read_text(volume, self.at(volume, path))

    async def write_text(self, volume: VolumeName, path: str, text: str) -> None:
        await super().write_text(volume, self.at(volume, path), text)


@asynccontextmanager
async def ledger(tmp_path: Path) -> AsyncIterator[tuple[Machine, Machine, TwoVolumes]]:
    volumes = TwoVolumes()
    async with nodes(tmp_path, volume=volumes) as (here, there, _):
        await with_guest(here, LEDGER)
        await more(here, 100)
        yield here, there, volumes


def assert_has_all(here: Machine, volumes: TwoVolumes, path: str) -> None:
    acknowledged, stable = read_entries(pages(here), WORK), on_disk(volumes, path)
    assert [entry.sequence for entry in acknowledged] == list(
        range(1, acknowledged[-1].sequence + 1)
    )
    assert all(stable[entry.sequence] == entry for entry in acknowledged)


async def test_source_and_mirror_have_every_entry_after_sync(tmp_path: Path) -> None:
    async with ledger(tmp_path) as (here, _, volumes):
        here.vms.mirror(MOVE)
        copied = await here.wait_for(MirrorProgressed)
        await here.wait_for(MirrorSynced)
        await more(here, 100)
        await pause_guest(here, E, Hold.OPERATOR)

        assert (copied.move, copied.total_bytes) == (1, DISK_BYTES)
        assert volumes.disks[DATA] == volumes.disks[NEW]
        assert_has_all(here, volumes, NEW)
        assert volumes.texts[f"{V2}/{VM}/{VM}.json"]


async def test_guest_writes_only_to_new_disk_after_switch(tmp_path: Path) -> None:
    async with ledger(tmp_path) as (here, _, volumes):
        here.vms.mirror(MOVE)
        await here.wait_for(MirrorSynced)
        here.vms.switch_storage(VM, 1, THERE)
        await until(lambda: volumes.open_count == 1)
        before = bytes(volumes.disks[DATA])
        await more(here, 200)
        await pause_guest(here, E, Hold.OPERATOR)

        assert bytes(volumes.disks[DATA]) == before
        assert_has_all(here, volumes, NEW)


@pytest.mark.parametrize("late", [False, True])
async def test_aborted_mirror_is_closed_and_guest_continues_on_old_disk(
    tmp_path: Path, late: bool
) -> None:
    async with ledger(tmp_path) as (here, _, volumes):
        here.vms.mirror(MOVE)
        if late:
            await here.wait_for(MirrorSynced)
        here.vms.leave_mirror(VM, 1)
        await more(here, 200)
        await until(lambda: volumes.open_count == 1)
        await pause_guest(here, E, Hold.OPERATOR)

        assert_has_all(here, volumes, DATA)


async def test_destination_create_failure_is_reported_and_next_move_succeeds(
    tmp_path: Path,
) -> None:
    async with ledger(tmp_path) as (here, _, volumes):
        volumes.full = "Volume2 is full."
        here.vms.mirror(MOVE)
        assert await here.wait_for(MirrorFailed) == MirrorFailed(VM, 1, "Volume2 is full.")
        here.vms.leave_mirror(VM, 1)
        volumes.full = ""
        here.vms.mirror(replace(MOVE, move=2))
        assert await here.wait_for(MirrorSynced) == MirrorSynced(VM, 2)
        here.vms.leave_mirror(VM, 2)
        await until(lambda: volumes.open_count == 1)


async def test_the_folder_of_another_vm_is_not_touched(tmp_path: Path) -> None:
    async with ledger(tmp_path) as (here, _, volumes):
        volumes.texts[f"{V2}/{VM}/{VM}.json"] = '{"name": "sql01", "seed": 8}'
        here.vms.mirror(MOVE)
        failed = await here.wait_for(MirrorFailed)

        assert "already exists" in failed.reason
        assert NEW not in volumes.disks


async def test_a_vm_that_ends_while_its_files_move_leaves_nothing_open(tmp_path: Path) -> None:
    async with ledger(tmp_path) as (here, _, volumes):
        here.vms.mirror(MOVE)
        await here.wait_for(MirrorSynced)
        await here.vms.destroy(VM)

        assert volumes.open_count == 0


async def test_vm_can_live_migrate_after_storage_move(tmp_path: Path) -> None:
    async with ledger(tmp_path) as (here, there, volumes):
        here.vms.mirror(MOVE)
        await here.wait_for(MirrorSynced)
        here.vms.switch_storage(VM, 1, THERE)
        await until(lambda: volumes.open_count == 1)
        await moved(here, there, THERE, E, AttemptId(A))
        await pause_guest(there, NEXT, Hold.OPERATOR)

        assert_has_all(there, volumes, NEW)


async def test_epoch_change_during_storage_move_applies_after_switch(
    tmp_path: Path,
) -> None:
    async with ledger(tmp_path) as (here, _, volumes):
        here.vms.mirror(MOVE)
        await here.wait_for(MirrorSynced)
        here.vms.set_holds(VM, NEXT, Hold.NONE)
        here.vms.switch_storage(VM, 1, THERE)
        await here.wait_for(VmDiskRecovered)
        await until(lambda: volumes.open_count == 1)
        await more(here, 100)
        await pause_guest(here, NEXT, Hold.OPERATOR)

        assert_has_all(here, volumes, NEW)
