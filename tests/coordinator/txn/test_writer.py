from dataclasses import dataclass, field
from typing import Any

import pytest

from coordinator.actions import Transact
from coordinator.eventlog.entries import LogEntry
from coordinator.events import WorkId
from coordinator.requests import Declined
from coordinator.store.interface import Applied, Indefinite, StaleTerm
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Committed, Dropped, TermLost, TxnWriter, WriteSet
from lab.verify.simulation.store import MemoryStore
from protocol.names import Term
from tests.coordinator.ground import config

NOTE = LogEntry(1, "info", "something happened")
NO = Declined(409, "no", "It cannot be done: do something else.")


@dataclass(frozen=True)
class Write:
    """Writes a node row that counts how often it was written."""

    name: str
    relies: tuple[str, ...] = ()

    def prepare(self, core_state: CoreState) -> WriteSet:
        value = {"name": self.name, "memory_bytes": core_state.cache.counter.events}
        more = {"paused": False, "draining": False, "joined_at": 0.0}
        return WriteSet(
            self.relies, ((f"node/{self.name}", {**value, **more}),), log_entries=(NOTE,)
        )


@dataclass(frozen=True)
class Refuse:
    def prepare(self, core_state: CoreState) -> Declined:
        return NO


@dataclass(frozen=True)
class Pointless:
    def prepare(self, core_state: CoreState) -> None:
        return None


@dataclass
class Desk:
    """A `TxnWriter` on a memory store; the test delivers each result explicitly."""

    store: MemoryStore = field(default_factory=MemoryStore)
    pen: TxnWriter = field(default_factory=TxnWriter)
    state: CoreState = field(default_factory=lambda: CoreState(config(), 0.0))
    works: int = 0

    def __post_init__(self) -> None:
        self.state.term = Term(self.store.take_term(1, "c1"))

    def take(self) -> tuple[list[Any], Transact | None]:
        self.works += 1
        return self.pen.poll(self.state, WorkId(self.works))

    def begin(self) -> Transact:
        outcomes, action = self.take()
        assert outcomes == []
        assert action is not None
        return action

    def answer(self, action: Transact, result: Any = None) -> list[Any]:
        said = self.store.apply(action.txn) if result is None else result
        return self.pen.on_result(action.work, said, self.state)


def test_writer_runs_one_transaction_at_a_time_and_updates_cache() -> None:
    desk = Desk()
    desk.pen.put(Write("a"))
    desk.pen.put(Write("b"))

    first = desk.begin()
    assert desk.take() == ([], None)
    (written,) = desk.answer(first)
    assert written.plan == Write("a")
    (written,) = desk.answer(desk.begin())
    assert written.plan == Write("b")

    assert sorted(desk.state.cache.nodes) == ["a", "b"]
    assert desk.state.cache.counter.events == 2
    assert desk.pen.idle
    for key in ("node/a", "node/b", "counter"):
        assert desk.state.cache.revision(key) == desk.store.get(key).revision


def test_urgent_plan_goes_first_and_duplicates_are_coalesced() -> None:
    desk = Desk()
    for plan in (Write("a"), Write("b"), Write("b")):
        desk.pen.put(plan)
    desk.pen.put(Write("c"), urgent=True)

    plans = []
    while not desk.pen.idle:
        plans += [outcome.plan.name for outcome in desk.answer(desk.begin())]
    assert plans == ["c", "a", "b"]


def test_declined_and_no_op_plans_are_dropped_and_next_one_starts() -> None:
    desk = Desk()
    for plan in (Refuse(), Pointless(), Write("a")):
        desk.pen.put(plan)

    outcomes, action = desk.take()

    assert outcomes == [Dropped(Refuse(), NO), Dropped(Pointless(), None)]
    assert action is not None


@pytest.mark.parametrize("applied", [True, False])
def test_indefinite_result_retries_identical_transaction(applied: bool) -> None:
    desk = Desk()
    desk.pen.put(Write("a"))
    first = desk.begin()
    if applied:
        desk.store.apply(first.txn)

    assert desk.answer(first, Indefinite("the wire broke")) == []
    again = desk.begin()
    (written,) = desk.answer(again)

    assert again.txn is first.txn
    assert again.work != first.work
    assert isinstance(written, Committed)
    assert desk.store.get("node/a").revision == desk.state.cache.revision("node/a")
    assert len(desk.store.range("event/")) == 1
    desk.pen.put(Write("b"))
    assert isinstance(desk.answer(desk.begin())[0], Committed)


def test_retries_back_off_up_to_one_second() -> None:
    desk = Desk()
    desk.pen.put(Write("a"))
    action, waits = desk.begin(), []
    for _ in range(9):
        desk.answer(action, Indefinite("still broken"))
        waits.append(desk.pen.wake_at() - desk.state.now)
        desk.state.now = desk.pen.wake_at()
        action = desk.begin()

    assert waits[0] == 0
    assert waits == sorted(waits)
    assert waits[-1] == 1.0
    assert desk.answer(action) != []


def test_result_of_superseded_retry_is_ignored() -> None:
    desk = Desk()
    desk.pen.put(Write("a"))
    first = desk.begin()
    desk.answer(first, Indefinite("slow"))
    second = desk.begin()

    assert desk.answer(first, Applied(99)) == []
    assert len(desk.answer(second)) == 1


def test_conflict_refreshes_cache_and_prepares_plan_again() -> None:
    desk = Desk()
    desk.pen.put(Write("a"))
    ((one),) = desk.answer(desk.begin())
    assert isinstance(one, Committed)
    desk.state.cache.revisions["counter"] = 1  # a mirror that lags behind
    desk.pen.put(Write("a"))

    assert desk.answer(desk.begin()) == []
    (written,) = desk.answer(desk.begin())

    assert isinstance(written, Committed)
    assert desk.state.cache.counter.events == 2


def test_read_set_is_included_in_compares() -> None:
    desk = Desk()
    desk.pen.put(Write("a", relies=("view",)))

    keys = [compare.key for compare in desk.begin().txn.compares]

    assert keys == ["view", "node/a", "counter"]


def test_stale_term_reports_term_lost_and_writes_nothing() -> None:
    desk = Desk()
    desk.pen.put(Write("a"))
    action = desk.begin()
    desk.store.take_term(1, "c2")

    assert desk.answer(action) == [TermLost(2)]
    assert desk.store.range("node/") == ()
    assert desk.answer(action, StaleTerm(2)) == []


def test_clear_flags_in_flight_plan_as_possibly_written() -> None:
    desk = Desk()
    desk.pen.put(Write("a"))
    desk.pen.put(Write("b"))
    desk.begin()

    assert desk.pen.clear() == ((Write("a"), True), (Write("b"), False))
    assert desk.pen.idle
