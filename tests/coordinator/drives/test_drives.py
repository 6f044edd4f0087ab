"""Slots, controllers, generations and the boot order, through the coordinator's requests."""

from dataclasses import replace

import pytest

from coordinator.drives import firmware, slots
from coordinator.requests import Accepted
from coordinator.storage.vm.vhd_jobs import CreateVhd
from coordinator.storage.vm.vhds import AddVmDisk, RemoveVmDisk
from coordinator.store.rows import VmRow
from coordinator.vms.create_request import CreateVm
from coordinator.vms.drives import AddDvdDrive, RemoveDrive, RemoveScsiController, SetDrive
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.reconfigure import SetVm
from protocol.names import VmDisk
from protocol.vm_settings.drives import Bus, DvdDrive, HardDrive, Slot, parse_slot
from protocol.vm_settings.table import StoredSettings
from tests.coordinator.builders import spec
from tests.coordinator.storage.clusters import SQL, V1, A, shared

SIZE = 1 << 20
NO_POLICY = (("qos_policy_id", "00000000-0000-0000-0000-000000000000"),)


def slot(text):
    choice = parse_slot(text)
    return Slot(choice.bus, choice.controller, choice.location)


class Vm:
    """A VM that is off, with `disks` disks."""

    def __init__(self, disks=0, **settings):
        self.world, *_ = shared()
        new = replace(spec(), home=V1, disks=(VmDisk(V1, "", SIZE),) * disks)
        self.do(CreateVm(SQL, new, A, False, settings=StoredSettings(**settings)))

    def do(self, *requests):
        for request in requests:
            answer = self.world.ask(request)
            assert isinstance(answer, Accepted), answer

    def refusal(self, request):
        before = self.row
        code = self.world.ask(request).code
        assert self.row == before
        return code

    @property
    def row(self):
        return VmRow.read(self.world.row(f"vm/{SQL}"))

    @property
    def slots(self):
        return " ".join(map(str, slots.used_slots(self.row.spec, self.row.settings)))

    @property
    def boot(self):
        return " ".join(firmware.boot_devices(self.row.spec, self.row.settings))


def disk_at(text):
    return AddVmDisk(SQL, SIZE, slot=parse_slot(text))


def test_disks_in_the_usual_order_store_no_slots_and_move_up_when_removed_by_number():
    vm = Vm(disks=2)
    vm.do(AddVmDisk(SQL, SIZE))
    assert vm.slots == "IDE:0:0 SCSI:0:0 SCSI:0:1"

    vm.do(RemoveVmDisk(SQL, 1))

    assert vm.slots == "IDE:0:0 SCSI:0:0"
    assert [disk.drive for disk in vm.row.spec.disks] == [None, None]


def test_removing_a_drive_by_slot_leaves_a_gap_that_the_next_disk_fills():
    vm = Vm(disks=3)

    vm.do(RemoveDrive(SQL, slot("SCSI:0:0")))
    assert vm.slots == "IDE:0:0 SCSI:0:1"

    vm.do(AddVmDisk(SQL, SIZE), disk_at("IDE"), AddDvdDrive(SQL))
    assert vm.slots == "IDE:0:0 SCSI:0:1 SCSI:0:0 IDE:0:1 IDE:1:0"


@pytest.mark.parametrize(
    ("request_", "code"),
    [
        (disk_at("IDE:0:0"), "slot-in-use"),
        (disk_at("IDE:0:2"), "bad-drive"),
        (disk_at("IDE:2"), "bad-drive"),
        (disk_at("SCSI:0:64"), "bad-drive"),
        (disk_at("SCSI:1:0"), "bad-drive"),
        (AddDvdDrive(SQL, parse_slot("SCSI")), "bad-drive"),
        (AddDvdDrive(SQL, iso=r"D:\a.iso"), "bad-iso"),
        (AddDvdDrive(SQL, iso=r"C:\..\a.iso"), "bad-iso"),
        (AddDvdDrive(SQL, iso="/srv/a.img"), "bad-iso"),
        (SetDrive(SQL, slot("SCSI:0:0"), parse_slot("IDE:0:0")), "slot-in-use"),
        (SetDrive(SQL, slot("SCSI:0:9"), parse_slot("IDE")), "unknown-drive"),
        (SetDrive(SQL, slot("SCSI:0:0"), path=""), "bad-drive"),
        (
            SetDrive(SQL, slot("IDE:0:0"), settings=(("persistent_reservations", True),)),
            "bad-drive",
        ),
        (
            SetDrive(SQL, slot("IDE:0:0"), settings=(("minimum_iops", 9), ("maximum_iops", 8))),
            "bad-drive",
        ),
        (SetDrive(SQL, slot("IDE:0:0"), settings=(("maximum_iops", 8),)), "not-emulated"),
        (AddVmDisk(SQL, SIZE, settings=(("persistent_reservations", True),)), "not-emulated"),
        (RemoveScsiController(SQL, 0), "slot-in-use"),
        (RemoveScsiController(SQL, 1), "unknown-controller"),
        (SetVm(SQL, {"scsi_controllers": 0}), "bad-drive"),
        (SetVm(SQL, {"secure_boot": True}), "wrong-generation"),
        (SetVm(SQL, {"generation": 2}), "fixed-setting"),
        (SetVm(SQL, {"boot_order": "CD,IDE"}), "bad-boot-order"),
        (SetVm(SQL, {"boot_order": "CD,CD,IDE,Floppy"}), "bad-boot-order"),
    ],
)
def test_invalid_change_to_a_generation_1_vm_is_refused(request_, code):
    assert Vm(disks=2).refusal(request_) == code


def test_vm_takes_four_ide_drives_and_256_scsi_drives():
    settings = StoredSettings(scsi_controllers=4)
    disks = tuple(VmDisk(V1, "", SIZE, drive=HardDrive(slot)) for slot in slots.all_slots(settings))
    full = replace(spec(), disks=disks)

    assert (len(disks), slots.check(full, settings)) == (260, None)
    assert slots.free_slot(full, settings, parse_slot("SCSI"), is_dvd=False).code == "slot-in-use"
    assert slots.check(replace(full, dvds=(DvdDrive(Slot(Bus.IDE, 1, 0)),)), settings) is not None


def test_generation_2_has_only_scsi_and_vhdx():
    vm = Vm(disks=1, generation=2)
    vm.do(AddDvdDrive(SQL), AddVmDisk(SQL, SIZE), CreateVhd("Volume1/old.vhd", SIZE))

    assert vm.slots == "SCSI:0:0 SCSI:0:2 SCSI:0:1"
    assert [disk.path for disk in vm.row.spec.disks] == ["sql01/disk1.vhdx", "sql01/disk2.vhdx"]
    assert vm.refusal(disk_at("IDE")) == "bad-drive"
    assert vm.refusal(AddVmDisk(SQL, path="Volume1/old.vhd")) == "wrong-generation"
    assert vm.refusal(SetDrive(SQL, slot("SCSI:0:0"), path="Volume1/old.vhd")) == "wrong-generation"


def test_dvd_drives_of_a_generation_2_vm_without_disks_take_the_first_free_slots():
    vm = Vm(generation=2)

    vm.do(AddDvdDrive(SQL), AddDvdDrive(SQL))

    assert vm.slots == "SCSI:0:0 SCSI:0:1"


def test_boot_order_follows_drives_that_are_moved_added_and_removed():
    vm = Vm(disks=2, generation=2, scsi_controllers=3)
    vm.do(SetVm(SQL, {"boot_order": "scsi:0:1, network:1"}))
    assert vm.refusal(SetVm(SQL, {"boot_order": "SCSI:0:7"})) == "bad-boot-order"

    vm.do(SetDrive(SQL, slot("SCSI:0:1"), parse_slot("SCSI:2:5")), AddDvdDrive(SQL))
    assert vm.boot == "SCSI:2:5 Network:1 SCSI:0:1"

    vm.do(RemoveScsiController(SQL, 1), RemoveDrive(SQL, slot("SCSI:0:1")))
    assert (vm.boot, vm.slots) == ("SCSI:1:5 Network:1", "SCSI:0:0 SCSI:1:5")
    assert vm.row.settings.scsi_controllers == 2


def test_drive_that_gets_another_disk_keeps_its_place_and_the_old_file():
    vm = Vm(disks=2)
    vm.do(CreateVhd("Volume1/new.vhd", SIZE))

    vm.do(SetDrive(SQL, slot("IDE:0:0"), path="Volume1/new.vhd", settings=NO_POLICY))

    first, second = vm.row.spec.disks
    assert (first.path, first.drive) == ("new.vhd", HardDrive(slot("IDE:0:0"), **dict(NO_POLICY)))
    assert second.path == "sql01/disk2.vhd"
    detached = vm.world.core.state.cache.detached_vhds.values()
    assert [vhd.path for vhd in detached] == ["sql01/disk1.vhd"]


def test_running_vm_takes_a_disc_and_stored_settings_but_no_other_drives():
    vm = Vm(disks=1)
    vm.do(StartVm(SQL))
    vm.world.after(2)

    vm.do(SetDrive(SQL, None, path="/srv/a.iso"))
    vm.do(SetDrive(SQL, slot("IDE:0:0"), settings=NO_POLICY))

    assert vm.row.spec.dvds == (DvdDrive(slot("IDE:1:0"), "/srv/a.iso"),)
    for request in (
        AddDvdDrive(SQL),
        RemoveDrive(SQL, slot("IDE:1:0")),
        RemoveDrive(SQL, slot("IDE:0:0")),
        SetDrive(SQL, slot("IDE:1:0"), parse_slot("IDE:1:1")),
        RemoveScsiController(SQL, 0),
        SetVm(SQL, {"boot_order": "IDE,CD,Floppy,LegacyNetworkAdapter"}),
    ):
        assert vm.refusal(request) == "vm-on", request


def test_iso_on_a_share_and_removal_of_a_used_controller_are_lab_limits():
    world = Vm(disks=2).world
    assert world.ask(AddDvdDrive(SQL, iso=r"\\files\isos\a.iso")).is_lab_limit
    assert world.ask(RemoveScsiController(SQL, 0)).is_lab_limit


@pytest.mark.parametrize("change", [{"path": "Volume1/new.vhd"}, {"to": parse_slot("SCSI:0:5")}])
def test_change_to_a_drive_of_a_running_vm_is_a_lab_limit_only_on_scsi(change):
    vm = Vm(disks=2)
    vm.do(CreateVhd("Volume1/new.vhd", SIZE), StartVm(SQL))
    assert vm.world.ask(SetDrive(SQL, slot("SCSI:0:0"), **change)).is_lab_limit
    assert not vm.world.ask(SetDrive(SQL, slot("IDE:0:0"), **change)).is_lab_limit
