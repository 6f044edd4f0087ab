"""A Linux guest gets a machine type at each cold start, and keeps it with its memory."""

from dataclasses import replace

import pytest

from coordinator.groups.machine_types import check_revert
from coordinator.groups.ownership import assign_owner, choose_node
from coordinator.migration import admission
from coordinator.store.rows import vm_key
from coordinator.vms.io.transfers import ImportBody, import_request
from protocol.checkpoints.tree import Checkpoint
from protocol.names import Fill, LinuxGuest, SavedState, VmSpec
from protocol.workload import LINUX_WORKLOAD
from tests.coordinator.plan_harness import SQL, A, B, C, PlanHarness

OLD, NEW = "pc-i440fx-7.2", "pc-i440fx-8.2"
LINUX = VmSpec(128 << 20, LINUX_WORKLOAD, Fill.ZERO, 1, guest=LinuxGuest(machine=OLD))
SAVED = replace(LINUX, saved=SavedState(1))


def cluster_of(*offers, spec=LINUX):
    """A node for each offer of types, and a VM on the first."""
    harness = PlanHarness("abc"[: len(offers)])
    for node, offer in zip(harness.names, offers, strict=True):
        agent = harness.agent(node)
        agent.hello = replace(
            agent.hello, linux_problem="", memory_bytes=1 << 30, machine_types=offer
        )
    harness.vm()
    harness.put(vm_key(SQL), replace(harness.row(), spec=spec).data())
    harness.report("a", SQL, int(harness.row().epoch))
    return harness


@pytest.mark.parametrize(
    ("own", "other", "spec", "expected"),
    [
        ((NEW, OLD), (NEW, OLD), LINUX, NEW),
        ((NEW, OLD), (), LINUX, NEW),
        ((NEW, OLD), (OLD,), LINUX, OLD),
        ((NEW,), (OLD,), LINUX, NEW),
        ((NEW, OLD), (NEW, OLD), SAVED, OLD),
    ],
)
def test_cold_start_takes_the_first_type_that_all_nodes_have(own, other, spec, expected):
    harness = cluster_of(own, other, spec=spec)

    assert assign_owner(harness.state, harness.row(), A).spec.guest.machine == expected


def test_guest_migrates_only_to_a_node_with_its_type():
    harness = cluster_of((OLD,), (NEW,), (NEW, OLD))

    refusal = admission.migration_target(harness.state, SQL, B)

    assert refusal.code == "no-linux"
    assert OLD in refusal.message
    assert admission.migration_target(harness.state, SQL, None)[1] == C


@pytest.mark.parametrize(("spec", "expected"), [(LINUX, A), (SAVED, B)])
def test_only_a_saved_guest_needs_its_type_to_start(spec, expected):
    harness = cluster_of((NEW,), (NEW, OLD), spec=spec)

    assert choose_node(harness.state, harness.row(), stays=True) == expected


def test_running_guest_is_not_given_up_for_a_checkpoint_that_cannot_resume():
    harness = cluster_of((NEW,))

    refusal = check_revert(harness.state, harness.row(), Checkpoint(1, "c", 0.0, SAVED))

    assert refusal.code == "no-linux"
    assert check_revert(harness.state, harness.row(), Checkpoint(1, "c", 0.0, LINUX)) is None


def test_import_keeps_the_type():
    fields = {"name": "a", "memory": "128MiB", "folder": "/a", "guest": "linux", "machine": NEW}

    assert import_request(ImportBody(**fields)).create.spec.guest.machine == NEW
