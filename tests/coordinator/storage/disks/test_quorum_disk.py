"""A SAN disk as the witness: it has no other use until it returns to Available Storage."""

import dataclasses

import pytest

from coordinator.membership.forming import FormCluster
from coordinator.properties import SetProperty
from coordinator.quorum.reconfigure import SetQuorum
from coordinator.requests import Accepted, Declined
from coordinator.resources.maintenance import MaintainDisk
from coordinator.responder import FOLLOW_UP_TIMEOUT_S
from coordinator.status.groups import GroupStatus
from coordinator.storage.disks.plans import (
    AddClusterDisk,
    MoveClusterDisk,
    RemoveClusterDisk,
)
from coordinator.storage.volumes.plans import AddSharedVolume
from protocol.disks import WITNESS_BYTES_MIN, DiskContent, DiskId, DiskRole
from protocol.messages import GrantDisk, UseDisks, WitnessStatus
from protocol.names import NodeName, QuorumMode, Witness, WitnessKind, WitnessState
from tests.coordinator.agent import Register
from tests.coordinator.builders import TIMING
from tests.coordinator.driver import World
from tests.coordinator.large import state_of
from tests.coordinator.storage.clusters import clustered, disk_row, owner_of, shared
from tests.coordinator.storage.san import San, with_san

DISK = WitnessKind.DISK
NO_WITNESS = SetQuorum(QuorumMode.NODE_MAJORITY, None)


def chosen(path: str, kind: WitnessKind = DISK, name: str = "Witness") -> SetQuorum:
    mode = QuorumMode.NODE_AND_DISK if kind is DISK else QuorumMode.NODE_AND_SHARE
    return SetQuorum(mode, Witness(name, kind, path))


def reached(world: World) -> None:
    """Give all agents the same witness."""
    register = Register()
    for name in "abc":
        world[name].witness = register


def used(world: World, name: str) -> set[DiskId]:
    orders = [message for message in world[name].received if isinstance(message, UseDisks)]
    return {use.disk for use in orders[-1].disks}


def last_answer(world, within_s):
    """Run until the latest request is answered, and no further."""
    for _ in range(round(within_s * 10)):
        if answer := world.answers.get(world._requests):
            return answer
        world.after(0.1)
    return None


def started() -> tuple[World, San, DiskId]:
    world, san = clustered()
    reached(world)
    first = next(iter(san.luns))
    answer = world.ask(chosen("cluster disk 1"))
    assert isinstance(answer, Accepted), answer
    world.after(10)
    return world, san, first


def test_disk_chosen_as_witness_is_no_longer_used_for_storage() -> None:
    world, san, first = started()
    _, second = san.luns

    assert world.row("view")["votes"]["witness"] == ["Cluster Disk 1", "Disk", f"lun:{first}"]
    row = disk_row(world, first)
    assert (row["role"], row["state"], row["owner"]) == (DiskRole.WITNESS.value, "Offline", None)
    for name in "abc":
        assert used(world, name) == {second}
    assert 9090 not in world.events(), "that is told of disks that were in the cluster with 9010"


def test_same_witness_disk_under_another_name_changes_no_votes() -> None:
    world, _, first = started()
    index = world.row("view")["votes"]["index"]

    for path in (f"lun:{first}", first, "Cluster Disk 1"):
        assert isinstance(world.ask(chosen(path, name="quorum")), Accepted)
    assert world.row("view")["votes"]["index"] == index


def test_witness_disk_refuses_other_disk_operations() -> None:
    world, _, first = started()
    world.ask(SetProperty("EnableSharedVolumes", "Enabled"))

    for request in (
        AddSharedVolume("Cluster Disk 1", force=True),
        RemoveClusterDisk("Cluster Disk 1"),
        MaintainDisk("Cluster Disk 1", True),
    ):
        refusal = world.ask(request)
        assert isinstance(refusal, Declined), request
        assert "its role is Witness" in refusal.message
    assert isinstance(world.ask(MoveClusterDisk("Cluster Disk 1", None)), Declined)
    assert isinstance(world.ask(AddClusterDisk(first)), Declined)


def test_witness_disk_returns_to_available_storage_after_mode_change() -> None:
    world, san, first = started()
    before = world.row(f"disk/{first}")

    world.ask_later(NO_WITNESS)
    assert isinstance(last_answer(world, within_s=10), Accepted)

    row = disk_row(world, first)
    assert (row["role"], row["state"]) == (DiskRole.AVAILABLE.value, "Online")
    assert world.row(f"disk/{first}")["epoch"] > before["epoch"]
    assert owner_of(world, first) in "abc"
    assert used(world, "a") == set(san.luns)
    assert 9091 in world.events()


@pytest.mark.parametrize(("late_s", "expected"), [(2, "a"), (10, "c")])
def test_former_witness_waits_briefly_for_its_best_owner_to_register(late_s, expected):
    world, san, first = started()
    slow = world["a"]
    san.use(slow, first).granted = 0
    san.silent.add("a")
    san.report(slow)

    world.ask_later(NO_WITNESS)
    for _ in range(100):
        if disk_row(world, first)["role"] == DiskRole.WITNESS.value:
            world.after(0.1)
    world.after(late_s)
    san.silent.clear()
    for order in slow.received:
        if isinstance(order, GrantDisk):
            san(slow, order)
    world.drain()
    world.after(10)

    assert owner_of(world, first) == expected


@pytest.mark.parametrize("has_heard", [True, False])
def test_disk_keeps_witness_role_until_holder_releases_it(
    has_heard: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    world, _, first = started()
    index = world.row("view")["votes"]["index"] + has_heard
    holds = WitnessStatus(index, WitnessState.HELD, is_former=has_heard)
    assert world.ask(NO_WITNESS) is None

    with monkeypatch.context() as patch:
        patch.setattr(world["b"], "status", lambda: holds)
        world.after(10)
        assert disk_row(world, first)["role"] == DiskRole.WITNESS.value
    world.after(10)

    assert disk_row(world, first)["role"] == DiskRole.AVAILABLE.value


def test_unreleased_witness_disk_is_listed_and_delays_the_answer_only_up_to_a_timeout(monkeypatch):
    world, _, _ = started()
    holds = WitnessStatus(world.row("view")["votes"]["index"], WitnessState.HELD)
    world.ask(NO_WITNESS)
    monkeypatch.setattr(world["b"], "status", lambda: holds)

    assert last_answer(world, within_s=FOLLOW_UP_TIMEOUT_S - 5) is None
    assert isinstance(last_answer(world, within_s=10), Accepted)

    disk = GroupStatus(state_of(world), {}, leads=True).shared_resources()["Cluster Disk 1"]
    assert disk["group"] == "Cluster Group"
    assert disk["state"] == "Offline"


def test_a_disk_that_is_not_in_the_cluster_gets_a_row_when_it_is_the_witness() -> None:
    world, san = clustered()
    reached(world)
    third = DiskId("3" * 16)
    san.luns[third] = dataclasses.replace(next(iter(san.luns.values())), id=third, keys=set())
    for name in "abc":
        san.report(world[name])
    world.after(2)

    assert isinstance(world.ask(chosen(third)), Accepted)
    world.after(5)

    assert disk_row(world, third)["role"] == DiskRole.WITNESS.value
    assert isinstance(world.ask(AddClusterDisk(third)), Declined)


@pytest.mark.parametrize(
    ("content", "size_bytes", "fragment"),
    [
        (DiskContent.FOREIGN, 1 << 30, "which a witness would destroy"),
        (DiskContent.OURS, 1 << 30, "which a witness would destroy"),
        (DiskContent.DAMAGED, 1 << 30, "which a witness would destroy"),
        (DiskContent.BLANK, WITNESS_BYTES_MIN - 4096, "use a larger LUN"),
    ],
)
def test_non_blank_or_too_small_disk_is_refused_as_witness(
    content: DiskContent, size_bytes: int, fragment: str
) -> None:
    world, san = clustered()
    lun = next(iter(san.luns.values()))
    lun.content, lun.size_bytes = content, size_bytes
    for name in "abc":
        san.report(world[name])
    world.after(1)

    refusal = world.ask(chosen("Cluster Disk 1"))

    assert isinstance(refusal, Declined)
    assert refusal.is_lab_limit == (content in (DiskContent.OURS, DiskContent.FOREIGN))
    assert fragment in refusal.message


def test_volume_unknown_disk_or_wrong_kind_is_refused_as_witness() -> None:
    world, san, first = shared()

    for path, kind, fragment in (
        ("Cluster Disk 1", DISK, "a dedicated disk (5928)"),
        ("Cluster Disk 9", DISK, "no disk 'Cluster Disk 9'"),
        (f"lun:{first}", WitnessKind.SHARE, "needs the path of a folder"),
        ("Cluster Disk 2", WitnessKind.SHARE, "absolute path of a folder"),
    ):
        refusal = world.ask(chosen(path, kind))
        assert isinstance(refusal, Declined), path
        assert fragment in refusal.message
    assert san.luns[first].content is DiskContent.OURS


def test_a_disk_that_one_node_does_not_see_is_refused() -> None:
    world, san = clustered()
    world.after(1)
    strange = DiskId("4" * 16)
    san.luns[strange] = dataclasses.replace(next(iter(san.luns.values())), id=strange, keys=set())
    san.report(world["a"])
    world.after(1)

    refusal = world.ask(chosen(f"lun:{strange}"))

    assert isinstance(refusal, Declined)
    assert "is not visible to b, c" in refusal.message


def test_cluster_forms_with_witness_disk_before_disks_are_reported() -> None:
    disk = DiskId("6000000000000001")
    world = World("abc")
    reached(world)
    world.make_all_reachable()
    world.begin()
    world.connect()
    witness, mode = Witness("quorum1", DISK, f"lun:{disk}"), QuorumMode.NODE_AND_DISK
    world.ask(FormCluster("lab", tuple(map(NodeName, "abc")), TIMING, mode, witness))
    world.after(2)
    assert world.row("view")["votes"]["witness"] == ["quorum1", "Disk", f"lun:{disk}"]
    assert world.store.get(f"disk/{disk}").value is None

    with_san(world)
    world.after(5)

    row = disk_row(world, disk)
    assert (row["role"], row["size_bytes"]) == (DiskRole.WITNESS.value, 1 << 30)
    assert 9090 in world.events()
