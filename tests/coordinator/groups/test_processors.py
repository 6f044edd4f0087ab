"""Guest processor features and how they restrict migration and placement."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.events import RequestId
from coordinator.groups.ownership import FailOver
from coordinator.groups.processors import (
    is_compatible,
    with_host_processor,
)
from coordinator.migration import admission
from coordinator.migration.drain_forecast import DrainForecast
from coordinator.migration.estimates import check_target, default_target
from coordinator.requests import Declined
from coordinator.vms.lifecycle import StartVm, StartVmPlan
from coordinator.vms.reconfigure import SetVm, SetVmPlan
from protocol.names import NodeName, VmName
from protocol.processors import PROCESSORS, Processor
from tests.coordinator.builders import spec
from tests.coordinator.plan_harness import SQL, WEB, A, B, C, PlanHarness, incarnation_of

ASKER = RequestId(1)
NEW, OLD, OTHER = (PROCESSORS[name] for name in ("Xeon 5500", "Xeon 5400", "Opteron 6200"))
ANY = st.sampled_from(list(PROCESSORS.values()))


def harness_of(*processors: Processor, compatible: bool = False) -> PlanHarness:
    """A node for each, and a VM that was started on the first."""
    harness = PlanHarness("abcd"[: len(processors)])
    for node, processor in zip(harness.names, processors, strict=True):
        agent = harness.agent(node)
        agent.hello = replace(agent.hello, processor=processor)
    harness.vm(on=False, live=False)
    harness.write(SetVmPlan(ASKER, SetVm(SQL, {"compatible": compatible})))
    harness.write(StartVmPlan(ASKER, StartVm(SQL)))
    assert harness.row().owner == A
    harness.report("a", SQL, int(harness.row().epoch))
    return harness


def refused(harness: PlanHarness, target: NodeName | None) -> str:
    refusal = admission.migration_target(harness.state, SQL, target)
    assert isinstance(refusal, Declined)
    assert (refusal.status, refusal.code) == (409, "other-processor")
    return refusal.message


def target_of(harness: PlanHarness, target: NodeName | None = None) -> NodeName:
    chosen = admission.migration_target(harness.state, SQL, target)
    assert not isinstance(chosen, Declined), chosen
    return chosen[1]


@given(ANY, ANY)
def test_compatibility_requires_same_vendor_and_all_guest_features(
    here: Processor, there: Processor
) -> None:
    with_all = with_host_processor(spec(), here).processor
    with_common = with_host_processor(replace(spec(), compatible=True), here).processor

    same_maker = here.maker is there.maker
    assert is_compatible(with_all, there) is (same_maker and {*here.features} <= {*there.features})
    assert is_compatible(with_common, there) is same_maker


def test_migration_refusal_names_missing_features_and_node() -> None:
    assert refused(harness_of(NEW, OLD, NEW), B) == (
        "VM sql01 uses popcnt, rdtscp, sse4_2, which the processor of node b lacks (21502):"
        " turn it off and make it compatible, or choose c."
    )


@pytest.mark.parametrize("compatible", [False, True])
def test_live_migration_between_cpu_vendors_is_refused(compatible: bool) -> None:
    assert refused(harness_of(NEW, OTHER, compatible=compatible), B) == (
        "VM sql01 runs on a processor from Intel, but node b has one from AMD (21502): turn it"
        " off and start it there."
    )


def test_compatible_vm_migrates_to_older_cpu_and_any_vm_to_newer() -> None:
    assert target_of(harness_of(NEW, OLD, compatible=True), B) == B
    assert target_of(harness_of(OLD, NEW), B) == B


def test_target_selection_skips_nodes_with_incompatible_cpu() -> None:
    harness = harness_of(NEW, OLD, OTHER, NEW)
    harness.vm(WEB, owner="d")

    assert target_of(harness) == default_target(harness.state, harness.row()) == NodeName("d")
    assert DrainForecast(A, 1).place(harness.state, harness.row()) == NodeName("d")


def test_refusal_blames_cpu_not_memory_when_no_node_is_compatible() -> None:
    harness = harness_of(NEW, OLD, OTHER)
    message = refused(harness, None)

    assert "node b lacks the processor features popcnt" in message
    assert "node c has a processor from AMD" in message
    forecast = DrainForecast(A, 1)
    assert forecast.place(harness.state, harness.row()) is None
    assert forecast.data()["stay"] == [{"vm": SQL, "reason": message}]
    refusal = check_target(harness.state, harness.row(), C)
    assert refusal is not None
    assert refusal.code == "other-processor"


def test_failover_gives_guest_the_cpu_features_of_new_node() -> None:
    harness = harness_of(NEW, OTHER)
    given_before = harness.row().spec.processor
    harness.die("a")
    harness.view("b", number=2)
    harness.write(FailOver(SQL, incarnation_of("a")))

    assert (given_before, harness.row().spec.processor) == (NEW, OTHER)
    assert harness.row().owner == B


def test_cpu_compatibility_mode_changes_only_while_vm_is_off() -> None:
    harness = harness_of(NEW, OLD)

    refusal = harness.declined(SetVmPlan(ASKER, SetVm(SQL, {"compatible": True})))
    assert refusal.code == "vm-on"
    assert "stop it before" in refusal.message
    assert (
        harness.declined(SetVmPlan(ASKER, SetVm(VmName("x"), {"compatible": True}))).code
        == "unknown-vm"
    )
    harness.vm(on=False)
    assert harness.declined(SetVmPlan(ASKER, SetVm(SQL, {"compatible": True}))).code == "vm-on", (
        "it still stops"
    )
