"""Storage migration of a running VM: the outcome is decided once, in the VM's row."""

from collections.abc import Callable

import pytest

from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted, Declined
from coordinator.resources.maintenance import MaintainDisk
from coordinator.storage.vm.moves import CancelStorageMove, CommitMove, MoveVmStorage
from coordinator.storage.vm.vhds import AddVmDisk
from coordinator.storage.volumes.plans import RemoveSharedVolume
from coordinator.vms.lifecycle import StartVm, StopVm
from protocol.messages import (
    MoveStorage,
    StorageDecided,
    StorageMirrored,
    StorageMoveEnded,
    StorageMoveFailed,
    StorageProgress,
)
from protocol.names import Epoch, Outcome, Verify, VmName
from tests.coordinator.agent import FakeAgent
from tests.coordinator.driver import World, another
from tests.coordinator.storage.clusters import DETECTED_S, SQL, V1, A, B
from tests.coordinator.storage.san import San
from tests.support.coordinator.vm_moves import V2, moving, row, says, with_two_volumes


def move_orders(agent: FakeAgent, kind: type) -> list[MoveStorage | StorageDecided]:
    orders = [
        message for message in agent.received if isinstance(message, MoveStorage | StorageDecided)
    ]
    return [order for order in orders if isinstance(order, kind)]


def test_all_files_go_to_the_other_volume_under_the_same_epoch() -> None:
    world, san, (first, _) = moving()
    (order,) = move_orders(world["a"], MoveStorage)
    assert isinstance(order, MoveStorage)
    assert (order.move, order.spec.volumes, row(world).spec.volumes) == (1, (V2,), (V1,))
    says(world, "a", StorageProgress, 1, 100, 200)
    shown = world.core.snapshot().vms[0]["storage_move"]
    assert (shown["state"], shown["copied_bytes"], shown["total_bytes"]) == ("Copying", 100, 200)

    says(world, "a", StorageMirrored, 1)
    (decided,) = move_orders(world["a"], StorageDecided)
    assert isinstance(decided, StorageDecided)
    assert decided.switched
    assert (row(world).spec, row(world).epoch) == (order.spec, Epoch(1))
    world.after(3)
    assert san.removed == [], "not before the node has left them"
    says(world, "a", StorageMoveEnded, 1)
    world.after(3)

    assert [(disk, vm, epoch) for _, disk, vm, epoch in san.removed] == [(first, SQL, 1)]
    assert world.events()[-3:] == [9080, 9081, 9084]
    assert world.core.snapshot().vms[0]["storage_move"]["outcome"] == "completed"
    assert world.ask(MoveVmStorage(SQL, "Volume1")) != Accepted({"vm": SQL, "move": 2})
    world.after(12)
    assert world.ask(MoveVmStorage(SQL, "Volume1")) == Accepted({"vm": SQL, "move": 2})


def cancelled(world: World) -> None:
    assert world.ask(CancelStorageMove(SQL)) == Accepted({"vm": SQL, "move": 1})


def failed(world: World) -> None:
    says(world, "a", StorageMoveFailed, 1, "it is full")


def maintained(world: World) -> None:
    assert isinstance(world.ask(MaintainDisk("Volume2", True)), Accepted)
    world.after(2)


@pytest.mark.parametrize(
    ("happens", "outcome", "reason"),
    [
        (cancelled, Outcome.CANCELLED, "an operator cancelled it"),
        (failed, Outcome.FAILED, "it is full"),
        (maintained, Outcome.FAILED, "Volume2 is in maintenance mode"),
    ],
)
def test_abort_before_commit_keeps_old_files_and_removes_new_ones(
    happens: Callable[[World], None], outcome: Outcome, reason: str
) -> None:
    world, san, (_, second) = moving()
    happens(world)
    (decided,) = set(move_orders(world["a"], StorageDecided))
    assert isinstance(decided, StorageDecided)
    assert not decided.switched
    says(world, "a", StorageMirrored, 1)  # too late
    says(world, "a", StorageMoveEnded, 1)
    if happens is maintained:
        world.after(3)
        assert san.removed == [], "nobody writes there now"
        assert isinstance(world.ask(MaintainDisk("Volume2", False)), Accepted)
    world.after(5)

    after = row(world)
    assert after.spec.volumes == (V1,)
    assert after.move is not None
    assert (after.move.outcome, after.move.reason) == (outcome, reason)
    assert [disk for _, disk, _, _ in san.removed] == [second]


def test_failover_during_move_uses_the_committed_volume() -> None:
    for requests_commit, volume in ((False, V1), (True, V2)):
        world, san, disks = moving()
        if requests_commit:
            says(world, "a", StorageMirrored, 1)
        world.die("a")
        world.after(DETECTED_S)
        world.after(10)

        after = row(world)
        assert after.owner != A
        assert after.live is True
        assert after.spec.volumes == (volume,)
        assert not after.is_moving_storage
        left = disks[0] if requests_commit else disks[1]
        assert {disk for _, disk, _, _ in san.removed} == {left}


def test_stopping_vm_fails_its_storage_move() -> None:
    world, san, (_, second) = moving()
    assert isinstance(world.ask(StopVm(SQL)), Accepted)
    world.after(5)

    after = row(world)
    assert after.move is not None
    assert (after.move.is_closed, after.move.outcome) == (True, Outcome.FAILED)
    assert [disk for _, disk, _, _ in san.removed] == [second]
    assert isinstance(world.ask(StartVm(SQL)), Accepted)
    world.after(3)
    assert row(world).spec.volumes == (V1,)


def followed(world: World, san: San, leader: str) -> World:
    """Return a new coordinator on the same store, with the agents' inboxes cleared."""
    heir = another(world, leader)
    for agent in heir.agents.values():
        agent.storage, agent.received = san, []
    heir.begin()
    heir.connect("a", "b", "c")
    heir.after(10)
    return heir


def test_new_leader_resumes_storage_move() -> None:
    world, san, _ = moving()
    heir = followed(world, san, "c2")
    assert move_orders(heir["a"], MoveStorage)
    says(heir, "a", StorageMirrored, 1)
    assert row(heir).spec.volumes == (V2,)

    third = followed(heir, san, "c3")
    assert move_orders(third["a"], StorageDecided), "until it is heard of"
    says(third, "a", StorageMoveEnded, 1)
    assert not row(third).is_moving_storage


def test_mirrored_report_from_other_node_or_move_is_ignored() -> None:
    world, _, _ = moving()
    world["b"].send(
        StorageMirrored(world["b"].known, world["b"].term, world["b"].incarnation, SQL, Epoch(1), 1)
    )
    world.drain()
    assert row(world).spec.volumes == (V1,)
    says(world, "a", StorageMirrored, 7)
    assert row(world).spec.volumes == (V1,)
    assert CommitMove(SQL, 1, world["b"].incarnation).prepare(world.core._context.state) is None


def test_a_move_and_a_live_migration_exclude_each_other() -> None:
    world, _, _ = with_two_volumes()
    world["a"].requests_commit = False
    assert isinstance(world.ask(MigrateVm(SQL, B, "", Verify.OFF)), Accepted)
    refused = world.ask(MoveVmStorage(SQL, "Volume2"))
    assert isinstance(refused, Declined)
    assert refused.code == "vm-busy"

    world, _, _ = moving()
    refused = world.ask(MigrateVm(SQL, B, "", Verify.OFF))
    assert isinstance(refused, Declined)
    assert (refused.code, refused.message) == (
        "vm-storage-moving",
        "The files of VM sql01 are being moved to Volume2:"
        " cancel the move or wait for it to finish.",
    )
    again = world.ask(MoveVmStorage(SQL, "Volume2"))
    assert isinstance(again, Declined)
    assert again.code == "vm-storage-moving"
    away = world.ask(RemoveSharedVolume("Volume2"))
    assert isinstance(away, Declined)
    assert away.code == "volume-in-use"
    assert not away.is_lab_limit


def test_invalid_storage_move_is_refused() -> None:
    world, san, (_, second) = with_two_volumes()

    def code(vm: str, volume: str) -> str:
        answer = world.ask(MoveVmStorage(VmName(vm), volume))
        assert isinstance(answer, Declined), answer
        assert answer.message.endswith(".")
        return answer.code

    assert code("nobody", "Volume2") == "unknown-vm"
    assert code("sql01", "Volume9") == "unknown-volume"
    assert code("sql01", "Volume1") == "same-volume"
    san.free_bytes = 1000
    for agent in world.agents.values():
        san.report(agent)
    world.drain()
    assert code("sql01", "Volume2") == "no-space"
    assert isinstance(world.ask(MaintainDisk("Volume2", True)), Accepted)
    assert code("sql01", "Volume2") == "volume-offline"
    refused = world.ask(CancelStorageMove(SQL))
    assert isinstance(refused, Declined)
    assert refused.code == "no-move"
    assert isinstance(world.ask(StopVm(SQL)), Accepted)
    world.after(3)
    assert code("sql01", "Volume2") == "volume-offline"
    assert second in san.luns


def test_move_of_vm_with_files_on_both_volumes_is_refused_with_the_remedy() -> None:
    world, _, _ = with_two_volumes()
    assert isinstance(world.ask(StopVm(SQL)), Accepted)
    world.after(3)
    assert isinstance(world.ask(AddVmDisk(SQL, 1 << 20, "Volume2")), Accepted)

    refused = world.ask(MoveVmStorage(SQL, "Volume2"))

    assert isinstance(refused, Declined)
    assert refused.code == "same-volume"
    assert "detach its disks outside Volume1" in refused.message


def test_refusal_of_two_disks_with_one_destination_names_both():
    world, _, _ = with_two_volumes()
    assert isinstance(world.ask(StopVm(SQL)), Accepted)
    world.after(3)
    assert isinstance(world.ask(AddVmDisk(SQL, 1 << 20, "Volume1")), Accepted)
    second = "Volume1/sql01/disk2.vhd"

    refused = world.ask(MoveVmStorage(SQL, "Volume2", ((second, "sql01/disk1.vhd"),)))

    assert refused.code == "file-exists"
    assert f"Volume1/sql01/disk1.vhd and {second}" in refused.message


def test_disks_get_the_paths_that_the_move_names():
    world, _, _ = with_two_volumes()
    world.ask(MoveVmStorage(SQL, "Volume2", (("volume1/SQL01/disk1.vhd", "a/b/os.vhd"),)))
    says(world, "a", StorageMirrored, 1)

    assert [disk.path for disk in row(world).spec.disks] == ["a/b/os.vhd"]


@pytest.mark.parametrize(
    "paths",
    [
        ("Volume1/sql01/other.vhd", "a/os.vhd"),
        ("Volume1/sql01/disk1.vhd", "a/os.vhdx"),
        ("Volume1/sql01/disk1.vhd", "../os.vhd"),
        ("Volume1/sql01/disk1.vhd", "sql01/saved/memory.vhd"),
    ],
)
def test_move_with_a_wrong_disk_path_is_refused(paths):
    world, _, _ = with_two_volumes()

    assert world.ask(MoveVmStorage(SQL, "Volume2", (paths,))).code == "bad-path"
