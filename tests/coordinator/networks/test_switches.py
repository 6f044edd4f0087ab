from dataclasses import replace

import pytest

from coordinator.groups.ownership import choose_node, explain_unplaced
from coordinator.migration import admission
from coordinator.networks import switches
from coordinator.requests import Declined
from coordinator.vms import vm_checks
from coordinator.vms.create_request import CreateVm
from tests.coordinator.builders import spec
from tests.coordinator.plan_harness import SQL, WEB, A, B, C, PlanHarness

ON_EXTERNAL = replace(spec(), switch="external")


@pytest.fixture
def harness() -> PlanHarness:
    """`a` and `b` have the switch of the VM on `a`; `c` has another."""
    harness = PlanHarness("abc")
    for node, names in (("a", ("external",)), ("b", ("dmz", "external")), ("c", ("dmz",))):
        agent = harness.agent(node)
        agent.hello = replace(agent.hello, switches=names)
    harness.vm(SQL, owner="a")
    row = replace(harness.state.cache.vms[SQL], spec=ON_EXTERNAL)
    harness.put(f"vm/{SQL}", row.data())
    return harness


def lose(harness: PlanHarness, node: str) -> None:
    agent = harness.agent(node)
    agent.hello = replace(agent.hello, switches=())


def test_migration_to_node_without_switch_is_refused_with_alternatives(
    harness: PlanHarness,
) -> None:
    refusal = admission.migration_target(harness.state, SQL, C)

    assert isinstance(refusal, Declined)
    assert (refusal.status, refusal.code) == (409, "no-switch")
    assert refusal.message == (
        "Node c has no virtual switch 'external', which VM sql01 uses (21502): "
        "create a switch with that name there, or choose b."
    )


def test_named_or_chosen_target_with_switch_is_accepted(harness: PlanHarness) -> None:
    for target in (B, None):
        chosen = admission.migration_target(harness.state, SQL, target)
        assert not isinstance(chosen, Declined)
        assert chosen[1] == B


def test_refusal_blames_switch_not_memory_when_no_other_node_has_it(
    harness: PlanHarness,
) -> None:
    lose(harness, "b")
    refusal = admission.migration_target(harness.state, SQL, None)

    assert isinstance(refusal, Declined)
    assert refusal.code == "no-switch"
    assert "each of b and c has no virtual switch 'external'" in refusal.message


def test_failover_skips_nodes_without_the_switch(harness: PlanHarness) -> None:
    harness.die("a")
    assert choose_node(harness.state, harness.state.cache.vms[SQL]) == B

    lose(harness, "b")
    vm = harness.state.cache.vms[SQL]
    assert choose_node(harness.state, vm) is None
    reason = explain_unplaced(harness.state, vm).reason
    assert reason == "each of b and c has no virtual switch 'external'; node a is not Up"


def test_new_vm_is_placed_only_on_nodes_with_its_switch(harness: PlanHarness) -> None:
    on_dmz = replace(ON_EXTERNAL, switch="dmz")
    for wanted in (None, B, C):
        body = CreateVm(WEB, on_dmz, wanted, True, False, "")
        assert vm_checks.node_for_new_vm(harness.state, body) in {B, C}
    refusal = vm_checks.node_for_new_vm(harness.state, CreateVm(WEB, on_dmz, A, True, False, ""))
    assert isinstance(refusal, Declined)
    assert "Node a has no virtual switch 'dmz'" in refusal.message
    nowhere = replace(ON_EXTERNAL, switch="none")
    refusal = vm_checks.node_for_new_vm(
        harness.state, CreateVm(WEB, nowhere, None, True, False, "")
    )
    assert isinstance(refusal, Declined)
    assert refusal.message == (
        "No node can take VM web01: each of a, b and c has no virtual switch 'none'. "
        "Create a switch with that name."
    )


def test_vm_without_switch_can_run_on_any_node(harness: PlanHarness) -> None:
    for node in (A, B, C):
        assert switches.check(harness.state, node, SQL, spec()) is None
