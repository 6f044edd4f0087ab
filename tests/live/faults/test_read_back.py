"""The checker reads back every kind of disk, wherever it is and whatever has failed."""

import contextlib
import mmap
import struct

import pytest

from agent.guests.checksummed_blocks import ENTRY
from hvlab import Failed, Lab, Violated
from hvlab._plugin.names import UNCHECKED
from hvlab._plugin.notes import take_notes
from tests.live.faults.checked_labs import LEDGER, TOPOLOGY, works


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))


def unchecked():
    return [text for kind, text in take_notes() if kind == UNCHECKED]


def unchecked_disks():
    return [text for text in unchecked() if text.startswith("I4")]


async def test_every_kind_of_disk_is_read_back():
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        await lab.create_vm("Fixed VM", disk="8MiB", workload="database:rate=50/s")
        await lab.create_vm("huge", **LEDGER | {"disk": "100GiB"}, dynamic_disks=True)
        await lab.create_vm("layered", checkpoints=["first", "second"], **LEDGER)
        await lab.create_vm("local", node="node1", no_ha=True, **LEDGER)
        await works(lab, "local")
        await lab.run("vm", "move-storage", "local", "--to", "node1:/VMs")
        await lab.run("vm", "stop", "huge")
        await lab.run("checkpoint", "delete", "layered", "second")

    assert not unchecked()


async def test_disks_are_read_back_without_a_leader_and_a_san():
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        await lab.create_vm("vm", **LEDGER)
        await works(lab, "vm")
        await lab.fault("kill", "san")
        await lab.fault("kill", "coordinator")

    assert not unchecked_disks()


async def test_disks_that_the_user_took_away_are_no_loss_and_no_surprise():
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        for vm in ("deleted", "swapped", "restored"):
            await lab.create_vm(vm, volume="Volume1", disks=["8MiB", "8MiB"], workload="ledger")
            await works(lab, vm)
            await lab.run("vm", "stop", vm)
        await lab.run("vm", "delete", "deleted")
        await lab.run("vm", "remove-disk", "swapped", "1")
        await lab.run(
            "vhd", "copy", "Volume1/restored/disk2.vhd", "Volume1/restored/disk1.vhd", "--force"
        )
        for vm in ("swapped", "restored"):
            await lab.run("vm", "start", vm)
            await works(lab, vm)

    assert not unchecked()


async def test_disks_are_followed_through_renames_and_a_removed_role():
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        for vm in ("db", "new"):
            await lab.create_vm(vm, node="node1", volume="Volume1", **LEDGER)
            await works(lab, vm)
        await lab.run("vm", "rename", "db", "old")
        await lab.run("vm", "rename", "new", "db")
        await lab.migrate("db", to="node2")
        await lab.run("vm", "remove-role", "old")
        await works(lab, "db")

    assert not unchecked()


async def test_one_changed_bit_on_the_lun_fails_the_test():
    async def flip_a_bit(lab):
        await lab.create_vm("vm", volume="Volume1", **LEDGER)
        await works(lab, "vm")
        image = lab.logs.parent / "san/luns/d1.img"
        with image.open("r+b") as file, mmap.mmap(file.fileno(), 0) as lun:
            lun[lun.find(ENTRY.to_bytes(8, "little")) + 100] ^= 1

    with pytest.raises(Violated, match="block 0 of disk 1 of vm"):
        async with Lab(topology=TOPOLOGY, check=True) as lab:
            await flip_a_bit(lab)


async def test_loss_in_a_restored_disk_is_found_by_the_workload_and_the_read_back():
    async def restore_and_damage(lab):
        await lab.create_vm("vm", volume="Volume1", seed=7, **LEDGER)
        await works(lab, "vm", steps=20)
        await lab.run("vm", "stop", "vm")
        await lab.run("vhd", "copy", "Volume1/vm/disk1.vhd", "Volume1/backup.vhd")
        await lab.run("vhd", "copy", "Volume1/backup.vhd", "Volume1/vm/disk1.vhd", "--force")
        image = lab.logs.parent / "san/luns/d1.img"
        with image.open("r+b") as file, mmap.mmap(file.fileno(), 0) as lun:
            while (at := lun.find(struct.pack("<3Q", ENTRY, 7, 2), 0)) >= 0:  # entry 2
                lun[at] = 0
        with contextlib.suppress(Failed):
            await lab.run("vm", "start", "vm")
        await lab.expect(lambda now: now.vms["vm"].state == "Failed")

    with pytest.raises(Violated, match="gap after entry 1") as raised:
        async with Lab(topology=TOPOLOGY, check=True) as lab:
            await restore_and_damage(lab)

    assert "and 1 more" in str(raised.value)  # the block that was read back


async def test_writes_in_an_applied_checkpoint_are_read_back():
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        await lab.create_vm("vm", **LEDGER)
        await works(lab, "vm")
        await lab.run("vm", "stop", "vm")
        await lab.run("checkpoint", "create", "vm", "stopped")
        await lab.run("checkpoint", "apply", "vm", "stopped")

    assert not unchecked_disks()
