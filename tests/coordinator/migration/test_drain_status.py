"""Drains as a script sees them: status, target, force, priority and failback."""

import pytest

from coordinator.membership.pauses import FailbackMode, PauseNode, ResumeNode
from coordinator.membership.stopping import StopNode
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import SetResource
from coordinator.vms.group_operations import StartGroup
from protocol.names import Verify
from tests.coordinator.builders import MIB
from tests.coordinator.driver import another, formed
from tests.coordinator.operating import accepted, add_vm, placement, refusal
from tests.coordinator.storage.clusters import DETECTED_S, owner_of, shared


def status(world, what="drain"):
    return world.node("a")[f"{what}_status"]


def pin(world, vm, *nodes):
    accepted(world, SetResource(f"Virtual Machine {vm}", (("PossibleOwners", list(nodes)),)), 0)


def test_the_status_follows_the_drain_and_the_node_ends_up_owning_nothing():
    world = formed()
    add_vm(world, "runs")
    add_vm(world, "off", start=False)
    world["a"].requests_commit = False
    assert status(world) == "NotInitiated"

    accepted(world, PauseNode("a", True))
    assert status(world) == "InProgress"
    world["a"].request_commit(world["a"].sources[1])
    world.after(3)
    assert (status(world), world.node("a")["vms"]) == ("Completed", [])
    assert placement(world, "runs", "off") == ["Online@b", "Offline@c"]

    accepted(world, ResumeNode("a"))
    assert (status(world), world.node("a")["vms"]) == ("NotInitiated", [])


def test_a_failed_drain_names_the_vm_and_the_cause_and_can_be_repeated():
    world = formed()
    add_vm(world, "stays")
    pin(world, "stays", "a")
    accepted(world, PauseNode("a", True), 5)

    assert status(world) == "Failed"
    assert "stays: each of b and c is not a possible owner" in world.node("a")["drain_reason"]
    pin(world, "stays")
    accepted(world, PauseNode("a", True))
    assert (status(world), world.node("a")["drain_reason"]) == ("Completed", "")


def test_stopping_node_during_drain_fails_the_drain():
    world = formed()
    add_vm(world, "stays")
    pin(world, "stays", "a")
    accepted(world, PauseNode("a", True), 0)
    accepted(world, StopNode("a"), 0)

    assert status(world) == "Failed"


def test_drain_to_named_target_moves_every_vm_that_can_run_there():
    world = formed()
    for name in ("one", "two", "other"):
        add_vm(world, name)
    pin(world, "other", "a", "b")
    accepted(world, PauseNode("a", True, "c"), 8)

    assert world.running() == {"a": ["other"], "b": [], "c": ["one", "two"]}
    assert (status(world), world.node("a")["drain_target"]) == ("Failed", "c")
    assert placement(world, "Cluster Group") == ["Online@c"]


def test_bad_targets_are_refused_before_the_node_is_paused():
    world = formed()
    requests = (PauseNode("a", True, "a"), PauseNode("a", True, "x"), PauseNode("a", False, "b"))

    codes = [refusal(world, request).code for request in requests]
    assert codes == ["same-node", "unknown-node", "bad-request"]
    assert world.node("a")["state"] == "Up"


def test_forced_drain_saves_unmovable_vm_and_fails_if_it_stays():
    world, _, _ = shared()
    add_vm(world, "stays", shared=True)
    pin(world, "stays", "a")
    accepted(world, PauseNode("a", True, force=True), 8)

    assert (status(world), world["a"].vms, world.vm("stays")["saved"]) == ("Failed", {}, True)
    assert "stays is saved" in world.node("a")["drain_reason"]


def test_a_forced_drain_completes_if_the_saved_vm_gets_another_owner():
    world, _, _ = shared()
    add_vm(world, "saved", shared=True)
    pin(world, "saved", "a", "b")
    accepted(world, PauseNode("a", True, "c", force=True), 8)

    assert (status(world), placement(world, "saved")) == ("Completed", ["Offline@b"])


def test_forced_drain_in_a_strict_cluster_moves_a_vm_without_another_possible_owner():
    world, _, _ = shared(strict=True)
    add_vm(world, "pinned", shared=True)
    pin(world, "pinned", "a")
    accepted(world, PauseNode("a", True, "c", force=True), 8)

    assert status(world) == "Completed"
    assert placement(world, "pinned") == ["Offline@c"]

    accepted(world, ResumeNode("a"))
    accepted(world, StartGroup("pinned"))
    assert placement(world, "pinned") == ["Online@a"]


@pytest.mark.parametrize(("memory_of_c", "owner"), [(32 * MIB, "b"), (600 * MIB, "c")])
def test_drain_moves_an_off_vm_also_without_room_but_prefers_a_node_with_room(memory_of_c, owner):
    world = formed(b={"memory_bytes": 32 * MIB}, c={"memory_bytes": memory_of_c})
    add_vm(world, "off", start=False, memory_bytes=400 * MIB)
    accepted(world, PauseNode("a", True))

    assert status(world) == "Completed"
    assert placement(world, "off") == [f"Offline@{owner}"]


def test_a_drain_fails_if_an_offline_group_stays():
    world = formed()
    add_vm(world, "stays", start=False)
    pin(world, "stays", "a")
    accepted(world, PauseNode("a", True))

    assert status(world) == "Failed"
    assert "stays is off" in world.node("a")["drain_reason"]


def test_a_drain_fails_if_its_vms_leave_because_the_node_died():
    world = formed()
    add_vm(world, "runs")
    world["a"].requests_commit = False
    accepted(world, PauseNode("a", True))
    world.die("a")
    world.after(DETECTED_S)

    assert (status(world), world.node("a")["vms"]) == ("Failed", [])


def paused_owner_of_the_volume(drain):
    """Pause node a so that the volume moves to c before b learns of the move."""
    world, san, disk = shared()
    assert owner_of(world, disk) == "a"
    add_vm(world, "runs", shared=True)
    add_vm(world, "off", shared=True, start=False)
    for name in ("runs", "off"):
        pin(world, name, "a", "b")
    san.silent.add("b")
    accepted(world, PauseNode("a", drain), 0)
    assert owner_of(world, disk) == "c"
    return world, san


@pytest.mark.parametrize("target", [None, "b"])
def test_a_migration_right_after_a_pause_waits_for_the_volume(target):
    world, san = paused_owner_of_the_volume(drain=False)
    request = MigrateVm("runs", target, "2008r2", Verify.OFF)
    assert world.attempt(accepted(world, request, 0)["attempt"])["state"] == "Queued"
    assert refusal(world, request).code == "vm-queued"

    san.silent.clear()
    world.connect("b")
    world.after(4)
    assert world.running()["b"] == ["runs"]


def test_a_drain_waits_for_a_target_that_reconnects_to_the_volume():
    world, san = paused_owner_of_the_volume(drain=True)
    world.after(3)
    assert status(world) == "InProgress"

    san.silent.clear()
    world.connect("b")
    world.after(4)
    assert (status(world), world.node("b")["vms"]) == ("Completed", ["off", "runs"])


def test_groups_drain_by_priority():
    world = formed()
    for name, priority in (("a-low", 1000), ("b-medium", 2000), ("c-high", 3000)):
        add_vm(world, name, Priority=priority)
    accepted(world, PauseNode("a", True), 5)

    assert [world.attempt(n)["vm"] for n in (1, 2, 3)] == ["c-high", "b-medium", "a-low"]


def test_after_a_failover_the_higher_priority_gets_the_memory():
    world = formed(b={"memory_bytes": 600 * MIB}, c={"memory_bytes": 32 * MIB})
    add_vm(world, "a-low", memory_bytes=400 * MIB, Priority=1000)
    add_vm(world, "b-high", memory_bytes=400 * MIB, Priority=3000)
    world.die("a")
    world.after(DETECTED_S)

    assert world.running()["b"] == ["b-high"]


def test_a_group_with_priority_0_fails_over_without_starting():
    world, _, _ = shared()
    add_vm(world, "manual", shared=True, Priority=0)
    world.die("a")
    world.after(DETECTED_S)

    assert placement(world, "manual") == ["Offline@b"]
    assert world["b"].vms == {}


@pytest.mark.parametrize(
    ("mode", "returned", "result"),
    [
        (FailbackMode.NONE, [], "NotInitiated"),
        (FailbackMode.POLICY, ["allows"], "Completed"),
        (FailbackMode.IMMEDIATE, ["allows", "off", "plain"], "Completed"),
    ],
)
def test_failback_returns_only_drained_groups(mode, returned, result):
    world = formed()
    add_vm(world, "plain")
    add_vm(world, "allows", AutoFailbackType=1)
    add_vm(world, "off", start=False)
    add_vm(world, "foreign", "b", AutoFailbackType=1)
    accepted(world, PauseNode("a", True), 5)
    accepted(world, ResumeNode("a", mode), 8)

    assert (world.node("a")["vms"], status(world, "failback")) == (returned, result)


def test_failback_survives_a_restart_of_the_node_and_a_new_leader():
    world = formed()
    add_vm(world, "sql01")
    accepted(world, PauseNode("a", True))
    world.die("a")
    world.after(DETECTED_S)
    accepted(world, ResumeNode("a", FailbackMode.IMMEDIATE), 60)
    assert status(world, "failback") == "InProgress"

    world["a"].restart()
    world.make_all_reachable()
    second = another(world)
    second.begin()
    second.connect()
    second.after(DETECTED_S)
    assert (second.running()["a"], status(second, "failback")) == (["sql01"], "Completed")


def test_a_failback_that_is_impossible_ends_as_failed():
    world = formed()
    add_vm(world, "sql01")
    accepted(world, PauseNode("a", True))
    pin(world, "sql01", "b", "c")
    accepted(world, ResumeNode("a", FailbackMode.IMMEDIATE), 15)

    assert (status(world, "failback"), world.events()[-1]) == ("Failed", 9131)


def test_move_is_pending_from_the_request_until_the_vm_has_arrived():
    def pending():
        groups = map(world.core.snapshot().group, ("first", "second"))
        return [(group["state"], group["move_pending"]) for group in groups]

    world = formed()
    add_vm(world, "first")
    add_vm(world, "second")
    world["a"].requests_commit = False
    accepted(world, PauseNode("a", True))
    assert pending() == [("Online", True)] * 2

    world["a"].requests_commit = True
    world["a"].request_commit(world["a"].sources[1])
    world.after(3)
    assert pending() == [("Online", False)] * 2

    accepted(world, ResumeNode("a", FailbackMode.IMMEDIATE), 0)
    assert pending() == [("Online", True)] * 2
    world.after(5)
    assert pending() == [("Online", False)] * 2
    assert world.running()["a"] == ["first", "second"]


@pytest.mark.parametrize("has_new_leader", [False, True])
def test_drain_leaves_a_vm_whose_migration_was_cancelled_until_it_is_repeated(has_new_leader):
    world = formed()
    add_vm(world, "first")
    add_vm(world, "second")
    world["a"].requests_commit = False
    accepted(world, PauseNode("a", True))

    accepted(world, CancelAttempt(1))
    if has_new_leader:
        world = another(world)
        world.begin()
        world.connect()
    world["a"].requests_commit = True
    world["a"].request_commit(world["a"].sources[2])
    world.after(DETECTED_S)

    assert world.running()["a"] == ["first"]
    assert status(world) == "Failed"
    assert "cancelled" in world.node("a")["drain_reason"]
    accepted(world, PauseNode("a", True))
    assert status(world) == "Completed"


def test_failback_leaves_a_vm_whose_migration_was_cancelled():
    world = formed()
    add_vm(world, "runs")
    accepted(world, PauseNode("a", True, "b"))
    world["b"].requests_commit = False
    accepted(world, ResumeNode("a", FailbackMode.IMMEDIATE))

    accepted(world, CancelAttempt(2), 5)

    assert status(world, "failback") == "Failed"
