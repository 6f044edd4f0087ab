import copy
from dataclasses import replace
from typing import Any

import pytest

from coordinator.events import RequestId
from coordinator.store.rows import CLUSTER
from coordinator.store.rule_rows import Reservation, Waiting
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import (
    CreateVmPlan,
    DeleteVm,
    DeleteVmPlan,
    StartVm,
    StartVmPlan,
    StopVm,
    StopVmPlan,
)
from coordinator.vms.stops import RecordStopped
from protocol.names import NodeName, VmName, VmSpec, Workload
from tests.coordinator.builders import MIB, spec
from tests.coordinator.plan_harness import (
    NODE_BYTES,
    SQL,
    WEB,
    A,
    B,
    C,
    PlanHarness,
    ids_of,
    incarnation_of,
)

ASKER = RequestId(1)
HUGE_SET = replace(spec(8192), workload=Workload("hotspot", 0, 8193))


def create(
    vm: VmName = SQL, size: VmSpec | None = None, node: str | None = None, start: bool = True
) -> CreateVmPlan:
    at = None if node is None else NodeName(node)
    return CreateVmPlan(ASKER, CreateVm(vm, size or spec(), at, start))


# ---- creating


def test_a_new_vm_starts_under_epoch_1_on_the_node_with_the_fewest_groups() -> None:
    harness = PlanHarness()
    harness.vm(WEB, owner="a")
    write_set = harness.write(create())

    row = harness.row()
    assert (row.owner, row.owner_incarnation, row.epoch) == (B, "b-1", 1)
    assert (row.on, row.live) == (True, True)
    assert ids_of(write_set) == [9030, 1200]
    assert {"view", "node/b", "vm/sql01"} <= PlanHarness().compared(create(node="b"))


def test_vm_created_without_start_has_no_owner_incarnation() -> None:
    harness = PlanHarness()
    harness.write(create(node="c", start=False))

    row = harness.row()
    assert (row.owner, row.owner_incarnation, row.epoch) == (C, None, 0)
    assert (row.on, row.live) == (False, False)


@pytest.mark.parametrize(
    ("plan", "status", "code", "fragment"),
    [
        (create(WEB), 409, "vm-exists", "another name"),
        (create(VmName("a\tb")), 422, "bad-name", "printable"),
        (create(VmName("..")), 422, "bad-name", "other than"),
        (create(size=spec(0)), 422, "bad-memory", "0 bytes"),
        (create(size=spec(-4096)), 422, "bad-memory", "-4096 bytes"),
        (create(size=spec(5000)), 422, "bad-memory", "multiple of the page"),
        (create(size=spec(2 * NODE_BYTES)), 422, "too-large", "largest has"),
        (create(size=HUGE_SET), 422, "bad-workload", "working set of 8193"),
        (create(size=spec(NODE_BYTES), node="b"), 409, "no-memory", "Node b has"),
        (create(node="x"), 404, "unknown-node", "'x'"),
        (create(node="c"), 409, "node-paused", "resume it"),
    ],
)
def test_invalid_create_is_refused_and_leaves_cache_unchanged(
    plan: CreateVmPlan, status: int, code: str, fragment: str
) -> None:
    harness = PlanHarness()
    harness.vm(WEB, owner="b")
    harness.node("c", paused=True)
    before = copy.deepcopy(harness.state.cache)

    refusal = harness.declined(plan)

    assert (refusal.status, refusal.code) == (status, code)
    assert fragment in refusal.message
    assert harness.state.cache.revisions == before.revisions
    assert harness.state.cache.vms == before.vms
    assert harness.state.cache.nodes == before.nodes


def test_create_without_memory_or_cluster_suggests_remedy() -> None:
    harness = PlanHarness()
    for number, owner in enumerate("abc"):
        harness.vm(VmName(f"vm{number}"), owner=owner)
    full = harness.declined(create(size=spec(NODE_BYTES)))
    assert full.code == "no-memory"
    assert "add a node" in full.message

    harness.put(CLUSTER, None)
    assert "form one first" in harness.declined(create()).message


def test_recreated_vm_continues_from_epoch_of_deleted_namesake() -> None:
    harness = PlanHarness()
    harness.vm(epoch=4, on=False, live=False)
    harness.write(DeleteVmPlan(ASKER, DeleteVm(SQL)))
    assert SQL not in harness.state.cache.vms

    assert {"vm/sql01", "deleted/sql01"} <= harness.compared(create())
    harness.write(create())
    assert harness.row().epoch == 5
    assert harness.state.cache.deleted == {}

    harness.write(StopVmPlan(ASKER, StopVm(SQL)))
    harness.write(RecordStopped(SQL, incarnation_of("a"), harness.row().epoch, ""))
    harness.write(DeleteVmPlan(ASKER, DeleteVm(SQL)))
    harness.write(create(start=False))
    assert harness.row().epoch == 5, "no start, no new epoch"
    harness.write(StartVmPlan(ASKER, StartVm(SQL)))
    assert harness.row().epoch == 6


# ---- deleting


@pytest.mark.parametrize(
    ("fields", "code", "fragment"),
    [
        ({}, "vm-on", "stop it"),
        ({"on": False}, "vm-on", "until it is Offline"),
        ({"live": False}, "vm-on", "stop it"),
        ({"on": False, "live": False, "attempt": 7}, "vm-busy", "attempt 7"),
    ],
)
def test_only_a_vm_that_is_off_is_deleted(fields: dict[str, Any], code: str, fragment: str) -> None:
    harness = PlanHarness()
    harness.vm(**fields)

    refusal = harness.declined(DeleteVmPlan(ASKER, DeleteVm(SQL)))
    assert (refusal.status, refusal.code) == (409, code)
    assert fragment in refusal.message
    assert harness.declined(DeleteVmPlan(ASKER, DeleteVm(VmName("nope")))).status == 404


def test_a_failed_vm_is_deleted_without_being_stopped_first() -> None:
    harness = PlanHarness()
    harness.vm(live=False, failed="crash")
    assert harness.write_set_of(DeleteVmPlan(ASKER, DeleteVm(SQL))).deletes == ("vm/sql01",)


# ---- starting


def test_vm_starts_on_last_owner_or_elsewhere_if_owner_is_paused() -> None:
    harness = PlanHarness()
    harness.vm(owner="b", on=False, live=False, epoch=2)
    harness.vm(WEB, owner="b")
    harness.write(StartVmPlan(ASKER, StartVm(SQL)))
    assert (harness.row().owner, harness.row().epoch) == (B, 3)

    harness.vm(owner="b", on=False, live=False, epoch=3)
    harness.node("b", paused=True)
    harness.write(StartVmPlan(ASKER, StartVm(SQL)))
    assert (harness.row().owner, harness.row().epoch) == (A, 4)


def test_start_is_refused_if_no_node_has_enough_memory() -> None:
    harness = PlanHarness(memory_bytes=100 * MIB)
    harness.vm(on=False, live=False, memory_bytes=128 * MIB)

    refusal = harness.declined(StartVmPlan(ASKER, StartVm(SQL)))
    assert refusal.code == "no-memory"
    assert "128 MiB" in refusal.message
    assert harness.declined(StartVmPlan(ASKER, StartVm(VmName("nope")))).status == 404


@pytest.mark.parametrize(
    ("memory_bytes", "waiting_status", "code"),
    [
        (4096 * MIB, Waiting.MEMORY, "no-memory"),
        (4096 * MIB, Waiting.DEPENDENCIES, "vm-on"),
        (64 * MIB, Waiting.MEMORY, "vm-on"),
    ],
)
def test_start_of_waiting_vm_is_refused_with_an_obstacle_that_lasts(
    memory_bytes, waiting_status, code
) -> None:
    harness = PlanHarness()
    harness.vm(
        memory_bytes=memory_bytes,
        live=False,
        waiting="why",
        waiting_status=waiting_status,
        reservation=Reservation.RELEASED,
    )

    assert harness.declined(StartVmPlan(ASKER, StartVm(SQL))).code == code


def test_failed_vm_start_avoids_nodes_cleaning_up_its_migration() -> None:
    harness = PlanHarness()
    harness.vm(live=False, failed="crash", epoch=2)
    harness.aborted()

    harness.write(StartVmPlan(ASKER, StartVm(SQL)))
    row = harness.row()
    assert (row.owner, row.failed) == (C, "")


def test_start_of_stopping_vm_is_accepted_without_new_epoch() -> None:
    harness = PlanHarness()
    harness.vm(on=False, epoch=2)
    harness.write(StartVmPlan(ASKER, StartVm(SQL)))

    assert (harness.row().on, harness.row().live, harness.row().epoch) == (True, True, 2)
    again = harness.declined(StartVmPlan(ASKER, StartVm(SQL)))
    assert again.status == 409
    assert "already on" in again.message


# ---- stopping


def test_stopping_vm_stays_live_on_owner_until_stop_is_confirmed() -> None:
    harness = PlanHarness()
    harness.vm()
    write_set = harness.write(StopVmPlan(ASKER, StopVm(SQL)))

    row = harness.row()
    assert (row.on, row.live, row.owner_incarnation, row.epoch) == (False, True, "a-1", 1)
    assert ids_of(write_set) == [1203]
    assert harness.declined(StopVmPlan(ASKER, StopVm(SQL))).code == "vm-off"
    assert harness.declined(StopVmPlan(ASKER, StopVm(VmName("nope")))).status == 404


def test_a_vm_is_not_stopped_in_the_middle_of_its_migration() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.attempt()

    refusal = harness.declined(StopVmPlan(ASKER, StopVm(SQL)))
    assert refusal.code == "vm-busy"
    assert "attempt 1" in refusal.message
