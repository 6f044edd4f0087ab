"""Linux guests: valid specifications, the nodes that may get one, and powering off."""

from dataclasses import replace

import pytest

from coordinator.groups.ownership import choose_node, unplaced_reason
from coordinator.migration import admission
from coordinator.requests import CreateVm
from coordinator.store.rows import vm_key
from coordinator.store.serialization import read_spec, spec_data
from coordinator.vms import vm_checks
from coordinator.vms.stops import RecordStopped
from protocol.names import POWERED_OFF, Fill, LinuxGuest, VmSpec, Workload
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.stage import SQL, WEB, A, B, C, Stage

LINUX = VmSpec(128 << 20, LINUX_WORKLOAD, Fill.ZERO, 1, guest=LinuxGuest())
NO_QEMU = "qemu-system-x86_64 is not installed"


def stage_of(*problems):
    """A node for each problem, and a Linux VM on the first."""
    stage = Stage("abc"[: len(problems)])
    for node, problem in zip(stage.names, problems, strict=True):
        agent = stage.agent(node)
        agent.hello = replace(agent.hello, linux_problem=problem, memory_bytes=1 << 30)
    stage.vm()
    stage.put(vm_key(SQL), replace(stage.row(), spec=LINUX).data())
    stage.report("a", SQL, int(stage.row().epoch))
    return stage


def place(stage, node=None, spec=LINUX):
    return vm_checks.node_for_new_vm(stage.state, CreateVm(WEB, spec, node, True))


@pytest.mark.parametrize("problem", [NO_QEMU, None])
def test_node_without_linux_support_is_not_chosen_for_linux_vm(problem):
    stage = stage_of("", problem, "")

    assert place(stage) == C
    assert admission.migration_target(stage.state, SQL, None)[1] == C
    assert place(stage, spec=replace(LINUX, guest=None, workload=Workload("idle"))) == B


def test_failover_skips_nodes_without_linux_support():
    stage = stage_of(NO_QEMU, NO_QEMU, "")

    assert choose_node(stage.state, stage.row(), stays=True) == C


def test_refusals_say_what_is_missing():
    stage, nowhere = stage_of("", NO_QEMU), stage_of(NO_QEMU, NO_QEMU)

    for refusal in (
        place(stage, B),
        place(nowhere),
        admission.migration_target(stage.state, SQL, B),
        admission.migration_target(stage.state, SQL, None),
    ):
        assert (refusal.status, refusal.code) == (409, "no-linux")
        assert NO_QEMU in refusal.message
    assert NO_QEMU in unplaced_reason(nowhere.state, nowhere.row())


@pytest.mark.parametrize(
    ("changes", "code", "named"),
    [
        ({"memory_bytes": 64 << 20}, "bad-memory", "128MiB"),
        ({"memory_bytes": (128 << 20) + 4096}, "bad-memory", "whole number"),
        ({"workload": Workload("wave")}, "bad-guest", "workload"),
        ({"guest": LinuxGuest("vmlinuz")}, "bad-guest", "vmlinuz"),
        ({"guest": LinuxGuest(initrd="/a\0b")}, "bad-guest", "initrd"),
        ({"guest": LinuxGuest(append="a\nb")}, "bad-guest", "control characters"),
    ],
)
def test_invalid_specification_is_refused(changes, code, named):
    refusal = vm_checks.check_spec(stage_of("").state, replace(LINUX, **changes))

    assert refusal.code == code
    assert named in refusal.message


def test_linux_specification_round_trips():
    spec = replace(LINUX, guest=LinuxGuest("/k", "/i", "a=b"))

    assert read_spec(spec_data(spec)) == spec


@pytest.mark.parametrize(("reason", "is_on"), [(POWERED_OFF, False), ("QEMU was killed.", True)])
def test_guest_power_off_turns_vm_off_but_crash_keeps_it_on(reason, is_on):
    stage = stage_of("", "")
    row = stage.row()

    stage.write(RecordStopped(SQL, row.owner_incarnation, row.epoch, reason))

    assert (stage.row().on, stage.row().live, stage.row().owner) == (is_on, is_on, A)
