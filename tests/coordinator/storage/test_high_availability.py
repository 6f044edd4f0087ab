"""In a cluster with shared volumes, a VM on local storage is pinned to its node."""

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted, Declined, Request
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from protocol.names import Verify, VmName
from tests.coordinator.builders import spec
from tests.coordinator.driver import World, formed, with_vm
from tests.coordinator.storage.clusters import DETECTED_S, SQL, A, B, on_volume, shared
from tests.coordinator.storage.san import San


def with_local() -> tuple[World, San]:
    world, san, _ = shared()
    assert isinstance(world.ask(CreateVm(SQL, spec(), A, True, local=True)), Accepted)
    world.after(3)
    return world, san


@pytest.mark.parametrize(
    "request_",
    [
        MoveGroup(SQL, B),
        MoveGroup(SQL, None),
        MigrateVm(SQL, B, "", Verify.OFF),
        MigrateVm(SQL, None, "", Verify.OFF),
    ],
)
def test_moving_running_local_vm_is_refused(request_: Request) -> None:
    world, _ = with_local()

    refusal = world.ask(request_)

    assert isinstance(refusal, Declined)
    assert (refusal.status, refusal.code) == (409, "not-highly-available")
    assert refusal.message == (
        "VM sql01 is not on shared storage, so it is not highly available and stays on node a:"
        " move its files to a shared volume (`hvlab vm move-storage sql01 --to Volume1`)."
    )
    assert world.vm("sql01")["node"] == "a"


def test_moving_stopped_local_vm_is_refused() -> None:
    world, _ = with_local()
    world.ask(StopVm(SQL))
    world.after(3)

    refusal = world.ask(MoveGroup(SQL, B))

    assert isinstance(refusal, Declined)
    assert refusal.code == "not-highly-available"


def test_local_vm_stays_down_until_its_node_returns() -> None:
    world, _ = with_local()
    world.die("a")
    world.after(2 * DETECTED_S)

    row = world.row("vm/sql01")
    assert (row["owner"], row["live"]) == ("a", False)
    assert row["waiting"] == (
        "it is not on shared storage, so only node a can run it, and that node is not Up"
    )
    world["a"].restart()
    world.make_all_reachable()
    world.connect("a")
    world.after(2 * DETECTED_S)
    row = world.row("vm/sql01")
    assert (row["owner"], row["live"], row["waiting"]) == ("a", True, "")
    assert row["owner_incarnation"] == world["a"].incarnation


def test_vm_on_shared_volume_fails_over_while_local_vm_stays() -> None:
    world, _ = with_local()
    other = VmName("sql02")
    world.ask(CreateVm(other, on_volume(), A, True))
    world.after(3)
    world.die("a")
    world.after(3 * DETECTED_S)

    assert world.row("vm/sql02")["owner"] != "a"
    assert world.row("vm/sql01")["owner"] == "a"


def test_vm_fails_over_in_cluster_without_shared_volumes() -> None:
    world = with_vm(formed())
    world.die("a")
    world.after(2 * DETECTED_S)

    row = world.row("vm/sql01")
    assert row["owner"] != "a"
    assert row["live"] is True


def test_drain_ends_and_logs_local_vm_that_stays() -> None:
    world, _ = with_local()

    world.ask(PauseNode(A, True))
    world.after(10)

    row = world.row("node/a")
    assert (row["paused"], row["draining"]) == (True, False)
    assert world.vm("sql01")["node"] == "a"
    assert 1137 in world.events(), "and that it stayed is told"


@pytest.mark.parametrize("clustered", [True, False])
def test_pause_that_holds_back_a_vm_without_a_group_is_a_limit_of_hvlab(clustered):
    world, _, _ = shared()
    world.ask(CreateVm(SQL, spec(), A, False, local=True, clustered=clustered))
    world.ask(PauseNode(A, False))

    start = world.ask(StartVm(SQL))
    create = world.ask(CreateVm("web", spec(), A, False, local=True, clustered=clustered))

    assert "Resume node a" in start.message
    assert create.code == "node-paused"
    assert start.is_lab_limit == create.is_lab_limit == (not clustered)
