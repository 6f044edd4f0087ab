"""Linux guests: valid specifications, the nodes that may get one, and powering off."""

from dataclasses import replace

import pytest

from coordinator.groups.ownership import assign_owner, choose_node, explain_unplaced
from coordinator.migration import admission
from coordinator.store.rows import vm_key
from coordinator.store.serialization import read_spec, spec_data
from coordinator.vms import vm_checks
from coordinator.vms.create_request import CreateVm
from coordinator.vms.stops import RecordStopped
from protocol.names import POWERED_OFF, Fill, LinuxGuest, SavedState, VmSpec, Workload
from protocol.vm_settings.table import StoredSettings
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.plan_harness import SQL, WEB, A, B, C, PlanHarness

LINUX = VmSpec(128 << 20, LINUX_WORKLOAD, Fill.ZERO, 1, guest=LinuxGuest())
NO_QEMU = "qemu-system-x86_64 is not installed"


def harness_of(*problems):
    """A node for each problem, and a Linux VM on the first."""
    harness = PlanHarness("abc"[: len(problems)])
    for node, problem in zip(harness.names, problems, strict=True):
        agent = harness.agent(node)
        agent.hello = replace(agent.hello, linux_problem=problem, memory_bytes=1 << 30)
    harness.vm()
    harness.put(vm_key(SQL), replace(harness.row(), spec=LINUX).data())
    harness.report("a", SQL, int(harness.row().epoch))
    return harness


def place(harness, node=None, spec=LINUX):
    return vm_checks.node_for_new_vm(harness.state, CreateVm(WEB, spec, node, True))


@pytest.mark.parametrize("problem", [NO_QEMU, None])
def test_node_without_linux_support_is_not_chosen_for_linux_vm(problem):
    harness = harness_of("", problem, "")

    assert place(harness) == C
    assert admission.migration_target(harness.state, SQL, None)[1] == C
    assert place(harness, spec=replace(LINUX, guest=None, workload=Workload("idle"))) == B


def test_failover_skips_nodes_without_linux_support():
    harness = harness_of(NO_QEMU, NO_QEMU, "")

    assert choose_node(harness.state, harness.row(), stays=True) == C


def test_refusals_say_what_is_missing():
    harness, nowhere = harness_of("", NO_QEMU), harness_of(NO_QEMU, NO_QEMU)

    for refusal in (
        place(harness, B),
        place(nowhere),
        admission.migration_target(harness.state, SQL, B),
        admission.migration_target(harness.state, SQL, None),
    ):
        assert (refusal.status, refusal.code) == (409, "no-linux")
        assert refusal.is_lab_limit
        assert NO_QEMU in refusal.message
    assert NO_QEMU in explain_unplaced(nowhere.state, nowhere.row()).reason


@pytest.mark.parametrize(
    ("changes", "code", "named"),
    [
        ({"memory_bytes": 64 << 20}, "bad-memory", "128MiB"),
        ({"memory_bytes": (128 << 20) + 4096}, "bad-memory", "whole number"),
        ({"workload": Workload("wave")}, "bad-guest", "workload"),
        ({"guest": LinuxGuest("vmlinuz")}, "bad-guest", "vmlinuz"),
        ({"guest": LinuxGuest(initrd="/a\0b")}, "bad-guest", "initrd"),
        ({"guest": LinuxGuest(append="a\nb")}, "bad-guest", "control characters"),
        ({"booted_processors": 65}, "bad-guest", "1 to 64"),
    ],
)
def test_invalid_specification_is_refused(changes, code, named):
    refusal = vm_checks.check_spec(harness_of("").state, replace(LINUX, **changes))

    assert refusal.code == code
    assert refusal.is_lab_limit == (code == "bad-memory")
    assert named in refusal.message


def test_linux_specification_round_trips():
    spec = replace(LINUX, guest=LinuxGuest("/k", "/i", "a=b"), booted_processors=2)

    assert read_spec(spec_data(spec)) == spec


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, 4),
        ({"booted_processors": 2}, 4),
        ({"saved": SavedState(1)}, 1),  # as released versions saved every guest
        ({"guest": None}, 1),
    ],
)
def test_linux_guest_gets_processor_count_only_when_it_boots(changes, expected):
    harness = harness_of("")
    settings = StoredSettings(processor_count=4)
    vm = replace(harness.row(), spec=replace(LINUX, **changes), settings=settings)

    assert assign_owner(harness.state, vm, A).spec.booted_processors == expected


@pytest.mark.parametrize(("reason", "is_on"), [(POWERED_OFF, False), ("QEMU was killed.", True)])
def test_guest_power_off_turns_vm_off_but_crash_keeps_it_on(reason, is_on):
    harness = harness_of("", "")
    row = harness.row()

    harness.write(
        RecordStopped(SQL, row.owner_incarnation, row.epoch, reason, powered_off=not is_on)
    )

    assert (harness.row().on, harness.row().live, harness.row().owner) == (is_on, is_on, A)
