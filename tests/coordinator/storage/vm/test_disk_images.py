"""A disk gets its image when its VM is created, or else before anything reads it."""

from dataclasses import replace

import pytest

from coordinator.requests import Accepted
from coordinator.storage.vm.jobs import FillDisk
from coordinator.storage.vm.vhd_jobs import CreateVhd
from coordinator.vms.create_request import CreateVm
from protocol.messages import StartVm
from protocol.messages.disk_jobs import Effect
from protocol.names import Fill, LinuxGuest, VmDisk, VmSpec
from protocol.workload import LINUX_WORKLOAD
from tests.support.coordinator.vm_vhd_jobs import CHILD, MIB, Lab

GUEST = LinuxGuest(disk_image="/own.img")
DISKS = (VmDisk("Volume1", "gold/disk1.vhdx", MIB),)
SPEC = VmSpec(128 * MIB, LINUX_WORKLOAD, Fill.ZERO, 1, DISKS, "Volume1", guest=GUEST)


def starts(lab):
    lab.world.after(2)
    return [send.message for send in lab.world.sent(StartVm) if send.message.vm == "gold"]


@pytest.fixture
def lab():
    lab = Lab()
    for agent in lab.world.core.state.agents:
        agent.hello = replace(agent.hello, linux_problem="")
    return lab


@pytest.fixture
def unfilled(lab):
    """The lab has a VM that was created while no node reached its volume."""
    reports = [(agent, agent.storage) for agent in lab.world.core.state.agents]
    for agent, _ in reports:
        agent.storage = None
    assert isinstance(lab.world.ask(CreateVm("gold", SPEC, None, start=False)), Accepted)
    for agent, report in reports:
        agent.storage = report
    return lab


def test_answer_and_start_wait_for_the_fill(lab):
    assert lab.world.ask(CreateVm("gold", SPEC, None, start=True)) is None
    assert lab.order.steps[0].is_disk_image
    assert not starts(lab)

    lab.end()

    assert isinstance(lab.world.answers[lab.world._requests], Accepted)
    (disk,) = starts(lab)[0].spec.disks
    assert disk.must_exist
    assert disk.serial  # or the first boot would open the image again


@pytest.mark.parametrize("effect", [Effect.NONE, Effect.UNKNOWN])
def test_failed_fill_leaves_no_vm(lab, effect):
    refusal = lab.run(CreateVm("gold", SPEC, None, start=True), "No room.", "", None, effect)

    assert refusal.code == "vhd-job-failed"
    assert "No room." in refusal.message
    assert "gold" not in lab.world.core.state.cache.vms
    assert "gold" in lab.removed()
    assert not starts(lab)


def test_unfilled_disk_is_filled_before_it_gets_a_child(unfilled):
    unfilled.do(CreateVhd(CHILD, 0, parent="Volume1/gold/disk1.vhdx"))

    assert [step.is_disk_image for step in unfilled.order.steps] == [True, False]


def test_failed_fill_keeps_a_vm_that_existed_before(unfilled):
    assert unfilled.run(FillDisk("gold"), "No image.").code == "vhd-job-failed"
    assert "gold" in unfilled.world.core.state.cache.vms
