"""A step of the wall clock moves the later timestamps, and changes no period or duration."""

from dataclasses import replace

import pytest

from agent.policies import DEFAULT_POLICY
from coordinator.events import WallClockStepped
from coordinator.membership.evicting import EvictNode, check_evict_delay
from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import FailResource
from coordinator.why.attempts import explain_attempt
from coordinator.why.outages import explain_downtime
from protocol.event_ids import EventId
from protocol.names import Verify
from tests.isolation_scenarios import CONFIG, NODE2, NODE3, PERIOD_S, VM, Lab

pytestmark = pytest.mark.parametrize("step_s", [86_400.0, -86_400.0])


def step(lab, step_s):
    for coordinator in lab.cluster.coordinators.values():
        coordinator.wall_step_s += step_s
        if coordinator.process is not None:
            coordinator.process.feed(WallClockStepped(step_s))


def test_outage_lasts_for_the_resiliency_period(step_s):
    lab = Lab()
    lab.drop_out("kill")
    lab.cluster.run(10.0)
    step(lab, step_s)
    lab.until(lambda: len(lab.events(EventId.GROUP_ONLINE)) == 2)

    vm = {"name": VM, "guest": "synthetic", "power_state": "Running"}
    waited, silent, *_ = explain_downtime(vm, lab.events(), 0.0).causes
    assert waited.seconds == pytest.approx(PERIOD_S, abs=1.5)
    assert 0 < silent.seconds < 10
    assert lab.events()[-1]["at"] == pytest.approx(lab.cluster.world.now + step_s, abs=1)


def test_quarantine_keeps_its_length_and_shows_its_end_by_the_new_clock(step_s):
    lab = Lab(QuarantineThreshold=1, QuarantineDuration=40)
    fault = lab.inject("kill", NODE3)
    lab.until(lambda: lab.status.node(NODE3)["quarantined_until"])
    fault.heal()
    until = lab.status.node(NODE3)["quarantined_until"]
    lab.cluster.run(10.0)
    step(lab, step_s)

    assert lab.status.node(NODE3)["quarantined_until"] == pytest.approx(until + step_s)
    assert lab.until(lambda: lab.events(9240)) == pytest.approx(30, abs=1.5)


def test_evict_delay_is_unchanged(step_s):
    lab = Lab()
    lab.accept(EvictNode(NODE3))
    lab.cluster.run(10.0)
    before = check_evict_delay(lab.status.state, NODE3)
    step(lab, step_s)

    assert before is not None
    assert check_evict_delay(lab.status.state, NODE3) == before


def test_failures_on_both_sides_of_the_step_count_in_one_period(step_s):
    lab = Lab()
    for _ in range(2):
        lab.accept(FailResource(f"Virtual Machine {VM}"))
        lab.cluster.run(10.0)
        step(lab, step_s)

    assert lab.status.group(VM)["failovers"] == 1


def test_migration_has_both_timestamps_and_its_true_duration(step_s):
    lab = Lab(replace(CONFIG, pages_per_s=8.0))
    step(lab, 500.0)
    asked_at = lab.cluster.world.now + 500.0
    lab.accept(MigrateVm(VM, NODE2, DEFAULT_POLICY, Verify.OFF))
    step(lab, step_s)
    took_s = lab.until(lambda: lab.status.attempts[0]["ended_at"])

    (record,) = lab.status.attempts
    assert record["total_s"] == pytest.approx(took_s, abs=1)
    assert record["asked_at"] == pytest.approx(asked_at, abs=1)
    assert record["ended_at"] == pytest.approx(asked_at + took_s + step_s, abs=1)
    _, (duration, *_) = explain_attempt(record, [], lab.events())
    assert sum(cause.seconds for cause in duration.causes) == pytest.approx(took_s, abs=1)


def test_next_leader_knows_of_a_step_that_an_idle_one_saw(step_s):
    lab = Lab()
    uptime_s = lab.status.vm(VM)["uptime_s"]
    step(lab, step_s)
    lab.cluster.run(10.0)
    (other,) = lab.cluster.coordinators.keys() - {lab.cluster.leader}
    lab.cluster.coordinators[lab.cluster.leader].kill()
    lab.cluster.coordinators[other].start()
    lab.cluster.run(20.0)

    status = lab.cluster.coordinators[other].process.core.snapshot()
    assert status.vm(VM)["uptime_s"] == pytest.approx(uptime_s + 30, abs=2)
    assert status.state.cache.counter.set_back_s == max(0.0, -step_s)
