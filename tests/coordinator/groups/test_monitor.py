"""PendingTimeout does not cut a slow restore short."""

from dataclasses import replace

import pytest

from coordinator.groups.monitor import HealthMonitor
from protocol.messages import VmReport
from protocol.names import Hold, SavedState
from tests.coordinator.operating import add_vm
from tests.coordinator.storage.clusters import shared


@pytest.mark.parametrize(
    ("saved", "has_access", "fails"),
    [(SavedState(1, ""), True, False), (SavedState(1, ""), False, True), (None, True, True)],
)
def test_only_a_restore_with_access_to_its_volume_outlasts_the_timeout(saved, has_access, fails):
    world, _, _ = shared()
    add_vm(world, "slow", shared=True)
    state = world.core.state
    row = state.cache.vms["slow"]
    row = replace(row, epoch=2, spec=replace(row.spec, saved=saved))
    agent = state.agents.by_node(row.owner)
    agent.vms["slow"] = VmReport("slow", epoch=2, running=False, holds=Hold.NONE, steps=0)
    if not has_access:
        agent.storage = None
    monitor = HealthMonitor(state)
    monitor.check(row, agent, stopping=False)

    state.now += 1000.0
    failure = monitor.check(row, agent, stopping=False)

    assert (failure is not None) is fails
