"""Remove-Cluster: refused while anything remains; afterwards the nodes are free for reuse."""

from typing import Any

import pytest

from coordinator.events import RequestId
from coordinator.membership.forming import FormCluster
from coordinator.membership.removing import RemoveCluster, RemoveClusterPlan
from coordinator.requests import Accepted, Declined
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.rows import VIEW, ViewRow
from coordinator.txn.writer import WriteSet
from coordinator.vms.lifecycle import DeleteVm, StopVm
from coordinator.vms.roles import SetVmRole
from protocol.disks import DiskId, DiskRole
from protocol.messages import Evicted, ReadWitnessCopy
from protocol.names import NodeName, View, ViewNumber, VmName, VoteConfig, Witness, WitnessKind
from tests.coordinator.builders import TIMING
from tests.coordinator.driver import World, formed, with_vm
from tests.coordinator.plan_harness import PlanHarness, member

A, B = NodeName("a"), NodeName("b")
DISK = VoteConfig(1, (), witness=Witness("w", WitnessKind.DISK, "/w"), witness_votes=1)


def removed(names: str = "abc") -> World:
    world = formed(names)
    world.after(10)
    answer = world.ask(RemoveCluster())
    assert answer == Accepted({"cluster": "test"})
    return world


def test_removal_notifies_all_nodes_and_makes_them_available() -> None:
    world = removed()

    assert [world[name].cluster for name in "abc"] == [None] * 3
    assert world.links == {}, "each says Hello anew, in a life that knows nothing"
    world.connect()
    snapshot = world.core.snapshot()
    assert (snapshot.status["cluster"], snapshot.leads, snapshot.nodes) == (None, True, ())
    assert [node["name"] for node in snapshot.available] == ["a", "b", "c"]
    assert world.events()[-2:] == [9005, 9001]


def test_nodes_of_removed_cluster_form_new_cluster_from_view_1() -> None:
    world = removed()
    world.connect()

    world.ask(FormCluster("next", (A, B), TIMING))
    world.after(2)

    view = world.row("view")
    assert [member["incarnation"] for member in view["members"]] == ["a-2", "b-2"]
    assert (view["number"], view["held"]) == (1, True)
    assert [node["name"] for node in world.core.snapshot().available] == ["c"]


def test_node_absent_during_removal_is_evicted_and_triggers_no_restore() -> None:
    world = formed()
    world.after(10)
    world.die("c")
    world.after(10)
    cluster = world["c"].cluster
    world.ask(RemoveCluster())
    world.connect("a", "b")
    for next_one in (False, True):
        if next_one:
            world.ask(FormCluster("next", (A, B), TIMING))
            world.after(2)
        world["c"].cluster, world["c"].votes = cluster, DISK
        world["c"].received.clear()

        world.connect("c")

        assert [type(message) for message in world["c"].received] == [Evicted]
        assert not world.sent(ReadWitnessCopy)


def test_removal_is_refused_while_groups_remain() -> None:
    world = with_vm(formed())

    refusal = world.ask(RemoveCluster())
    assert isinstance(refusal, Declined)
    assert refusal.code == "groups-remain"
    assert not refusal.is_lab_limit
    assert "sql01" in refusal.message
    assert world.running()["a"] == ["sql01"]

    world.ask(StopVm(VmName("sql01")))
    world.after(5)
    world.ask(DeleteVm(VmName("sql01")))
    world.after(5)
    assert isinstance(world.ask(RemoveCluster()), Accepted)


def with_witness(harness: PlanHarness) -> None:
    view = View(ViewNumber(2), (member("a"), member("b"), member("c")), DISK)
    harness.put(VIEW, ViewRow(view, view, harness.state.term).data())


def with_disk(harness: PlanHarness) -> None:
    disk = DiskRow(DiskId("6001"), 1, 2**30, DiskRole.AVAILABLE)
    harness.put(disk_key(disk.id), disk.data())


def with_new_votes(harness: PlanHarness) -> None:
    harness.state.quiet_until = harness.state.now


def while_validating(harness: PlanHarness) -> None:
    harness.state.validating = {"validation": 1}


@pytest.mark.parametrize(
    ("change", "code"),
    [
        (with_witness, "witness-remains"),
        (with_disk, "disks-remain"),
        (with_new_votes, "view-pending"),
        (while_validating, "cluster-busy"),
    ],
)
def test_removal_refusal_names_the_blocker(change: Any, code: str) -> None:
    harness, plan = PlanHarness(), RemoveClusterPlan(RequestId(1), RemoveCluster())
    assert isinstance(plan.prepare(harness.state), WriteSet)

    change(harness)

    refusal = plan.prepare(harness.state)
    assert isinstance(refusal, Declined)
    assert refusal.code == code


def test_vm_that_is_not_clustered_keeps_the_cluster_only_in_hvlab() -> None:
    world = with_vm(formed())
    assert isinstance(world.ask(SetVmRole(VmName("sql01"), False)), Accepted)

    refusal = world.ask(RemoveCluster())

    assert isinstance(refusal, Declined)
    assert refusal.is_lab_limit
