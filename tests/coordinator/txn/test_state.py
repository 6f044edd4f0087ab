"""What follows from the rows and the agents of one moment, and how rows become it."""

from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.rows import AttemptRow
from coordinator.txn.state import CoreState
from protocol.names import NodeState
from tests.coordinator.ground import TIMING, config
from tests.coordinator.stage import SQL, A, B, C, Stage, life

# ---- the book


def test_the_book_holds_what_was_learned_last_and_its_revision() -> None:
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


def test_a_node_is_up_while_its_life_is_in_the_held_view_and_anybody_hears_it() -> None:
    stage = Stage()
    assert stage.state.node_state(A) is NodeState.UP
    stage.cut("a")
    assert stage.state.node_state(A) is NodeState.UP, "the others hear it"
    stage.connect("a")
    stage.die("a")
    assert stage.state.node_state(A) is NodeState.DOWN


def test_a_node_is_joining_until_a_view_with_it_holds() -> None:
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


def test_a_life_may_own_vms_in_the_held_view_and_only_if_it_stays() -> None:
    stage = Stage()
    assert stage.state.may_own(A, life("a"))
    assert not stage.state.may_own(A, life("a", 2))

    held = stage.state.committed_view
    stage.view("b", "c", number=2, held=held)
    assert stage.state.in_committed_view(A, life("a"))
    assert not stage.state.may_own(A, life("a"))
    assert not stage.state.in_committed_view(None, None)
    assert not CoreState(config(), 0.0).in_committed_view(A, life("a"))


def test_a_node_is_silent_a_lease_after_it_was_heard_last_and_never_sooner_than_led() -> None:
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
