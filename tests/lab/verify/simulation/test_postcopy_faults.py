"""Each fault at each step of a post-copy: it ends, and the status is true meanwhile."""

import pytest

from agent.config import Limits
from coordinator.status.io import from_status
from coordinator.why.attempts import explain_attempt
from coordinator.why.vms import explain_vm
from protocol.migration_notes import page_wait_note
from tests.postcopy_scenarios import (
    COORDINATOR_FAULTS,
    END_FAULTS,
    MOMENTS,
    NETWORK_FAULTS,
    VM,
    PostcopyRun,
)

BREAK_S = 15.0
"""Longer than it takes to notice a silent peer, and shorter than the target's patience."""


@pytest.mark.slow
@pytest.mark.parametrize("name", [*NETWORK_FAULTS, *END_FAULTS])
def test_migration_ends_and_the_guest_runs_although_the_fault_lasts(name):
    for moment in MOMENTS:
        run = PostcopyRun(moment)
        fault = run.inject(name)

        run.require_end()

        record, vm = run.record, run.status.vm(VM)
        if record["decision"] == "committed" and not name.startswith("target"):
            has_restarted = vm["epoch"] > 2
            assert bool(record["memory_lost"]) is has_restarted, moment
        fault.heal()
        assert run.settle().checker.problems() == [], moment


@pytest.mark.slow
@pytest.mark.parametrize("name", COORDINATOR_FAULTS)
def test_fault_of_the_coordinator_costs_no_memory(name):
    for moment in MOMENTS:
        run = PostcopyRun(moment)
        fault = run.inject(name)
        run.cluster.run(Limits().pull_grace_s + 10)
        fault.heal()

        run.require_end()

        assert run.record["memory_lost"] == "", moment
        assert run.settle().checker.problems() == [], moment


@pytest.mark.parametrize("name", NETWORK_FAULTS)
def test_short_break_resumes(name):
    for moment in list(MOMENTS)[2:]:
        run = PostcopyRun(moment)
        fault = run.inject(name)
        run.cluster.run(BREAK_S)
        fault.heal()

        run.require_end()

        assert run.record["outcome"] == "completed", moment
        assert run.record["memory_lost"] == "", moment
        assert run.record["rounds"][-1]["guest_wait_s"] is not None, moment


def waiting_guest():
    run = PostcopyRun("half of the pages")
    fault = run.inject("cut")
    run.cluster.run(BREAK_S)
    return run, fault


def test_status_and_why_say_that_the_guest_waits():
    run, fault = waiting_guest()

    vm = run.status.vm(VM)
    assert vm["power_state"] == "PausedCritical"
    assert vm["running"] is False
    (pause,) = from_status.status(run.status)["critical_pauses"]
    assert "memory pages from node node1" in pause["reason"]
    assert "still fetching" in explain_attempt(run.record, [], [])[0]
    state, *_ = explain_vm(vm, None, [], [], run.cluster.world.now)[1]
    assert "memory pages" in state.causes[0].message

    fault.heal()
    run.require_end()
    run.cluster.run(2.0)
    assert run.status.vm(VM)["power_state"] == "Running"
    assert from_status.status(run.status)["critical_pauses"] == []


def test_figures_include_the_wait_during_a_break_and_add_up():
    run, fault = waiting_guest()
    fault.heal()
    run.require_end()

    record = run.record
    fetch = record["rounds"][-1]
    assert fetch["resumed"] == 1
    assert fetch["stalled_s"] == pytest.approx(BREAK_S, abs=0.5)
    assert fetch["guest_wait_s"] > BREAK_S - 2
    assert fetch["seconds"] + fetch["stalled_s"] + record["blackout_s"] <= record["total_s"]


def test_lost_memory_is_reported_with_the_wait_before_it():
    run, _ = waiting_guest()
    run.require_end()

    record = run.record
    assert "32 pages still missing" in record["memory_lost"]
    assert record["rounds"][-1]["guest_wait_s"] == pytest.approx(30, abs=2)
    assert page_wait_note(record)
    summary, (outcome, *_) = explain_attempt(record, [], [])
    assert "lost the guest's memory" in summary
    assert "pages still missing" in outcome.causes[0].message


STALL_S = 2.0


@pytest.mark.parametrize(
    ("name", "paused_s"),
    [
        ("target: pause-agent", STALL_S),
        ("coordinator: cut from the target", STALL_S),
        ("coordinator: pause", STALL_S),
        ("source: pause-agent", 0.0),
    ],
)
def test_blackout_is_the_guests_pause_whichever_node_hears_the_decision_late(name, paused_s):
    run = PostcopyRun("commit request")
    fault = run.inject(name)
    run.cluster.run(STALL_S)
    fault.heal()

    run.require_end()

    record = run.record
    fetch = record["rounds"][-1]
    assert paused_s - 0.1 <= record["blackout_s"] <= paused_s + 1.5
    assert record["blackout_s"] + fetch["seconds"] + fetch["stalled_s"] <= record["total_s"]
