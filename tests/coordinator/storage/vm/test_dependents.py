"""Each operation that changes a file, against each kind of thing that depends on one."""

from dataclasses import replace

import pytest

from coordinator.requests import Declined
from coordinator.storage.vm import dependents, requirements, usage
from coordinator.storage.vm.moves import MoveVmStorage
from coordinator.storage.vm.vhd_files import CopyVhd, DeleteVhdFile
from coordinator.storage.vm.vhd_jobs import ConvertVhd, MergeVhd, ResizeVhd
from coordinator.storage.vm.vhd_mounts import MountVhd
from coordinator.storage.vm.vhds import AddVmDisk, DeleteVhd, RemoveVmDisk
from coordinator.storage.volumes.plans import AddSharedVolume, RemoveSharedVolume
from coordinator.store.database import export_rows
from coordinator.store.interface import pack
from coordinator.vms.checkpoints import workers
from coordinator.vms.checkpoints.plans import CreateCheckpoint
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import DeleteVm, StartVm, StopVm
from coordinator.vms.saving import SaveVm
from protocol.checkpoints.jobs import Job, JobKind
from protocol.checkpoints.tree import Layer, Tree
from protocol.messages import ListedVhd, RemoveFiles
from protocol.messages.volume_listings import HeaderState
from protocol.names import SavedState, VhdKind, VmDisk
from protocol.naming import file_key
from tests.coordinator.storage.clusters import SQL, A, on_volume
from tests.mutants import instead
from tests.support.coordinator.storage_reconciliation import DISK, MIB
from tests.support.coordinator.storage_reconciliation_of_chains import child
from tests.support.coordinator.vm_dependents import Lab, unread_drive

LOOSE, OWN, SPARE = "Volume1/loose.vhd", f"Volume1/{DISK}", "Volume1/spare.vhd"
UNKNOWN = "dependents-unknown"
TORN = ListedVhd("torn.vhd", MIB, kind=VhdKind.DIFFERENCING, header=HeaderState.UNREADABLE)


def differencing_disk(lab, path):
    lab.two.vhds += [child("clone.vhd", path.upper())]
    lab.relist()


def checkpoint(lab, path):
    layer = Layer("1-0.avhd", path.partition("/")[2])
    lab.set_tree(Tree(layers=(layer,), active=(layer.name,)))


def running_vm(lab, path):
    lab.ask(StartVm(SQL))


def saved_state(lab, path):
    lab.ask(StartVm(SQL))
    lab.ask(SaveVm(SQL))


def job(lab, path):
    assert lab.world.ask(ConvertVhd(path, "Volume2/copy.vhd")) is None


def mount(lab, path):
    lab.ask(MountVhd(path, A, True))


def unread_volume(lab, path):
    lab.store(f"disk/{lab.two.id}", is_unread=True)


def unreadable_header(lab, path):
    lab.two.vhds += [TORN]
    lab.relist()


def file_operations(path):
    return [
        ResizeVhd(path, 2 * MIB),
        CopyVhd(SPARE, path, replaces=True),
        CopyVhd(path, "Volume1/renamed.vhd", is_move=True),
        DeleteVhdFile(path),
    ]


ON_LOOSE = [
    *file_operations(LOOSE),
    DeleteVhd(LOOSE),
    AddVmDisk("web", path=LOOSE),
    CreateVm("new", replace(on_volume(), disks=()), A, False, attach=(LOOSE,)),
    MountVhd(LOOSE, A, True),
]
ON_OWN = [*file_operations(OWN), RemoveVmDisk(SQL, 1, delete_file=True)]
BY_VM = [
    StartVm(SQL),
    MoveVmStorage(SQL, "Volume2"),
    CreateCheckpoint(SQL),
]
ALL_ON_OWN = [*ON_OWN, *BY_VM, DeleteVm(SQL)]


@pytest.fixture
def lab():
    return Lab()


@pytest.mark.parametrize(
    ("dependent", "path", "operations", "codes", "named"),
    [
        (differencing_disk, LOOSE, ON_LOOSE, {"vhd-has-children"}, "Volume2/clone.vhd"),
        (differencing_disk, OWN, ON_OWN + BY_VM, {"vhd-has-children"}, "Volume2/clone.vhd"),
        (checkpoint, LOOSE, ON_LOOSE, {"disk-has-checkpoints"}, SQL),
        (checkpoint, OWN, ON_OWN, {"disk-has-checkpoints"}, SQL),
        (running_vm, OWN, [*ON_OWN, DeleteVm(SQL)], {"vm-on"}, SQL),
        (saved_state, OWN, ON_OWN, {"vm-saved"}, SQL),
        (job, LOOSE, ON_LOOSE, {"vhd-busy"}, "copy.vhd"),
        (job, OWN, ALL_ON_OWN, {"vhd-busy", "vm-busy"}, "copy.vhd"),
        (mount, LOOSE, ON_LOOSE, {"vhd-mounted"}, "node a"),
        (unread_volume, OWN, ON_LOOSE + ALL_ON_OWN, {UNKNOWN}, "Volume2"),
        (unread_drive, OWN, ON_LOOSE + ALL_ON_OWN, {UNKNOWN}, "node c"),
        (unreadable_header, OWN, ON_LOOSE + ALL_ON_OWN, {UNKNOWN}, "Volume2/torn.vhd"),
    ],
)
def test_change_is_refused_and_changes_no_row(lab, dependent, path, operations, codes, named):
    dependent(lab, path)
    before = export_rows(lab.state.cache)

    for operation in operations:
        refusal = lab.world.ask(operation)
        assert isinstance(refusal, Declined), operation
        assert refusal.code in codes, operation
        assert named in refusal.message, operation
        if refusal.code == "disk-has-checkpoints":
            assert refusal.is_lab_limit, operation

    assert export_rows(lab.state.cache) == before


@pytest.mark.parametrize("dependent", [differencing_disk, unread_volume, unreadable_header])
def test_nothing_is_merged_into_a_file_that_another_disk_may_need(lab, dependent):
    lab.one.vhds += [child("top.vhd", "/loose.vhd")]
    lab.relist()
    assert workers.may_merge(lab.state, lab.vm)

    dependent(lab, LOOSE)
    assert lab.world.ask(MergeVhd("Volume1/top.vhd")).code in ("vhd-has-children", UNKNOWN)
    dependent(lab, OWN)
    assert not workers.may_merge(lab.state, lab.vm)


def test_mutant_that_takes_unknown_for_nothing_deletes_the_file(lab):
    unread_volume(lab, LOOSE)

    with instead(dependents, "check_known", lambda original: lambda *args: None):
        lab.ask(DeleteVhd(LOOSE))

    assert LOOSE not in lab.detached


def test_removals_and_changes_resume_once_the_volume_is_listed(lab):
    unread_volume(lab, LOOSE)
    lab.ask(DeleteVm(SQL, keep_disks=True))
    assert lab.orders(RemoveFiles) == []

    lab.relist()

    assert lab.orders(RemoveFiles)[-1].keep == (DISK,)
    lab.ask(DeleteVhd(LOOSE))


def test_disk_that_was_written_since_has_no_unknown_child(lab):
    unread_drive(lab, LOOSE)
    lab.ask(CreateVm("new", replace(on_volume(), disks=(VmDisk("", "", MIB),)), A, True))
    lab.ask(StopVm("new"))

    lab.ask(StartVm("new"))

    assert lab.world.vm("new")["state"] == "Online"


def test_unreadable_file_can_be_deleted_and_spares_disks_of_another_size(lab):
    lab.two.vhds += [TORN, replace(TORN, path="torn2.vhd"), ListedVhd("large.vhd", 2 * MIB)]
    lab.relist()

    for path in ("Volume2/large.vhd", "Volume2/torn.vhd", "Volume2/torn2.vhd", LOOSE):
        lab.ask(DeleteVhd(path))

    assert lab.detached == {SPARE}


@pytest.mark.parametrize("header", [HeaderState.NONE, HeaderState.UNREADABLE])
def test_child_whose_header_is_damaged_still_protects_only_its_parent(lab, header):
    differencing_disk(lab, LOOSE)
    lab.two.vhds = [ListedVhd("clone.vhd", 4096, header=header)]

    lab.relist()

    assert lab.world.ask(DeleteVhd(LOOSE)).code == "vhd-has-children"
    lab.ask(DeleteVhd(SPARE))


def test_parent_that_only_the_header_names_is_recorded_and_kept(lab):
    lab.one.vhds[0] = replace(child(DISK, "a:/T/base.vhd"), epochs=((SQL, 1),))

    lab.relist()

    for volume, path in (("a:", "T/base.vhd"), ("a:/t", "BASE.vhd")):
        assert [vhd.vm for vhd in dependents.children(lab.state, VmDisk(volume, path, MIB))] == [
            SQL
        ]


def test_removal_of_a_folder_keeps_a_parent_that_has_no_row(lab):
    differencing_disk(lab, "Volume1/gone/base.vhd")

    row = lab.state.cache.disks[lab.one.id]
    assert usage.files_to_keep(lab.state, row, "Gone") == (file_key("gone/base.vhd"),)


def test_volume_with_a_mounted_disk_is_not_removed(lab):
    lab.two.vhds += [ListedVhd("data.vhd", MIB)]
    lab.relist()
    mount(lab, "Volume2/data.vhd")

    assert lab.world.ask(RemoveSharedVolume("Volume2")).code == "vhd-mounted"


def test_disk_that_may_hold_a_lost_parent_is_not_formatted(lab):
    lab.ask(RemoveSharedVolume("Volume2"))
    lab.one.vhds += [child("clone.vhd", "Volume2/base.vhd")]
    lab.relist()
    unread_volume(lab, "")

    refusal = lab.world.ask(AddSharedVolume("Cluster Disk 2", force=True))

    assert refusal.code == UNKNOWN
    assert "Volume1/clone.vhd" in refusal.message
    lab.ask(AddSharedVolume("Cluster Disk 2"))
    lab.ask(DeleteVhd(LOOSE))


def test_vm_without_disks_waits_until_its_restored_drive_is_listed():
    lab = Lab()
    spec = replace(on_volume(), disks=(), home="c:/VMs")
    unread_drive(lab, "")
    assert not requirements.volume_blocker(lab.state, spec)

    lab.state.reconciled_volumes.discard("c:")

    assert "not listed" in requirements.volume_blocker(lab.state, spec)


def test_layer_of_a_vm_that_is_listed_as_detached_is_kept_and_leaves_the_list():
    lab, path = Lab(), f"{SQL}/checkpoints/1-0.avhd"
    checkpoint(lab, OWN)
    lab.one.vhds.append(ListedVhd(path, MIB))
    row = replace(next(iter(lab.state.cache.detached_vhds.values())), path=path)
    lab.world.store._write([(row.key, pack(row.data()))])
    lab.state.cache.apply_row(lab.world.store.get(row.key))

    answer = lab.world.ask(DeleteVhdFile(f"Volume1/{path}"))
    assert answer.code == "disk-has-checkpoints"
    assert answer.is_lab_limit
    lab.relist()
    assert usage.vhd_at(lab.state, "Volume1", path) is None


def test_outdated_checkpoints_are_read_although_the_disk_has_become_a_parent(lab):
    differencing_disk(lab, OWN)
    vm = lab.state.cache.vms[SQL]
    vm = replace(vm, checkpoints=replace(vm.checkpoints, is_stale=True))

    assigned = workers.with_job(lab.state, vm, Job(1, JobKind.MERGE, 0))

    assert not isinstance(assigned, Declined)
    assert not workers.may_merge(lab.state, assigned)


def test_refusal_to_copy_the_disk_of_a_saved_vm_is_a_sentence():
    lab = Lab()
    saved = replace(lab.vm, spec=replace(lab.vm.spec, saved=SavedState(1)))
    lab.store(f"vm/{SQL}", **saved.data())

    refusal = dependents.check_copyable(lab.state, usage.Vhd(saved.spec.disks[0], SQL))

    assert refusal.code == "vm-saved"
    assert f"changing or copying Volume1/{DISK}" in refusal.message
