"""The event log records when a guest's memory was lost or deliberately discarded."""

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.membership.shutdown import StopCluster
from coordinator.membership.stopping import StopNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import FailResource
from coordinator.vms.group_operations import MoveGroup, MoveType
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.saving import StopGroup
from protocol.messages import Decided, Ended, SaveVm, VmNotSaved, VmStopped
from protocol.messages import StartVm as StartOrder
from protocol.names import Verify
from tests.coordinator.operating import accepted, add_vm, group, placement, resource
from tests.coordinator.storage.clusters import DETECTED_S, shared
from tests.support.coordinator.vm_memory import fates, intercept

SAVING = [StopGroup("vm"), MoveGroup("vm", "b", MoveType.QUICK), StopNode("a"), StopCluster()]


def cluster(**more):
    world, _, _ = shared()
    add_vm(world, "vm", **{"shared": True, **more})
    return world


@pytest.mark.parametrize("operation", SAVING)
def test_completed_save_loses_no_memory(operation):
    world = cluster()
    accepted(world, operation, 8)

    assert (world["a"].vms, fates(world)) == ({}, set())


@pytest.mark.parametrize("operation", SAVING)
def test_node_death_during_a_save_loses_the_memory(operation):
    world = cluster()
    intercept(world["a"], SaveVm)
    accepted(world, operation, 1)
    world.die("a")
    world.after(DETECTED_S)

    assert (world.vm("vm")["saved"], fates(world)) == (False, {("vm", "lost")})


@pytest.mark.parametrize("operation", SAVING)
def test_guest_failure_during_a_save_loses_the_memory(operation):
    world = cluster()

    def crash(head, order):
        world["a"].vms.pop(order.vm, None)
        return VmStopped(*head, order.vm, order.epoch, "its worker died")

    intercept(world["a"], SaveVm, crash)
    accepted(world, operation, 5)

    assert fates(world) == {("vm", "lost")}


@pytest.mark.parametrize(
    ("operation", "is_lost"), list(zip(SAVING, (False, False, True, True), strict=True))
)
def test_failed_save_loses_the_memory_only_if_the_vm_must_stop(operation, is_lost):
    world = cluster()
    intercept(world["a"], SaveVm, lambda head, to: VmNotSaved(*head, to.vm, to.epoch, "no space"))
    accepted(world, operation, 5)

    assert (("vm", "lost") in fates(world)) == is_lost
    assert ("vm" not in world["a"].vms) == is_lost
    assert group(world, "vm")["wish"] == resource(world, "Virtual Machine vm")["wish"] == "on"


@pytest.mark.parametrize("operation", [StopVm("vm"), MoveGroup("vm", "b", MoveType.TURN_OFF)])
def test_turning_off_discards_the_memory(operation):
    world = cluster()
    accepted(world, operation)

    assert fates(world) == {("vm", "discarded")}


@pytest.mark.parametrize("operation", [StopNode("a"), PauseNode("a", True, force=True)])
def test_vm_without_a_volume_is_discarded_when_it_has_to_leave(operation):
    world = cluster(shared=False, local=True)
    accepted(world, operation, 8)

    assert (fates(world), world.node("a")["running_vms"]) == ({("vm", "discarded")}, [])


def test_resource_failure_loses_the_memory():
    world = cluster()
    accepted(world, FailResource("Virtual Machine vm"))

    assert (placement(world, "vm"), fates(world)) == (["Online@a"], {("vm", "lost")})


@pytest.mark.parametrize("is_saved", [False, True])
def test_vm_whose_node_dies_during_its_start_is_not_online_and_loses_nothing(is_saved):
    world = cluster(start=is_saved)
    if is_saved:
        accepted(world, StopGroup("vm"))
    intercept(world["a"], StartOrder)
    accepted(world, StartVm("vm"), 0)
    world.die("a")
    assert world.vm("vm")["state"] == "OnlinePending"

    world.after(DETECTED_S)
    assert (world.vm("vm")["state"], fates(world)) == ("Online", set())


def migrate(world):
    return accepted(world, MigrateVm("vm", "b", "2008r2", Verify.OFF))["attempt"]


def test_completed_migration_loses_no_memory():
    world = cluster()
    record = world.attempt(migrate(world))

    assert (record["outcome"], record["memory_lost"], fates(world)) == ("completed", "", set())


def test_migration_reports_the_death_of_its_target_after_the_commit():
    world = cluster()
    intercept(world["b"], Decided)
    number = migrate(world)
    world.die("b")
    world.after(DETECTED_S)

    assert "node b was removed" in world.attempt(number)["memory_lost"]
    assert fates(world) == {("vm", "lost")}


def test_migration_reports_a_guest_that_its_target_lost_after_the_commit():
    world = cluster()

    def lose(head, order):
        return Ended(*head, order.attempt, False, order.decision, (), stop_reason="Pages are gone.")

    intercept(world["b"], Decided, lose)

    assert world.attempt(migrate(world))["memory_lost"] == "Pages are gone."
