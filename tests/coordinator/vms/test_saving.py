"""Saved VMs: the saved state is valid from when it is complete until the guest resumes."""

from dataclasses import replace

import pytest

from coordinator.events import RequestId
from coordinator.groups.ownership import FailOver, PlaceVm
from coordinator.groups.processors import with_host_processor
from coordinator.storage.vm.memory import saves_on_stop
from coordinator.storage.vm.requirements import check_source
from coordinator.store.rows import VmRow, node_key, vm_key
from coordinator.vms.group_operations import ConfigureResource, MoveGroup, MoveGroupPlan
from coordinator.vms.lifecycle import (
    DeleteVm,
    DeleteVmPlan,
    StartVm,
    StartVmPlan,
    StopVm,
    StopVmPlan,
)
from coordinator.vms.reconfigure import SetVm, SetVmPlan
from coordinator.vms.saving import (
    ConsumeSavedState,
    DiscardState,
    DiscardStatePlan,
    RecordSaveFailure,
    SaveVm,
    SaveVmPlan,
    StopGroup,
    StopGroupPlan,
)
from coordinator.vms.stops import RecordStopped
from protocol.names import Epoch, SavedState, VolumeName
from protocol.processors import PROCESSORS
from tests.coordinator.plan_harness import SQL, A, B, C, PlanHarness, ids_of, incarnation_of

ASKER = RequestId(1)
E1, E2 = Epoch(1), Epoch(2)
NEW, OLD = PROCESSORS["Xeon 5500"], PROCESSORS["Xeon 5400"]


def saved(harness: PlanHarness) -> VmRow:
    """Save the VM and record its owner's confirmation."""
    harness.write(SaveVmPlan(ASKER, SaveVm(SQL)))
    assert (harness.row().on, harness.row().saves) == (False, True)
    harness.write(RecordStopped(SQL, incarnation_of("a"), E1, "", saved=True))
    return harness.row()


def test_a_saved_vm_is_off_and_its_row_names_the_file() -> None:
    harness = PlanHarness()
    harness.vm()

    row = saved(harness)

    assert (row.live, row.on, row.failed, row.saves) == (False, False, "", None)
    assert row.spec.saved == SavedState(E1, A), "without a volume it is on its node"


def test_saved_state_survives_start_until_consumed_once() -> None:
    harness = PlanHarness()
    harness.vm()
    saved(harness)
    harness.write(StartVmPlan(ASKER, StartVm(SQL)))

    row = harness.row()
    assert (row.owner, row.epoch, row.spec.saved) == (A, E2, SavedState(E1, A))
    assert "view" in harness.compared(ConsumeSavedState(SQL, incarnation_of("a"), E2))
    harness.write(ConsumeSavedState(SQL, incarnation_of("a"), E2))
    assert harness.row().spec.saved is None
    assert ConsumeSavedState(SQL, incarnation_of("a"), E2).prepare(harness.state) is None, "once"


def on_a_volume(harness: PlanHarness) -> PlanHarness:
    """Give the VM a saved state that all nodes can read, without modelling a volume."""
    row = harness.vm()
    harness.put("vm/sql01", replace(row, spec=replace(row.spec, saved=SavedState(E1))).data())
    return harness


def test_failover_during_restore_keeps_saved_state() -> None:
    harness = on_a_volume(PlanHarness())
    harness.die("a")
    harness.view("bc", number=2)

    harness.write(FailOver(SQL, incarnation_of("a")))

    row = harness.row()
    assert (row.owner, row.live, row.spec.saved) == (B, True, SavedState(E1))
    assert ConsumeSavedState(SQL, incarnation_of("a"), E1).prepare(harness.state) is None, (
        "the first one is too late"
    )


def test_turning_off_before_guest_resumes_keeps_saved_state() -> None:
    harness = on_a_volume(PlanHarness())
    harness.write(StopVmPlan(ASKER, StopVm(SQL)))

    assert ConsumeSavedState(SQL, incarnation_of("a"), E1).prepare(harness.state) is None
    harness.write(RecordStopped(SQL, incarnation_of("a"), E1, ""))
    assert harness.row().spec.saved == SavedState(E1)


def test_unreadable_saved_state_fails_group_and_is_kept_until_discarded() -> None:
    harness = on_a_volume(PlanHarness())
    harness.write(ConfigureResource(ASKER, "Virtual Machine sql01", (("RestartAction", 0),)))
    harness.write(RecordStopped(SQL, incarnation_of("a"), E1, "the saved state is damaged"))
    assert harness.row().failed == "the saved state is damaged"

    harness.write(DiscardStatePlan(ASKER, DiscardState(SQL)))

    assert (harness.row().failed, harness.row().spec.saved) == ("", None)
    assert harness.declined(DiscardStatePlan(ASKER, DiscardState(SQL))).code == "not-saved"


@pytest.mark.parametrize("is_placed", [False, True])
def test_state_can_be_discarded_until_a_node_resumes_it(is_placed) -> None:
    harness = PlanHarness()
    harness.vm()
    harness.put(vm_key(SQL), replace(saved(harness), on=True, live=is_placed).data())
    plan = DiscardStatePlan(ASKER, DiscardState(SQL))

    if is_placed:
        assert harness.declined(plan).code == "vm-on"
    else:
        harness.write(plan)
        assert harness.row().spec.saved is None
        assert harness.row().is_off


def test_failed_save_leaves_vm_running() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.write(SaveVmPlan(ASKER, SaveVm(SQL)))

    write_set = harness.write(RecordSaveFailure(SQL, incarnation_of("a"), E1, "no room"))

    assert (harness.row().on, harness.row().live, harness.row().saves) == (True, True, None)
    assert ids_of(write_set) == [9035]


def test_vm_that_a_stopping_node_saves_does_not_migrate() -> None:
    harness = PlanHarness()
    harness.vm()
    assert check_source(harness.state, harness.row()) is None

    harness.node("a", stopped=True)

    assert check_source(harness.state, harness.row()).code == "vm-pending"


def test_failed_save_on_stopping_node_turns_vm_off() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.node("a", stopped=True)
    assert node_key(A) in harness.state.cache.revisions

    harness.write(RecordSaveFailure(SQL, incarnation_of("a"), E1, "no room"))

    assert (harness.row().on, harness.row().saves) == (True, False)
    harness.write(RecordStopped(SQL, incarnation_of("a"), E1, "", saved=True))
    assert harness.row().spec.saved is None, "it was told to be turned off"


def test_worker_death_during_save_logs_memory_loss() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.write(SaveVmPlan(ASKER, SaveVm(SQL)))

    write_set = harness.write(RecordStopped(SQL, incarnation_of("a"), E1, "its worker died"))

    assert ids_of(write_set) == [1204, 9035]
    assert harness.row().spec.saved is None


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"on": False, "live": False}, "vm-off"),
        ({"failed": "twice"}, "vm-off"),
        ({"epoch": 2}, "vm-pending"),
    ],
)
def test_save_is_refused_unless_vm_is_running(fields: dict[str, object], code: str) -> None:
    harness = PlanHarness()
    harness.vm(**fields)
    if code == "vm-pending":
        harness.agent("a").vms.clear()

    assert harness.declined(SaveVmPlan(ASKER, SaveVm(SQL))).code == code


def test_offline_action_saves_only_vm_on_shared_volume() -> None:
    harness = PlanHarness()
    row = harness.vm()
    shared = replace(row, spec=replace(row.spec, home=VolumeName("Volume1")))
    group = harness.state.cache.group(SQL)

    assert not saves_on_stop(row, group)
    assert saves_on_stop(shared, group)
    assert not saves_on_stop(replace(shared, on=False), group), "somebody has turned it off"
    harness.write(ConfigureResource(ASKER, "Virtual Machine sql01", (("OfflineAction", 0),)))
    assert not saves_on_stop(shared, harness.state.cache.group(SQL))


def test_a_group_is_taken_offline_by_its_offline_action() -> None:
    harness = PlanHarness()
    row = harness.vm()
    harness.write(StopGroupPlan(ASKER, StopGroup(SQL)))
    assert harness.row().saves is False, "only its node could read the file"

    harness.put("vm/sql01", replace(row, spec=replace(row.spec, home=VolumeName("V"))).data())
    harness.write(StopGroupPlan(ASKER, StopGroup(SQL)))
    assert harness.row().saves is True


def with_processors(harness: PlanHarness, **processors: object) -> None:
    for node, processor in processors.items():
        agent = harness.agent(node)
        agent.hello = replace(agent.hello, processor=processor)  # type: ignore[arg-type]


def test_restore_requires_cpu_features_of_saved_guest() -> None:
    harness = PlanHarness("ab")
    with_processors(harness, a=OLD, b=OLD)
    harness.vm(on=False, live=False)
    row = harness.row()
    given = replace(row.spec, processor=NEW, saved=SavedState(E1))
    harness.put("vm/sql01", replace(row, spec=given).data())

    refusal = harness.declined(StartVmPlan(ASKER, StartVm(SQL)))

    assert refusal.code == "other-processor"
    assert "a and b lacks the processor features popcnt, rdtscp, sse4_2" in refusal.message
    assert "Discard its saved state" in refusal.message
    with_processors(harness, b=NEW)
    harness.write(StartVmPlan(ASKER, StartVm(SQL)))
    assert (harness.row().owner, harness.row().spec.processor) == (B, NEW)


def test_saved_vm_in_compatibility_mode_restores_on_older_cpu() -> None:
    harness = PlanHarness("ab")
    with_processors(harness, a=OLD, b=OLD)
    row = harness.vm(on=False, live=False)
    given = with_host_processor(replace(row.spec, compatible=True, saved=SavedState(E1)), NEW)
    harness.put("vm/sql01", replace(row, spec=given).data())

    harness.write(StartVmPlan(ASKER, StartVm(SQL)))

    assert (harness.row().live, harness.row().spec.processor) == (True, given.processor)


def test_locally_saved_vm_is_pinned_to_its_node() -> None:
    harness = PlanHarness()
    harness.vm()
    saved(harness)

    answer = harness.declined(MoveGroupPlan(ASKER, MoveGroup(SQL, C)))
    assert answer.code == "not-highly-available"
    assert answer.is_lab_limit
    assert harness.declined(DeleteVmPlan(ASKER, DeleteVm(SQL))).code == "vm-saved"
    assert harness.declined(SetVmPlan(ASKER, SetVm(SQL, {"compatible": True}))).code == "vm-saved"
    harness.die("a")
    harness.view("bc", number=2)
    assert "node a can run it" in harness.declined(StartVmPlan(ASKER, StartVm(SQL))).message
    assert PlaceVm(SQL).prepare(harness.state) is None, "it is wanted by nobody"


def test_a_vm_that_is_being_saved_can_be_turned_off_instead() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.write(SaveVmPlan(ASKER, SaveVm(SQL)))

    harness.write(StopVmPlan(ASKER, StopVm(SQL)))

    assert harness.row().saves is False
    assert harness.declined(StopVmPlan(ASKER, StopVm(SQL))).code == "vm-off"
