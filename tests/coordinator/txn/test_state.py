"""The store cache, and the node states derived from rows and agent reports."""

from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.rows import AttemptRow
from coordinator.txn.state import CoreState
from protocol.names import NodeState
from tests.coordinator.ground import TIMING, config
from tests.coordinator.stage import SQL, A, B, C, Stage, life

# ---- the book


def test_cache_tracks_latest_row_and_revision() -> None:
    stage = Stage()
    cache = stage.state.cache
    row = stage.vm()
    newest = cache.revision("vm/sql01")

    assert (cache.vms[SQL], newest > 0) == (row, True)
    stage.put("vm/sql01", None)
    assert (SQL in cache.vms, cache.revision("vm/sql01")) == (False, 0)


def test_an_attempt_is_unclosed_until_it_has_ended() -> None:
    stage = Stage()
    cache = stage.state.cache
    states: list[AttemptRow] = [
        stage.attempt(),
        stage.aborted(),
        stage.aborted(ended_at=1.0),
    ]
    assert states[-1].closed
    assert (list(cache.attempts), list(cache.unclosed)) == ([1], [])
    stage.attempt(2)
    assert list(cache.unclosed) == [2]
    stage.put("attempt/000000002", None)
    assert (list(cache.attempts), list(cache.unclosed)) == ([1], [])


def test_every_row_that_a_plan_writes_is_read_again_by_the_next_leader() -> None:
    stage = Stage()
    stage.vm()
    stage.attempt()
    stage.put("deleted/web01", {"name": "web01", "epoch": 4})
    stage.put("counter", {"events": 3, "attempts": 1})

    for key in stage.state.cache.revisions:
        assert key.startswith(PREFIXES), key
    other = StoreCache()
    other.apply("event/000000000001", 9, {"id": 1135})
    other.apply("term", 9, {"term": 3})
    assert other.revisions == {}, "nothing is planned from these"
    assert other.timing == TIMING, "the usual one, without a cluster"


# ---- nodes


def test_node_is_up_while_in_committed_view_and_reachable_by_a_peer() -> None:
    stage = Stage()
    assert stage.state.node_state(A) is NodeState.UP
    stage.cut("a")
    assert stage.state.node_state(A) is NodeState.UP, "the others hear it"
    stage.connect("a")
    stage.die("a")
    assert stage.state.node_state(A) is NodeState.DOWN


def test_node_is_joining_until_its_view_is_committed() -> None:
    stage = Stage()
    held = stage.view("b", "c")
    stage.view("a", "b", "c", number=2, held=held)
    assert stage.state.node_state(A) is NodeState.JOINING
    stage.agent("a").welcomed = False
    assert stage.state.node_state(A) is NodeState.DOWN


def test_a_pause_shows_only_on_a_node_that_is_up() -> None:
    stage = Stage()
    stage.node("a", paused=True)
    assert stage.state.node_state(A) is NodeState.PAUSED
    stage.die("a")
    assert stage.state.node_state(A) is NodeState.DOWN


def test_incarnation_may_own_only_if_in_committed_and_pending_view() -> None:
    stage = Stage()
    assert stage.state.may_own(A, life("a"))
    assert not stage.state.may_own(A, life("a", 2))

    held = stage.state.committed_view
    stage.view("b", "c", number=2, held=held)
    assert stage.state.in_committed_view(A, life("a"))
    assert not stage.state.may_own(A, life("a"))
    assert not stage.state.in_committed_view(None, None)
    assert not CoreState(config(), 0.0).in_committed_view(A, life("a"))


def test_node_is_silent_one_lease_after_last_contact_or_takeover() -> None:
    stage = Stage()
    state, agent = stage.state, stage.agent("b")
    agent.heard_at = state.now
    state.now += TIMING.grant_s
    assert not state.is_silent(B)
    state.now += 0.001
    assert state.is_silent(B)
    state.leading_since = state.now
    assert not state.is_silent(B), "a new leader gives everybody a lease"
    stage.cut("c")
    assert state.is_silent(C)
