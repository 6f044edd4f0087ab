"""Changing a VM's role, settings, name and virtual disks, and moving it while it is off."""

from dataclasses import replace

import pytest

from coordinator.leadership.db_encoder import DatabaseEncoder
from coordinator.migration.migrate_request import MigrateVm
from coordinator.status.storage import vhds_of
from coordinator.storage.vm import namesakes, usage
from coordinator.storage.vm.moves import CancelStorageMove, MoveVmStorage
from coordinator.storage.vm.vhd_jobs import CreateVhd
from coordinator.storage.vm.vhds import AddVmDisk, DeleteVhd, RemoveVmDisk
from coordinator.storage.volumes.plans import AddSharedVolume
from coordinator.store import database
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import SetGroup
from coordinator.vms.lifecycle import DeleteVm, StartVm, StopVm
from coordinator.vms.reconfigure import MoveStoppedVm, RenameVm, SetVm
from coordinator.vms.roles import SetVmRole
from protocol.messages import (
    CancelTransfer,
    RemoveFiles,
    TransferEnded,
    TransferFiles,
    TransferProgress,
)
from protocol.names import NO_VOLUME, SavedState, Verify, VmDisk, Workload
from protocol.vm_settings.drives import Bus, SlotChoice
from tests.coordinator.builders import spec
from tests.coordinator.driver import another
from tests.coordinator.storage.clusters import DETECTED_S, SQL, A, B, shared
from tests.mutants import instead
from tests.support.coordinator.vms_vm_changes import accept, cache_of, refuse, row

MIB = 1 << 20
WITH_DISK = replace(spec(), disks=(VmDisk(NO_VOLUME, "", MIB),))


@pytest.fixture
def world():
    world, world.san, _ = shared()
    accept(world, AddSharedVolume("Cluster Disk 2"))
    world.after(5)
    return world


def create(world, name=SQL, start=False, **more):
    on_volume = replace(WITH_DISK, home="Volume1", disks=(VmDisk("Volume1", "", MIB),))
    accept(world, CreateVm(name, spec() if more.get("local") else on_volume, A, start, **more))


def paths(world, name=SQL):
    return [disk.path for disk in row(world, name).spec.disks]


def removals(world):
    sent = [send.message for send in world.sent(RemoveFiles)]
    return {(message.vm, message.keep, message.is_file) for message in sent}


def vhds(world):
    state = world.core.snapshot().state
    numbered = vhds_of(state, list(state.cache.vms.values()), detached=True)
    return {vhd["path"]: vhd["vm"] for _, vhd in numbered}


def test_vm_without_role_does_not_fail_over_until_it_is_made_highly_available(world):
    create(world, start=True, clustered=False)
    assert refuse(world, MigrateVm(SQL, B, "2008r2", Verify.OFF)).code == "not-highly-available"
    status = world.core.snapshot().status
    assert (status["groups"], [vm["name"] for vm in status["unclustered"]]) == ([], [SQL])
    world.die("a")
    world.after(DETECTED_S + 20)
    assert (row(world).owner, row(world).live) == (A, False)
    assert "not clustered" in row(world).waiting

    report = accept(world, SetVmRole(SQL, True))
    warnings = [check for check in report["checks"] if check["result"] == "Warning"]
    assert row(world).live
    assert row(world).owner != A
    assert not [check for check in warnings if check["name"] != "Nodes"]
    assert refuse(world, SetVmRole(SQL, True)).code == "already-clustered"


def test_report_names_the_nodes_that_could_not_run_the_vm(world):
    create(world, clustered=False)
    world.disconnect("c")
    report = accept(world, SetVmRole(SQL, True))
    (warning,) = (check for check in report["checks"] if check["result"] == "Warning")
    assert (report["result"], warning["name"]) == ("Warning", "Nodes")
    assert warning["message"].endswith(": c.")


def test_removing_the_role_keeps_the_vm_running_and_drops_the_group_settings(world):
    create(world, start=True)
    accept(world, SetGroup(SQL, (("PreferredOwners", ["b"]),)))
    before = row(world)
    accept(world, SetVmRole(SQL, False))
    assert row(world) == replace(before, clustered=False)
    assert world.store.get(f"group/{SQL}").value is None
    assert refuse(world, SetVmRole(SQL, False)).code == "not-clustered"


def test_local_vm_gets_neither_role_nor_disk(world):
    create(world, local=True, clustered=False)
    for request in (SetVmRole(SQL, True), AddVmDisk(SQL, MIB)):
        refusal = refuse(world, request)
        assert refusal.code == "local-storage"
        assert "node a" in refusal.message
        assert refusal.is_lab_limit == isinstance(request, AddVmDisk)
        assert "move-storage" in refusal.message


@pytest.mark.parametrize(
    "change",
    [
        SetVm(SQL, {"memory": 8 * MIB}),
        SetVm(SQL, {"processor_count": 2}),
        AddVmDisk(SQL, MIB, slot=SlotChoice(Bus.IDE)),
        RemoveVmDisk(SQL, 1),
    ],
)
def test_changes_need_a_vm_that_is_off(world, change):
    create(world, start=True)
    assert refuse(world, change).code == "vm-on"
    accept(world, SetVm(SQL, {"notes": "any time"}))
    accept(world, StopVm(SQL))
    accept(world, change)


def test_settings_are_applied_together_or_not_at_all(world):
    create(world)
    before = row(world)
    assert refuse(world, SetVm(SQL, {"memory": MIB + 1, "notes": "x"})).code == "bad-memory"
    assert refuse(world, SetVm(SQL, {"memory": 1 << 50})).code == "too-large"
    assert refuse(world, SetVm(SQL, {"memory": 8 * MIB, "switch": "nowhere"})).code == "no-switch"
    assert row(world) == before


def test_saved_vm_keeps_its_hardware_but_can_be_renamed(world):
    create(world)
    cache, saved = cache_of(world), replace(row(world).spec, saved=SavedState(1))
    key = f"vm/{SQL}"
    cache.apply(key, cache.revision(key), replace(row(world), spec=saved).data())
    for change in (SetVm(SQL, {"memory": 8 * MIB}), AddVmDisk(SQL, MIB), RemoveVmDisk(SQL, 1)):
        assert refuse(world, change).code == "vm-saved"
    accept(world, RenameVm(SQL, "orders"))
    assert row(world, "orders").spec.saved == SavedState(1)


def test_rename_keeps_folder_and_group_settings(world):
    create(world)
    create(world, "web01")
    accept(world, SetGroup(SQL, (("PreferredOwners", ["b"]),)))
    for name, code in (("WEB01", "vm-exists"), ("..", "bad-name"), ("Cluster Group", "bad-name")):
        assert refuse(world, RenameVm(SQL, name)).code == code
    accept(world, RenameVm(SQL, "SQL01"))
    accept(world, RenameVm("SQL01", "orders"))
    assert (row(world, "orders").folder, paths(world, "orders")) == (SQL, ["sql01/disk1.vhd"])
    assert world.row("group/orders")["settings"] == {"PreferredOwners": ["b"]}
    assert not removals(world)


def test_later_vm_of_the_old_name_has_its_own_folder_and_higher_epochs(world):
    create(world, start=True)
    accept(world, StopVm(SQL))
    accept(world, RenameVm(SQL, "orders"))
    create(world, start=True)
    assert (paths(world), row(world).epoch) == (["sql01-2/disk1.vhd"], 2)
    accept(world, StopVm(SQL))
    accept(world, DeleteVm(SQL))
    assert removals(world) == {("sql01-2", (), False)}

    accept(world, RenameVm("orders", SQL))
    assert (row(world).spec.folder, row(world).epoch) == ("", 2)
    accept(world, RenameVm(SQL, "orders"))
    accept(world, DeleteVm("orders"))
    assert removals(world) == {("sql01-2", (), False), (SQL, (), False)}


def test_detached_disk_survives_its_vm_and_a_database_copy(world):
    create(world)
    accept(world, AddVmDisk(SQL, MIB))
    accept(world, RemoveVmDisk(SQL, 1))
    accept(world, AddVmDisk(SQL, MIB))
    assert paths(world) == ["sql01/disk2.vhd", "sql01/disk3.vhd"]
    accept(world, DeleteVm(SQL))
    assert removals(world) == {(SQL, ("sql01/disk1.vhd",), False)}
    copy = database.deserialize(DatabaseEncoder().encode(cache_of(world)), 1, 1)
    assert [vhd.path for vhd in copy.cache.detached_vhds.values()] == ["sql01/disk1.vhd"]

    create(world)
    assert paths(world) == ["sql01/disk2.vhd"]
    create(world, "web01", attach=(r"c:\clusterstorage\volume1\SQL01\disk1.vhd",))
    assert paths(world, "web01") == ["sql01/disk1.vhd", "web01/disk1.vhd"]
    assert refuse(world, AddVmDisk(SQL, path="Volume1/sql01/disk1.vhd")).code == "vhd-attached"
    assert refuse(world, DeleteVhd("Volume1/sql01/disk1.vhd")).code == "vhd-attached"
    accept(world, DeleteVm("web01"))
    assert {("web01", (), False), ("sql01/disk1.vhd", (), True)} < removals(world)


def test_deleting_a_vm_can_keep_its_disks(world):
    create(world)
    accept(world, DeleteVm(SQL, keep_disks=True))
    assert vhds(world) == {"sql01/disk1.vhd": None}
    assert removals(world) == {(SQL, ("sql01/disk1.vhd",), False)}


def test_deleted_file_is_removed_by_the_next_leader_and_its_path_is_not_reused_at_once(world):
    create(world)
    world.san.cannot_remove = "the disk is busy"
    accept(world, RemoveVmDisk(SQL, 1, delete_file=True))
    assert refuse(world, CreateVhd("Volume1/sql01/disk1.vhd", MIB)).code == "files-remain"
    accept(world, AddVmDisk(SQL, MIB))
    assert vhds(world) == {"sql01/disk2.vhd": SQL}

    san, world = world.san, another(world)
    for agent in world.agents.values():
        agent.storage = san
    world.begin()
    san.cannot_remove = ""
    world.connect("a", "b", "c")
    world.after(30)
    assert {name for _, _, name, _ in san.removed} == {"sql01/disk1.vhd"}
    accept(world, CreateVhd("Volume1/sql01/disk1.vhd", MIB))


def test_disk_required_by_workload_cannot_be_removed(world):
    ledger = replace(WITH_DISK, workload=Workload("ledger"))
    accept(world, CreateVm(SQL, ledger, A, False))
    answer = refuse(world, RemoveVmDisk(SQL, 1))
    assert answer.code == "no-disk"
    assert answer.is_lab_limit
    assert refuse(world, RemoveVmDisk(SQL, 2)).code == "unknown-vhd"


@pytest.mark.parametrize(
    ("path", "code"),
    [
        (r"D:\vms\a.vhd", "bad-path"),
        ("Volume1/../a.vhd", "bad-path"),
        ("Volume1/sql01/sql01.json", "bad-path"),
        ("Volume1/sql01/saved/memory.vhd", "bad-path"),
        ("Volume1/sql01/disk1.vhd/a.vhd", "bad-path"),
        ("Volume1/SQL01/Disk1.VHD", "file-exists"),
        ("Volume9/a.vhd", "unknown-volume"),
        ("a.vhd", "bad-path"),
    ],
)
def test_new_virtual_disk_cannot_take_the_place_of_another_file(world, path, code):
    create(world)
    assert refuse(world, CreateVhd(path, MIB)).code == code


def copy_order(world):
    return [send.message for send in world.sent(TransferFiles)][-1]


def end_copy(world, reason=""):
    agent, order = world["a"], copy_order(world)
    agent.send(
        TransferEnded(agent.known, agent.term, agent.incarnation, SQL, order.transfer, reason)
    )
    world.drain()
    world.after(3)


def test_vm_that_is_off_stays_off_while_its_files_are_copied(world):
    create(world)
    accept(world, CreateVhd("Volume1/sql01/spare.vhdx", MIB))
    accept(world, MoveVmStorage(SQL, "Volume2"))
    assert (copy_order(world).spec.home, copy_order(world).target.home) == ("Volume1", "Volume2")
    for request in (StartVm(SQL), DeleteVm(SQL), RenameVm(SQL, "x"), AddVmDisk(SQL, MIB)):
        assert refuse(world, request).code == "vm-storage-moving"
    assert not removals(world)

    end_copy(world)
    assert row(world).spec.volumes == ("Volume2",)
    assert removals(world) == {(SQL, ("sql01/spare.vhdx",), False)}
    accept(world, StartVm(SQL))


@pytest.mark.parametrize("cause", ["error", "cancel", "node lost"])
def test_interrupted_copy_leaves_the_vm_with_its_old_files(world, cause):
    create(world)
    accept(world, MoveVmStorage(SQL, "Volume2"))
    agent, number = world["a"], copy_order(world).transfer
    agent.send(TransferProgress(agent.known, agent.term, agent.incarnation, SQL, number, 0, MIB))
    world.drain()
    if cause == "error":
        end_copy(world, "The volume is full.")
    elif cause == "cancel":
        accept(world, CancelStorageMove(SQL))
        assert world.sent(CancelTransfer)
        end_copy(world)
    else:
        world.die("a")
        world.after(DETECTED_S + 20)
    assert (row(world).spec.volumes, row(world).is_moving_storage) == (("Volume1",), False)
    target = next(d.id for d in cache_of(world).disks.values() if d.volume == "Volume2")
    assert {disk for _, disk, _, _ in world.san.removed} == {target}


def test_under_2008r2_only_a_clustered_vm_moves_while_it_is_off(world):
    create(world, clustered=False)
    assert refuse(world, MoveStoppedVm(SQL, B)).code == "not-highly-available"
    accept(world, SetVmRole(SQL, True))
    accept(world, MoveStoppedVm(SQL, B))
    assert (row(world).owner, row(world).on) == (B, False)


def test_mutant_that_keeps_no_files_loses_a_detached_disk(world):
    mutant = instead(usage, "files_to_keep", lambda original: lambda *args: ())
    with mutant, pytest.raises(AssertionError):
        test_deleting_a_vm_can_keep_its_disks(world)


def test_mutant_that_reuses_the_folder_of_a_renamed_vm_is_caught(world):
    mutant = instead(namesakes, "choose_folder", lambda original: lambda state, vm: vm)
    with mutant, pytest.raises(AssertionError):
        test_later_vm_of_the_old_name_has_its_own_folder_and_higher_epochs(world)


def test_vm_without_role_restarts_when_its_node_returns(world):
    create(world, start=True, clustered=False)
    world.die("a")
    world.after(DETECTED_S + 20)
    world["a"].restart()
    world.make_all_reachable()
    world.connect("a")
    world.after(60)
    assert (row(world).owner, row(world).live, row(world).epoch) == (A, True, 2)
