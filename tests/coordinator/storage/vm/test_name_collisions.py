"""VMs whose names differ only in case cannot be created, and a stored pair does no harm."""

from dataclasses import replace

import pytest

from coordinator.requests import Accepted
from coordinator.storage.vm import files, namesakes
from coordinator.storage.vm.moves import CancelStorageMove, MoveVmStorage
from coordinator.vms import vm_checks
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import DeleteVm
from coordinator.vms.transfers import ImportVm
from protocol.names import VmDisk
from protocol.naming import file_key
from tests.coordinator.storage.clusters import SQL, V1, A, on_volume
from tests.mutants import instead
from tests.support.coordinator.vm_delete_cleanup import with_deleted
from tests.support.coordinator.vm_moves import V2, with_two_volumes


def create(name, volume=V1, start=False):
    disks = (VmDisk(volume, f"{name}/disk1.vhd", 1 << 20),)
    return CreateVm(name, replace(on_volume(), disks=disks, home=volume), A, start)


def without(module, check):
    return instead(module, check, lambda original: lambda *args, **named: None)


def store_namesake(world, volume):
    """Create SQL01 beside sql01, without the checks that 0.1.0 did not have."""
    with (
        without(vm_checks, "check_name_free"),
        without(namesakes, "check_folder_free"),
        instead(namesakes, "choose_folder", lambda original: lambda state, vm: vm),
        without(files, "check_path_free"),
    ):
        assert isinstance(world.ask(create("SQL01", volume)), Accepted)


def removed(san):
    return {(disk, file_key(vm)) for _, disk, vm, _ in san.removed}


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("Web", "wEB"),
        ("Caf\u00e9 1", "CAFE\u0301 1"),
        ("x", "configuration X"),
        ("Configuration x", "X"),
    ],
)
def test_a_name_that_clashes_is_refused_by_create_and_import(first, second):
    world, _, _ = with_two_volumes()
    assert isinstance(world.ask(create(first)), Accepted)

    for request in (create(second, V2), ImportVm(create(second, V2), "/srv/export")):
        refusal = world.ask(request)
        assert (refusal.status, refusal.code) == (409, "vm-exists")
        assert repr(first) in refusal.message


def delete_one_of_a_pair():
    world, san, _ = with_two_volumes()
    store_namesake(world, V1)
    assert isinstance(world.ask(DeleteVm("SQL01")), Accepted)
    world.after(10)
    assert world.row("deleted/SQL01")["files"] == []
    return removed(san)


def test_deleting_one_of_two_case_variants_keeps_shared_folder():
    assert delete_one_of_a_pair() == set()


def test_mutant_that_ignores_case_variants_removes_shared_folder():
    with without(namesakes, "sharing_folder"):
        assert delete_one_of_a_pair()


def test_deleting_case_variant_on_other_volume_removes_its_folder():
    world, san, (_, second) = with_two_volumes()
    store_namesake(world, V2)
    world.ask(DeleteVm("SQL01"))
    world.after(10)
    assert removed(san) == {(second, "SQL01")}


def test_files_do_not_move_into_the_folder_of_a_namesake():
    world, san, _ = with_two_volumes()
    store_namesake(world, V2)
    answer = world.ask(MoveVmStorage(SQL, V2))
    assert answer.code == "file-exists"
    assert answer.is_lab_limit

    with without(namesakes, "check_folder_free"), without(files, "check_path_free"):
        assert isinstance(world.ask(MoveVmStorage(SQL, V2)), Accepted)  # left open by 0.1.0
    assert isinstance(world.ask(CancelStorageMove(SQL)), Accepted)
    world.after(30)
    assert removed(san) == set()


def test_case_variant_of_deleted_vm_waits_for_cleanup_and_continues_epochs():
    world, san, _ = with_deleted("it is busy")
    assert world.ask(create("SQL01")).code == "files-remain"

    san.cannot_remove = ""
    world.after(5)
    assert isinstance(world.ask(create("SQL01", start=True)), Accepted)
    assert world.row("vm/SQL01")["epoch"] > world.row("deleted/sql01")["epoch"]
