"""A node that the quorum needs stops its VMs before it shuts down."""

import pytest

from coordinator.membership.shutdown import StartCluster
from coordinator.membership.stopping import ShutDownNode, StartNode, StopNode
from coordinator.resources.control import SetResource
from coordinator.vms.group_operations import MoveGroup, SetGroup
from coordinator.vms.node_shutdown import StopNodeVms
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.roles import SetVmRole
from tests.coordinator.migration.clusters import with_volumes
from tests.coordinator.operating import accepted, add_vm, refusal
from tests.coordinator.storage.clusters import DETECTED_S, shared


@pytest.fixture
def world():
    """The quorum needs both a, which runs the VM, and b."""
    world = with_volumes("2008r2")
    add_vm(world, "vm", shared=True)
    accepted(world, StopNode("c"), 10)
    return world


def reboot(world):
    world["a"].restart()
    world.make_all_reachable()
    world.connect("a")
    world.after(2 * DETECTED_S)


def test_vm_is_saved_and_resumes_only_when_the_quorum_is_back(world):
    assert accepted(world, StopNodeVms("a"), 10)["remaining"] == ["vm"]

    assert accepted(world, StopNodeVms("a"))["remaining"] == []
    assert world.vm("vm")["saved"]
    assert world.vm("vm")["state"] == "Offline"
    reboot(world)
    assert world.vm("vm")["state"] == "Online"


def test_offline_action_decides(world):
    accepted(world, SetResource("Virtual Machine vm", (("OfflineAction", 0),)))

    accepted(world, StopNodeVms("a"), 10)

    assert world.vm("vm")["power_state"] == "Off"


def test_group_without_auto_start_stays_saved(world):
    accepted(world, SetGroup("vm", (("Priority", 0),)))
    accepted(world, StopNodeVms("a"), 10)

    reboot(world)

    assert world.vm("vm")["power_state"] == "Saved"


@pytest.mark.parametrize("start", [StartNode("a"), StartCluster()], ids=["node", "cluster"])
def test_start_cancels_the_shutdown(world, start):
    accepted(world, StopNodeVms("a"), 10)

    accepted(world, start, 10)

    assert world.vm("vm")["state"] == "Online"


def test_node_takes_no_further_vm(world):
    accepted(world, StopNodeVms("b"))

    assert "shutting down" in refusal(world, MoveGroup("vm", "b")).message


def test_node_waits_for_the_saves_of_another_that_shuts_down(world):
    world.ask(StopNodeVms("a"))

    assert accepted(world, StopNodeVms("b"))["remaining"] == ["vm"]


def add_unclustered(world, name, stop_action, **place):
    add_vm(world, name, **place)
    accepted(world, SetVmRole(name, clustered=False))
    accepted(world, SetVm(name, {"stop_action": stop_action}))


@pytest.mark.parametrize(
    ("personality", "shutdown"),
    [("2008r2", StopNodeVms), ("2008r2", ShutDownNode), ("2012r2", ShutDownNode)],
)
def test_vms_that_are_not_clustered_follow_their_stop_action(personality, shutdown):
    world = with_volumes(personality)
    add_unclustered(world, "saved", "Save", local=True)
    add_unclustered(world, "default", "Default", shared=True)
    add_unclustered(world, "off", "TurnOff", shared=True)
    add_unclustered(world, "down", "ShutDown", shared=True)
    accepted(world, SetVm("down", {"shutdown_service": False}))  # so that the attempt shows

    accepted(world, shutdown("a"), 10)

    assert world.vm("saved")["saved"]
    assert world.vm("default")["saved"]
    assert world.vm("off")["power_state"] == "Off"
    assert not world.vm("off")["shutdown_failure"]
    assert world.vm("down")["power_state"] == "Off"
    assert world.vm("down")["shutdown_failure"]
    accepted(world, StartNode("a"))
    reboot(world)
    assert {world.vm(name)["state"] for name in ("saved", "default", "off", "down")} == {"Online"}


@pytest.mark.parametrize("strict", [False, True])
def test_default_stop_action_saves_a_vm_without_files(strict):
    world, _, _ = shared(strict=strict)
    add_unclustered(world, "own", "Default", local=True)

    accepted(world, ShutDownNode("a"), 10)

    assert world.vm("own")["saved"]


def test_stop_action_does_not_apply_to_a_group(world):
    accepted(world, SetVm("vm", {"stop_action": "TurnOff"}))

    accepted(world, StopNodeVms("a"), 10)

    assert world.vm("vm")["saved"]


def test_stop_action_does_not_apply_to_a_stop_of_the_service():
    world = with_volumes("2008r2")
    add_unclustered(world, "own", "TurnOff", shared=True)

    accepted(world, StopNode("a"), 10)

    assert world.vm("own")["saved"]
