"""A deleted VM's files are removed despite errors, owner changes and leader changes."""

import dataclasses

from coordinator.requests import Accepted, Declined
from coordinator.storage.disks.plans import MoveClusterDisk
from coordinator.storage.vm.delete_cleanup import RecordFilesRemoved, check_name_reusable
from coordinator.storage.volumes.plans import RemoveSharedVolume
from coordinator.store.tombstones import DeletedRow
from coordinator.vms.create_request import CreateVm
from protocol.disks import DiskId
from protocol.messages import FilesRemoved
from protocol.names import NO_VOLUME, Epoch, Incarnation
from tests.coordinator.driver import World, another
from tests.coordinator.storage.clusters import DETECTED_S, SQL, A, B, C, on_volume, owner_of
from tests.support.coordinator.vm_delete_cleanup import with_deleted


def left(world: World) -> DeletedRow:
    return DeletedRow.read(world.row(f"deleted/{SQL}"))


def test_deleting_a_vm_deletes_its_files() -> None:
    world, san, disk = with_deleted()
    owner = world[owner_of(world, disk)].incarnation

    assert san.removed == [(owner, disk, SQL, Epoch(1))]
    assert left(world).files == ()
    assert world.events().count(9074) == 1


def test_failed_file_removal_is_retried() -> None:
    world, san, disk = with_deleted("it is busy")

    assert left(world).files == (disk,)
    world.after(10)
    assert san.removed == []
    assert world.core.snapshot().volumes[0]["being_removed"] == [SQL]
    san.cannot_remove = ""
    world.after(5)
    assert len(san.removed) == 1
    assert left(world).files == ()
    assert world.core.snapshot().volumes[0]["being_removed"] == []


def test_refusal_waits_only_for_a_removal_that_can_go_on() -> None:
    world, _, disk = with_deleted("it is busy")
    create = CreateVm(SQL, on_volume(), A, True)

    assert "Volume1" in world.ask(create).waits_for

    disks = world.core.state.cache.disks
    disks[disk] = dataclasses.replace(disks[disk], maintenance=True)
    assert check_name_reusable(world.core.state, left(world)).waits_for == ""


def test_pending_removal_blocks_name_reuse_and_volume_removal() -> None:
    world, san, _ = with_deleted("it is busy")

    again = world.ask(CreateVm(SQL, on_volume(), A, True))
    away = world.ask(RemoveSharedVolume("Volume1"))
    assert isinstance(again, Declined)
    assert isinstance(away, Declined)
    assert (again.status, again.code) == (away.status, away.code) == (409, "files-remain")
    assert "earlier VM 'sql01' are still being removed from Volume1" in again.message
    assert "deleted VMs (sql01)" in away.message
    san.cannot_remove = ""
    world.after(5)
    assert isinstance(world.ask(CreateVm(SQL, on_volume(), A, True)), Accepted)
    assert world.row(f"vm/{SQL}")["epoch"] == 2


def test_vanished_volume_can_be_removed_despite_pending_files() -> None:
    world, san, disk = with_deleted("it is busy")
    san.fails_to_own = dict.fromkeys("abc", "it is gone")
    del san.luns[disk]
    for agent in world.agents.values():
        san.report(agent)
    world.drain()

    assert isinstance(world.ask(RemoveSharedVolume("Volume1")), Accepted)
    plain = dataclasses.replace(on_volume(), disks=(), home=NO_VOLUME)
    assert isinstance(world.ask(CreateVm(SQL, plain, A, False)), Accepted)


def test_file_removal_continues_on_new_volume_owner() -> None:
    world, san, disk = with_deleted("it is busy")
    before = owner_of(world, disk)
    other = next(node for node in (A, B, C) if node != before)

    assert isinstance(world.ask(MoveClusterDisk("Volume1", other, True)), Accepted)
    world.after(3)
    san.cannot_remove = ""
    world.after(5)
    assert san.removed == [(world[other].incarnation, disk, SQL, Epoch(1))]


def test_file_removal_survives_death_of_volume_owner() -> None:
    world, san, disk = with_deleted("it is busy")
    before = owner_of(world, disk)
    world.die(before)
    san.cannot_remove = ""
    world.after(DETECTED_S + 10)

    assert left(world).files == ()
    assert [incarnation for incarnation, _, _, _ in san.removed] != [world[before].incarnation]


def test_file_removal_continues_under_new_leader() -> None:
    world, san, _ = with_deleted("it is busy")
    second = another(world)
    for agent in second.agents.values():
        agent.storage = san
    second.begin()
    san.cannot_remove = ""
    second.connect("a", "b", "c")
    second.after(10)

    assert len(san.removed) == 1
    assert left(second).files == ()


def test_stale_foreign_or_failed_removal_report_is_ignored() -> None:
    world, _, disk = with_deleted("it is busy")
    row = world.row(f"disk/{disk}")
    owner, epoch = Incarnation(str(row["owner_incarnation"])), Epoch(int(str(row["epoch"])))
    state = world.core._context.state

    for message in (
        RecordFilesRemoved(disk, SQL, Epoch(0), owner, epoch),
        RecordFilesRemoved(disk, SQL, Epoch(1), Incarnation("x-1"), epoch),
        RecordFilesRemoved(disk, SQL, Epoch(1), owner, Epoch(epoch - 1)),
        RecordFilesRemoved(DiskId("other"), SQL, Epoch(1), owner, epoch),
    ):
        assert message.prepare(state) is None, message
    assert RecordFilesRemoved(disk, SQL, Epoch(1), owner, epoch).prepare(state) is not None
    agent = world[str(row["owner"])]
    head = agent.known, agent.term, agent.incarnation
    agent.send(FilesRemoved(*head, disk, epoch, SQL, Epoch(1), "no"))
    world.drain()
    assert left(world).files == (disk,)


def test_tombstone_without_files_field_can_be_read() -> None:
    assert DeletedRow.read({"name": SQL, "epoch": 3}) == DeletedRow(SQL, Epoch(3))


def test_tombstone_round_trips_with_pending_files() -> None:
    gone = DeletedRow(SQL, Epoch(3), (DiskId("6001"), DiskId("6002")))

    assert DeletedRow.read(gone.data()) == gone
