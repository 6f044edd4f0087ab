"""The store cache, and the node states derived from rows and agent reports."""

from dataclasses import replace

import pytest

from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.rows import AttemptRow, CounterRow
from coordinator.txn.state import CoreState
from protocol.names import NodeState
from tests.coordinator.builders import TIMING, config
from tests.coordinator.plan_harness import SQL, A, B, C, PlanHarness, incarnation_of

# ---- the book


def test_cache_tracks_latest_row_and_revision() -> None:
    harness = PlanHarness()
    cache = harness.state.cache
    row = harness.vm()
    newest = cache.revision("vm/sql01")

    assert cache.vms[SQL] == row
    assert newest > 0
    harness.put("vm/sql01", None)
    assert SQL not in cache.vms
    assert cache.revision("vm/sql01") == 0


def test_an_attempt_is_unclosed_until_it_has_ended() -> None:
    harness = PlanHarness()
    cache = harness.state.cache
    states: list[AttemptRow] = [
        harness.attempt(),
        harness.aborted(),
        harness.aborted(ended_at=1.0),
    ]
    assert states[-1].closed
    assert (list(cache.attempts), list(cache.unclosed)) == ([1], [])
    harness.attempt(2)
    assert list(cache.unclosed) == [2]
    harness.put("attempt/000000002", None)
    assert (list(cache.attempts), list(cache.unclosed)) == ([1], [])


def test_every_row_that_a_plan_writes_is_read_again_by_the_next_leader() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.attempt()
    harness.put("deleted/web01", {"name": "web01", "epoch": 4})
    harness.put("counter", {"events": 3, "attempts": 1})

    for key in harness.state.cache.revisions:
        assert key.startswith(PREFIXES), key
    other = StoreCache()
    other.apply("event/000000000001", 9, {"id": 1135})
    other.apply("term", 9, {"term": 3})
    assert other.revisions == {}, "nothing is planned from these"
    assert other.timing == TIMING, "the usual one, without a cluster"


# ---- nodes


def test_node_is_up_while_in_committed_view_and_reachable_by_a_peer() -> None:
    harness = PlanHarness()
    assert harness.state.node_state(A) is NodeState.UP
    harness.cut("a")
    assert harness.state.node_state(A) is NodeState.UP, "the others hear it"
    harness.connect("a")
    harness.die("a")
    assert harness.state.node_state(A) is NodeState.DOWN


def test_node_is_joining_until_its_view_is_committed() -> None:
    harness = PlanHarness()
    held = harness.view("b", "c")
    harness.view("a", "b", "c", number=2, held=held)
    assert harness.state.node_state(A) is NodeState.JOINING
    harness.agent("a").welcomed = False
    assert harness.state.node_state(A) is NodeState.DOWN


def test_a_pause_shows_only_on_a_node_that_is_up() -> None:
    harness = PlanHarness()
    harness.node("a", paused=True)
    assert harness.state.node_state(A) is NodeState.PAUSED
    harness.die("a")
    assert harness.state.node_state(A) is NodeState.DOWN


def test_incarnation_may_own_only_if_in_committed_and_pending_view() -> None:
    harness = PlanHarness()
    assert harness.state.may_own(A, incarnation_of("a"))
    assert not harness.state.may_own(A, incarnation_of("a", 2))

    held = harness.state.committed_view
    harness.view("b", "c", number=2, held=held)
    assert harness.state.in_committed_view(A, incarnation_of("a"))
    assert not harness.state.may_own(A, incarnation_of("a"))
    assert not harness.state.in_committed_view(None, None)
    assert not CoreState(config(), 0.0).in_committed_view(A, incarnation_of("a"))


def test_node_is_silent_one_lease_after_last_contact_or_takeover() -> None:
    harness = PlanHarness()
    state, agent = harness.state, harness.agent("b")
    agent.heard_at = state.now
    state.now += TIMING.grant_s
    assert not state.is_silent(B)
    state.now += 0.001
    assert state.is_silent(B)
    state.leading_since = state.now
    assert not state.is_silent(B), "a new leader gives everybody a lease"
    harness.cut("c")
    assert state.is_silent(C)


@pytest.mark.parametrize(("boot_id", "steady"), [("same", 1050), ("other", 4650), ("", 4650)])
def test_step_while_no_coordinator_ran_is_only_known_within_one_boot(boot_id, steady):
    counter = CounterRow(clock_step_s=60.0, boot_id="same", steady_offset_s=1000.0)
    state = CoreState(replace(config(), wall_offset_s=4660.0, boot_id=boot_id), now=50.0)

    state.resume_steady_time(counter)

    assert state.steady == steady
    assert state.wall == 4710
