"""A node that the quorum needs stops its VMs before it shuts down."""

import pytest

from coordinator.membership.shutdown import StartCluster
from coordinator.membership.stopping import StartNode, StopNode
from coordinator.resources.control import SetResource
from coordinator.vms.group_operations import MoveGroup, SetGroup
from coordinator.vms.node_shutdown import StopNodeVms
from tests.coordinator.migration.clusters import with_volumes
from tests.coordinator.operating import accepted, add_vm, refusal
from tests.coordinator.storage.clusters import DETECTED_S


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
