"""A leader corrects the database from the volumes, and removes nothing before it has."""

from dataclasses import replace

import pytest

from coordinator.requests import Accepted
from coordinator.status.storage import vhds_of
from coordinator.storage.reconciliation.listings import WAIT_MAX_S
from coordinator.storage.vm.moves import CancelStorageMove, MoveVmStorage
from coordinator.storage.vm.vhd_jobs import CreateVhd
from coordinator.storage.vm.vhds import AddVmDisk, DeleteVhd, RemoveVmDisk
from coordinator.storage.volumes.plans import AddSharedVolume, RemoveSharedVolume
from coordinator.store.database import export_rows
from coordinator.store.rows import VmRow
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import DeleteVm, StartVm, StopVm
from coordinator.vms.saving import SaveVm
from coordinator.vms.transfers import ExportVm, ImportVm
from protocol import messages
from protocol.messages import ListedFolder, ListedVhd
from protocol.names import DiskFile, SavedState, Workload
from protocol.vm_files import hardware_digest
from tests.coordinator.storage.clusters import SQL, A, on_volume
from tests.support.coordinator.storage_reconciliation import DISK, MIB, SEED, Cluster


def create_without_file(cluster, path):
    """Create a detached disk while no node reaches its volume."""
    reports = [(agent, agent.storage) for agent in cluster.world.core.state.agents]
    for agent, _ in reports:
        agent.storage = None
    cluster.ask(CreateVhd(path, MIB))
    for agent, report in reports:
        agent.storage = report


@pytest.mark.parametrize("cold", [False, True])
def test_database_that_agrees_with_the_volumes_is_unchanged(cold):
    cluster = Cluster()
    create_without_file(cluster, "Volume2/never-attached.vhd")
    cluster.ask(CreateVm("off", replace(on_volume(), disks=()), A, False))

    cluster.new_leader(cold)

    assert len(cluster.orders(messages.ListVolume)) == 2
    assert cluster.differences() == []
    assert cluster.detached == {"Volume2/never-attached.vhd"}
    assert cluster.world.vm(SQL)["state"] == "Online"


def test_vm_starts_above_the_epoch_that_its_disk_has_seen():
    cluster = Cluster()
    cluster.put(cluster.one, epoch=11)

    cluster.new_leader()

    assert [order.epoch for order in cluster.orders(messages.StartVm)] == [12]
    assert "epoch 11" in cluster.differences()[0]


@pytest.mark.parametrize("has_started", [True, False])
def test_vm_whose_files_have_moved_starts_on_the_other_volume(has_started):
    cluster = Cluster(start=has_started)
    cluster.wipe(cluster.one)
    cluster.put(cluster.two)

    cluster.new_leader()
    if not has_started:
        cluster.ask(StartVm(SQL))

    (order,) = cluster.orders(messages.StartVm)
    assert order.spec.volumes == ("Volume2",)
    assert "on Volume2, not on Volume1" in cluster.differences()[0]
    assert cluster.detached == set()


def test_running_vm_whose_move_the_database_has_lost_keeps_running():
    cluster = Cluster()
    cluster.wipe(cluster.one)
    cluster.put(cluster.two)

    cluster.new_leader(cold=False)

    assert (cluster.vm.spec.volumes, cluster.vm.epoch, cluster.vm.live) == (("Volume2",), 1, True)


@pytest.mark.parametrize(
    ("epoch", "used", "listed"), [(5, "Volume2", "Volume1"), (1, "Volume1", "Volume2")]
)
def test_newer_of_two_copies_is_used_and_other_is_listed_as_detached(epoch, used, listed):
    cluster = Cluster()
    cluster.put(cluster.two, epoch)

    cluster.new_leader()

    assert [order.spec.home for order in cluster.orders(messages.StartVm)] == [used]
    assert cluster.detached == {f"{listed}/{DISK}", f"{listed}/sql01/sql01.json"}
    answer = cluster.world.ask(MoveVmStorage(SQL, listed))
    assert answer.code == "file-exists"
    assert answer.is_lab_limit
    assert cluster.san.removed == []


def test_no_vm_starts_until_all_volumes_are_listed():
    cluster = Cluster()
    cluster.san.unlisted = {cluster.two.id}

    cluster.new_leader()
    assert cluster.orders(messages.StartVm) == []
    assert cluster.world.row(f"disk/{cluster.one.id}")["state"] == "OnlinePending"

    cluster.san.unlisted.clear()
    cluster.world.after(5)
    assert cluster.world.vm(SQL)["state"] == "Online"


def test_volume_that_cannot_be_mounted_delays_the_others_only_briefly():
    cluster = Cluster()
    cluster.two.epoch = 2**50  # no owner can mount it

    cluster.new_leader(wait_s=30 + WAIT_MAX_S)

    assert cluster.world.vm(SQL)["state"] == "Online"


def test_missing_disk_fails_the_vm_and_is_not_created_again():
    cluster = Cluster()
    cluster.wipe(cluster.one)

    cluster.new_leader()

    assert cluster.orders(messages.StartVm) == []
    assert cluster.world.vm(SQL)["state"] == "Failed"
    assert 9151 in cluster.world.events()
    for request in (StartVm(SQL), ExportVm(SQL, "/exports"), MoveVmStorage(SQL, "Volume2")):
        refusal = cluster.world.ask(request)
        assert refusal.code == "disk-missing"
        assert f"Volume1/{DISK}" in refusal.message


def test_vm_starts_once_its_missing_disk_is_replaced():
    cluster = Cluster()
    cluster.wipe(cluster.one)
    cluster.new_leader()

    cluster.ask(AddVmDisk(SQL, MIB))
    cluster.ask(RemoveVmDisk(SQL, 1))
    cluster.ask(StartVm(SQL))

    assert cluster.world.vm(SQL)["state"] == "Online"
    assert cluster.detached == set()


def test_missing_disk_is_found_when_its_volume_is_added():
    cluster = Cluster()
    cluster.ask(RemoveSharedVolume("Volume2"))
    cluster.wipe(cluster.one)
    cluster.put(cluster.two, epoch=4)
    cluster.new_leader()

    cluster.ask(AddSharedVolume("Cluster Disk 2"))

    (order,) = cluster.orders(messages.StartVm)
    assert (order.spec.home, order.epoch) == ("Volume2", 5)


def test_disk_of_a_first_start_that_did_not_finish_is_not_missing():
    cluster = Cluster(start=False)
    cluster.world["a"].send = lambda message: None  # the start is never reported
    assert isinstance(cluster.world.ask(StartVm(SQL)), Accepted)

    cluster.new_leader()

    assert cluster.differences() == []
    assert [disk.file for disk in cluster.vm.spec.disks] == [DiskFile.CREATED]


def test_disk_of_an_unknown_vm_is_listed_and_a_new_vm_of_its_name_can_attach_it():
    cluster = Cluster()
    cluster.put(cluster.two, epoch=9, name="web")
    cluster.new_leader()

    listed = vhds_of(cluster.world.core._context.state, [], detached=True)
    assert [(vhd["path"], vhd["vm"]) for _, vhd in listed] == [("web/disk1.vhd", None)]
    spec = replace(on_volume(), disks=(), home="")
    refusal = cluster.world.ask(CreateVm("web", spec, A, True, attach=("Volume2/web/web.json",)))
    assert refusal.code == "bad-path"
    cluster.ask(CreateVm("web", spec, A, True, attach=("Volume2/web/disk1.vhd",)))

    web = VmRow.read(cluster.world.row("vm/web"))
    assert (web.folder, web.epoch) == ("web-2", 10)


def test_deleting_an_unknown_configuration_removes_its_folder_but_not_its_disks():
    cluster = Cluster()
    cluster.put(cluster.two, epoch=9, name="web")
    cluster.new_leader()

    cluster.ask(DeleteVhd("Volume2/web/web.json"))

    (order,) = cluster.orders(messages.RemoveFiles)
    assert (order.vm, order.vm_epoch, order.keep) == ("web", 9, ("web/disk1.vhd",))


def test_many_unknown_disks_are_listed_in_several_parts_and_transactions():
    cluster = Cluster()
    cluster.two.vhds = [ListedVhd(f"disks/{number}.vhd", MIB) for number in range(600)]

    cluster.new_leader()

    assert len(cluster.detached) == len(cluster.differences()) == 600


def test_detached_disks_return_with_their_volume_and_lost_ones_are_dropped():
    cluster = Cluster()
    cluster.ask(RemoveSharedVolume("Volume2"))
    cluster.two.vhds = [ListedVhd("data.vhd", MIB)]
    cluster.ask(AddSharedVolume("Cluster Disk 2"))
    assert cluster.detached == {"Volume2/data.vhd"}

    cluster.wipe(cluster.two)
    cluster.new_leader()

    assert cluster.detached == set()
    assert "does not exist" in cluster.differences()[-1]


def test_folder_of_a_later_vm_of_the_same_name_is_neither_used_nor_removed():
    cluster = Cluster()
    cluster.put(cluster.one, epoch=3, seed=SEED + 1)
    cluster.new_leader()

    assert cluster.orders(messages.StartVm) == []
    assert f"Volume1/{DISK}" in cluster.detached
    cluster.ask(DeleteVm(SQL))
    assert [order.vm for order in cluster.orders(messages.RemoveFiles)] == ["sql01-2"]


@pytest.mark.parametrize(
    ("epoch", "on_volume_", "expected"),
    [(1, 1, 1), (2, None, None), (3, 3, 3), (2, 1, None)],
    ids=["unchanged", "resumed since", "saved again", "resumed but not deleted"],
)
def test_saved_state_is_kept_only_if_it_fits_the_disks(epoch, on_volume_, expected):
    cluster = Cluster()
    cluster.ask(SaveVm(SQL))
    cluster.put(cluster.one, epoch, saved=on_volume_)

    cluster.new_leader()

    assert cluster.vm.spec.saved == (expected and SavedState(expected))
    assert bool(cluster.differences()) == (epoch != 1)


@pytest.mark.parametrize(("is_on", "resumes"), [(True, True), (False, False)])
def test_unknown_saved_state_is_resumed_unless_it_was_discarded(is_on, resumes):
    cluster = Cluster()
    if not is_on:
        cluster.ask(StopVm(SQL))
    cluster.put(cluster.one, saved=1)

    cluster.new_leader()
    if not is_on:
        cluster.ask(StartVm(SQL))

    assert (cluster.orders(messages.StartVm)[0].spec.saved is not None) == resumes


@pytest.mark.parametrize(("epoch", "is_removed"), [(1, True), (2, False)])
def test_pending_deletion_spares_files_that_were_opened_since(epoch, is_removed):
    cluster = Cluster()
    cluster.ask(StopVm(SQL))
    cluster.san.cannot_remove = "it is busy"
    cluster.ask(DeleteVm(SQL))
    cluster.san.cannot_remove = ""
    cluster.put(cluster.one, epoch)

    cluster.new_leader()

    assert bool(cluster.san.removed) == is_removed
    assert (f"Volume1/{DISK}" in cluster.detached) != is_removed


@pytest.mark.parametrize("is_source_left", [False, True])
def test_move_that_was_open_in_the_backup_does_not_lose_its_target(is_source_left):
    cluster = Cluster()
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.report(messages.StorageProgress, 1, 1, 0, MIB, True)
    cluster.put(cluster.two)
    if not is_source_left:
        cluster.wipe(cluster.one)

    cluster.new_leader()

    assert cluster.san.removed == []
    assert cluster.vm.spec.home == ("Volume1" if is_source_left else "Volume2")
    assert (f"Volume2/{DISK}" in cluster.detached) == is_source_left


def test_incomplete_target_of_an_interrupted_move_is_removed():
    cluster = Cluster()
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.report(messages.StorageProgress, 1, 1, 0, MIB, True)
    cluster.put(cluster.two)
    cluster.two.folders = []

    cluster.new_leader()

    assert [removal[1:3] for removal in cluster.san.removed] == [(cluster.two.id, SQL)]
    assert (cluster.vm.spec.home, cluster.detached) == ("Volume1", set())


def test_later_disk_in_the_target_folder_of_an_interrupted_move_is_listed_and_kept():
    cluster = Cluster()
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.report(messages.StorageProgress, 1, 1, 0, MIB, True)
    cluster.two.vhds = [ListedVhd(DISK, MIB), ListedVhd("sql01/later.vhd", MIB)]

    cluster.new_leader()

    assert cluster.detached == {"Volume2/sql01/later.vhd"}
    assert [order.keep for order in cluster.orders(messages.RemoveFiles)] == [("sql01/later.vhd",)]


def test_move_that_meets_an_unknown_file_removes_nothing_and_lists_it():
    cluster = Cluster()
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.two.vhds = [ListedVhd(DISK, MIB)]

    cluster.report(messages.StorageMoveFailed, 1, 1, f"Volume2/{DISK} already exists.")
    cluster.report(messages.StorageMoveEnded, 1, 1)

    assert cluster.san.removed == []
    assert cluster.detached == {f"Volume2/{DISK}"}


def test_files_of_a_cancelled_copy_are_removed_only_after_it_has_ended():
    cluster = Cluster()
    cluster.ask(StopVm(SQL))
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.report(messages.TransferProgress, cluster.vm.move.transfer, 0, MIB)

    cluster.ask(CancelStorageMove(SQL))
    assert cluster.san.removed == []

    cluster.report(messages.TransferEnded, cluster.vm.move.transfer, "The copy was cancelled.")
    assert len(cluster.san.removed) == 1


def test_witness_copy_of_the_database_has_the_pending_removals():
    cluster = Cluster()
    cluster.san.cannot_remove = "it is busy"
    cluster.ask(MoveVmStorage(SQL, "Volume2"))
    cluster.report(messages.StorageMirrored, 1, 1)

    rows = export_rows(cluster.world.core._context.state.cache)

    assert rows[f"left/{cluster.one.id}/{SQL}"]["gone_at"] is None


def test_running_local_vm_is_not_pointed_at_a_copy_on_a_volume():
    cluster = Cluster()
    cluster.ask(CreateVm("web", replace(on_volume(), disks=(), home=""), A, True, local=True))
    cluster.put(cluster.two, name="web")

    cluster.new_leader(cold=False)

    assert cluster.world.row("vm/web")["spec"]["home"] == ""
    assert "Volume2/web/disk1.vhd" in cluster.detached


def test_unknown_incarnation_with_open_files_is_fenced():
    cluster = Cluster()
    cluster.one.holders = ("b-after-the-backup",)

    cluster.new_leader()

    received = cluster.world[cluster.vm.owner].received
    assert any("b-after-the-backup" in fence[2] for fence in cluster.san.fences)
    assert not cluster.world.core._context.state.cache.disks[cluster.one.id].registrant(
        "b-after-the-backup"
    )
    assert any(isinstance(order, messages.StartVm) for order in received)


@pytest.mark.parametrize(("force", "listed"), [(False, {"Volume2/new.vhd"}), (True, set())])
def test_format_erases_detached_disks_that_have_no_file_yet(force, listed):
    cluster = Cluster()
    create_without_file(cluster, "Volume2/new.vhd")
    cluster.ask(RemoveSharedVolume("Volume2"))

    cluster.ask(AddSharedVolume("Cluster Disk 2", force))

    assert cluster.detached == listed


@pytest.mark.parametrize(("later_ms", "folder"), [(0, "web"), (1, "web-2")])
def test_later_import_of_the_same_export_is_another_vm(later_ms, folder):
    cluster = Cluster()
    spec = replace(on_volume(), disks=())
    cluster.ask(ImportVm(CreateVm("web", spec, A, False), "/exports/web"))
    web = VmRow.read(cluster.world.row("vm/web"))
    agent = cluster.world[web.transfer.node]
    header = agent.known, agent.term, agent.incarnation
    agent.send(messages.TransferEnded(*header, "web", web.transfer.number, ""))
    cluster.world.after(3)
    assert web.spec.import_id
    cluster.one.folders.append(
        ListedFolder("web", SEED, 0, import_id=web.spec.import_id + later_ms)
    )

    cluster.new_leader()

    assert VmRow.read(cluster.world.row("vm/web")).folder == folder


def test_volume_comes_online_only_after_unknown_incarnations_are_fenced_once():
    cluster = Cluster()
    cluster.one.holders = ("b-afterbackup",)

    cluster.new_leader()

    texts = [row.value["text"] for row in cluster.world.store.range("event/")]
    (fenced,) = (number for number, text in enumerate(texts) if "Fenced node b from" in text)
    assert any("(Volume1) is online" in text for text in texts[fenced:])


def test_disk_that_a_later_vm_of_the_same_name_left_behind_is_listed_and_not_written():
    cluster = Cluster()
    cluster.put(cluster.one, epoch=3)
    cluster.one.folders = []

    cluster.new_leader()

    assert cluster.orders(messages.StartVm) == []
    assert cluster.detached == {f"Volume1/{DISK}"}


def test_disk_that_a_clean_up_has_kept_is_logged_and_listed():
    cluster = Cluster()
    cluster.ask(StopVm(SQL))
    cluster.san.other_files = ("sql01/saved/data.vhd", "sql01/notes.txt")
    cluster.one.folders, cluster.one.vhds = [], [ListedVhd("sql01/saved/data.vhd", MIB)]

    cluster.ask(DeleteVm(SQL))

    assert DISK in cluster.orders(messages.RemoveFiles)[-1].only
    assert cluster.detached == {"Volume1/sql01/saved/data.vhd"}
    events = [row.value for row in cluster.world.store.range("event/")]
    assert "sql01/notes.txt" in next(event["text"] for event in events if event["id"] == 9074)


@pytest.mark.parametrize("path", ["web/Saved/memory.vhd", "web/checkpoints/1/memory.vhd"])
def test_new_vm_cannot_have_a_disk_in_the_place_of_saved_memory(path):
    spec = on_volume()
    spec = replace(spec, disks=(replace(spec.disks[0], path=path),))

    answer = Cluster().world.ask(CreateVm("other", spec, A, False))
    assert answer.code == "bad-path"
    assert answer.is_lab_limit


@pytest.mark.parametrize(
    ("changes", "has_digest", "saved"),
    [
        ({}, True, SavedState(3)),
        ({}, False, SavedState(3)),
        ({"memory_bytes": 512 * MIB}, False, None),
        ({"booted_bytes": 4096}, True, None),
        ({"workload": Workload("other")}, True, None),
    ],
)
def test_newer_saved_state_is_used_only_if_it_fits_the_settings(changes, has_digest, saved):
    cluster = Cluster()
    cluster.ask(StopVm(SQL))
    cluster.put(cluster.one, epoch=3, saved=3)
    saved_with = replace(cluster.vm.spec, **changes)
    digest = hardware_digest(saved_with) if has_digest else 0
    cluster.one.folders = [
        replace(folder, saved_bytes=saved_with.memory_bytes, saved_hardware=digest)
        for folder in cluster.one.folders
    ]

    cluster.new_leader()

    assert cluster.vm.spec.saved == saved
    assert ("cold start" in cluster.differences()[0]) == (saved is None)
