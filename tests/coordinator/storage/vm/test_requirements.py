"""Storage conditions that block a VM's start, and which nodes can access its files."""

from dataclasses import replace
from typing import Any

import pytest

from coordinator.events import RequestId
from coordinator.groups import placement_rules
from coordinator.groups.ownership import PlaceVm
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.storage.vm import requirements
from coordinator.store.disk_rows import DiskRow, DiskState, Registrant, disk_key
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.writer import Plan, WriteSet
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import CreateVmPlan, StartVm, StartVmPlan
from coordinator.vms.stops import RecordStopped
from protocol.disks import (
    DiskRole,
    VolumeAccess,
)
from protocol.names import Epoch, NodeName, VmName, VolumeName
from tests.coordinator.builders import spec
from tests.coordinator.plan_harness import A, B, PlanHarness, incarnation_of
from tests.support.coordinator.vm_requirements import DISK, V1, reports

STORED = replace(spec(), home=V1)


def staged(**fields: Any) -> PlanHarness:
    harness = PlanHarness()
    incarnations = tuple(Registrant(incarnation_of(name), 1) for name in "abc")
    row = DiskRow(
        DISK, 1, 1 << 30, DiskRole.CSV, DiskState.ONLINE, volume=V1, registrants=incarnations
    )
    row = replace(row, owner=NodeName("a"), owner_incarnation=incarnation_of("a"), epoch=Epoch(3))
    harness.put(disk_key(DISK), replace(row, **fields).data())
    for name in "abc":
        reports(harness, name, VolumeAccess.DIRECT)
    return harness


def may_run(state, node, vm_spec):
    vm = VmRow(VmName("sql01"), vm_spec, NodeName("c"))
    ignoring = {placement_rules.may_leave_its_node}
    return Candidates(state, vm, Arrival.START, ignoring=ignoring).accepts(node)


def test_vm_without_volume_files_has_no_storage_requirements() -> None:
    harness = staged(state=DiskState.OFFLINE)

    assert requirements.start_blocker(harness.state, spec()) == ""
    assert may_run(harness.state, A, spec())


@pytest.mark.parametrize(
    ("fields", "fragment"),
    [
        ({"state": DiskState.OFFLINE, "reason": "it is gone"}, "has no owner: it is gone"),
        ({"maintenance": True}, "in maintenance mode"),
        ({"volume": VolumeName("Data")}, "there is no shared volume Volume1"),
        (
            {"registrants": (Registrant(incarnation_of("b", 9), 1),)},
            "node b may still write to Volume1",
        ),
        (
            {"registrants": (Registrant(incarnation_of("b"), 1, 2),)},
            "node b may still write to Volume1",
        ),
    ],
)
def test_start_blocker_names_the_cause(fields: dict[str, Any], fragment: str) -> None:
    harness = staged(**fields)

    assert fragment in requirements.start_blocker(harness.state, STORED)
    assert not may_run(harness.state, A, STORED)


@pytest.mark.parametrize("access", list(VolumeAccess))
def test_vm_may_run_only_with_direct_or_redirected_access(access: VolumeAccess) -> None:
    harness = staged()
    reports(harness, "b", access)

    usable = access in (VolumeAccess.DIRECT, VolumeAccess.REDIRECTED)
    assert may_run(harness.state, B, STORED) is usable
    assert may_run(harness.state, A, STORED)


def test_stale_epoch_or_read_only_volume_does_not_allow_running() -> None:
    harness = staged()
    reports(harness, "a", VolumeAccess.DIRECT, epoch=2)
    reports(harness, "b", VolumeAccess.DIRECT, is_read_only=True)

    assert not may_run(harness.state, A, STORED)
    assert not may_run(harness.state, B, STORED)


def test_direct_access_requires_recorded_registration() -> None:
    harness = staged(
        registrants=(Registrant(incarnation_of("a"), 1), Registrant(incarnation_of("c"), 1))
    )

    assert not requirements.has_access(harness.state, B, STORED)
    reports(harness, "b", VolumeAccess.REDIRECTED)
    assert requirements.has_access(harness.state, B, STORED)


SQL, Q1 = VmName("sql01"), RequestId(1)
OFF = VmRow(SQL, STORED, owner=A, epoch=Epoch(2))
ON = replace(OFF, on=True)
RUNNING = replace(ON, live=True, owner_incarnation=incarnation_of("a"))


@pytest.mark.parametrize(
    ("vm", "plan"),
    [
        (None, CreateVmPlan(Q1, CreateVm(SQL, STORED, A, start=True))),
        (OFF, StartVmPlan(Q1, StartVm(SQL))),
        (ON, PlaceVm(SQL)),
        (RUNNING, RecordStopped(SQL, incarnation_of("a"), Epoch(2), "it crashed")),
    ],
)
def test_every_placement_has_the_vms_disks_in_its_read_set(vm: VmRow | None, plan: Plan) -> None:
    harness = staged()
    if vm is not None:
        harness.put(vm_key(SQL), vm.data())

    write_set = plan.prepare(harness.state)

    assert isinstance(write_set, WriteSet), write_set
    assert dict(write_set.puts)[vm_key(SQL)]["owner_incarnation"] == incarnation_of("a")
    assert disk_key(DISK) in write_set.read_set
