"""After a coordinator crash at any point, the next leader finishes its migrations."""

from dataclasses import replace

import pytest

from coordinator.membership.forming import FormCluster
from coordinator.requests import Declined
from coordinator.vms.lifecycle import StartVm
from protocol.messages import Decided
from tests.coordinator.builders import MOVE, SQL, TIMING, A, B, C
from tests.coordinator.driver import World, another, formed, with_vm


def handed_over(world: World) -> World:
    """Return a new coordinator on the same store, with all agents connected."""
    second = another(world)
    second.begin()
    second.connect()
    return second


@pytest.mark.parametrize("prepared", [True, False])
def test_commit_request_survives_takeover_only_if_target_is_prepared(
    prepared: bool,
) -> None:
    world = with_vm(formed(a={"requests_commit": False}))
    world.ask(MOVE)
    source = world["a"]
    source.commit_requested.add(1)
    if prepared:
        world["b"].prepared.add(1)

    second = handed_over(world)
    second.after(3)

    record = second.attempt(1)
    assert record["outcome"] == ("completed" if prepared else "failed")
    assert second.running()["b" if prepared else "a"] == ["sql01"]
    assert len(second.sent(Decided)) >= 2


def test_an_attempt_that_still_copies_goes_on_after_a_restart() -> None:
    world = with_vm(formed(a={"requests_commit": False}))
    world.ask(MOVE)
    second = handed_over(world)
    second.after(1)
    assert second.attempt(1)["state"] == "Transferring"

    second["a"].request_commit(second["a"].sources[1])
    second.drain()
    second.after(1)
    assert second.attempt(1)["outcome"] == "completed"


def test_attempt_with_silent_source_is_aborted_two_leases_after_takeover() -> None:
    world = with_vm(formed("abcde", a={"requests_commit": False}))
    world.ask(MOVE)
    second = another(world)
    second.begin()
    second.connect("b", "c", "d", "e")
    second.after(2 * TIMING.grant_s - 1)
    assert second.attempt(1)["decision"] == "open"
    second.after(3)
    assert second.attempt(1)["decision"] == "aborted"

    second.connect("a")
    second.after(3)
    assert second.attempt(1)["outcome"] == "failed"
    assert second["a"].vms == {SQL: 2}


def test_next_leader_resends_decision_and_completes_record() -> None:
    world = with_vm(formed(a={"ends": False}, b={"ends": False}))
    world.ask(MOVE)
    assert world.attempt(1)["decision"] == "committed"
    second = handed_over(world)
    for name in "ab":
        second[name].ends = True
    second.after(3)

    record = second.attempt(1)
    assert record["outcome"] == "completed"
    assert (record["verified"], record["reason"]) == (True, "small enough")
    assert list(record["blackout"]) == ["pause", "last pages", "storage", "commit", "resume"]
    assert len(record["rounds"]) == 1, "the commit has not written it, but its source tells it"
    assert second.running() == {"a": [], "b": ["sql01"], "c": []}


@pytest.mark.parametrize("crash_at", range(1, 40))
def test_crash_at_any_migration_step_leaves_one_owner_after_takeover(
    crash_at: int,
) -> None:
    world = with_vm(formed())
    world.inbox.clear()
    steps = 0
    world.ask_later(MOVE)
    while world.inbox and steps < crash_at:
        world.execute(world.core.handle(world.inbox.popleft(), world.now))
        steps += 1

    second = handed_over(world)
    second.after(15)

    running = second.running()
    assert sum(names == ["sql01"] for names in running.values()) == 1, running
    row = second.row("vm/sql01")
    assert running[row["owner"]] == ["sql01"]
    assert row["attempt"] is None
    assert second[row["owner"]].vms[SQL] == row["epoch"]
    for attempt in second.core.snapshot().attempts:
        assert attempt["decision"] != "open"
        assert attempt["ended_at"] is not None


def test_start_waits_for_the_first_lease_after_a_takeover() -> None:
    world = World("abc")
    world.make_all_reachable()
    world.begin()
    world.connect()
    world.ask(FormCluster("test", (A, B, C), replace(TIMING, grace_s=0.0)))
    world.after(1.0)
    second = another(with_vm(world, start=False))
    for agent in second.agents.values():
        agent.lease_s = 0.0
    second.begin()
    second.connect()

    answer = second.ask(StartVm(SQL))
    assert not isinstance(answer, Declined), answer
    assert second.running()["a"] == []

    for agent in second.agents.values():
        agent.lease_s = 5.0
    second.after(3)
    assert second.running()["a"] == ["sql01"]
