"""In a strict cluster, a VM runs only on a node with enough logical processors."""

from dataclasses import replace

import pytest

from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.store.rows import CLUSTER, vm_key
from protocol.names import SavedState
from protocol.vm_settings.table import StoredSettings
from tests.coordinator.plan_harness import PlanHarness


def candidates(arrival, *, strict=True, unstated=0, saved=None, **row):
    """A VM with 8 processors is on a. Node b has 7, c has 8, and d states none."""
    harness = PlanHarness("abcd")
    state = harness.state
    state.config = replace(state.config, logical_processors=unstated)
    harness.put(CLUSTER, replace(state.cache.cluster, strict=strict).data())
    harness.node("b", settings=(("logical_processors", 7),))
    harness.node("c", settings=(("logical_processors", 8),))
    vm = harness.vm(settings=StoredSettings(processor_count=8), **row)
    vm = replace(vm, spec=replace(vm.spec, saved=saved))
    harness.put(vm_key(vm.name), vm.data())
    return Candidates(state, vm, arrival)


@pytest.mark.parametrize("arrival", [Arrival.START, Arrival.COLD, Arrival.QUICK, Arrival.LIVE])
def test_vm_that_is_to_run_needs_as_many_logical_processors(arrival):
    nodes = candidates(arrival)

    assert nodes.check("b").code == "too-many-processors"
    assert nodes.accepts("c")


def test_vm_that_stays_off_may_be_on_any_node():
    assert candidates(Arrival.AT_REST).accepts("b")


def test_lenient_cluster_has_no_limit():
    assert candidates(Arrival.START, strict=False).accepts("b")


def test_node_that_states_no_count_has_that_of_the_lab():
    assert candidates(Arrival.START).accepts("d")
    assert not candidates(Arrival.START, unstated=4).accepts("d")


@pytest.mark.parametrize(
    ("row", "advice"),
    [
        ({"on": False, "live": False}, "or lower"),
        ({}, "or turn it off and lower"),
        ({"live": False, "saved": SavedState(1)}, "or discard its saved state and lower"),
    ],
)
def test_advice_names_the_step_that_lets_the_count_change(row, advice):
    assert advice in candidates(Arrival.START, **row).check("b").message
