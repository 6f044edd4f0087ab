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
from protocol.error_codes import ErrorCode
from protocol.names import Term
from tests.coordinator.builders import config

NOTE = LogEntry(1, "info", "something happened")
NO = Declined(ErrorCode.AS_IT_WAS, "It cannot be done: do something else.")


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
class WriterHarness:
    """A `TxnWriter` on a memory store; the test delivers each result explicitly."""

    store: MemoryStore = field(default_factory=MemoryStore)
    writer: TxnWriter = field(default_factory=TxnWriter)
    state: CoreState = field(default_factory=lambda: CoreState(config(), 0.0))
    works: int = 0

    def __post_init__(self) -> None:
        self.state.term = Term(self.store.take_term(1, "c1"))

    def take(self) -> tuple[list[Any], Transact | None]:
        self.works += 1
        return self.writer.poll(self.state, WorkId(self.works))

    def begin(self) -> Transact:
        outcomes, action = self.take()
        assert outcomes == []
        assert action is not None
        return action

    def answer(self, action: Transact, result: Any = None) -> list[Any]:
        said = self.store.apply(action.txn) if result is None else result
        return self.writer.on_result(action.work, said, self.state)


def test_writer_runs_one_transaction_at_a_time_and_updates_cache() -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a"))
    harness.writer.put(Write("b"))

    first = harness.begin()
    assert harness.take() == ([], None)
    (written,) = harness.answer(first)
    assert written.plan == Write("a")
    (written,) = harness.answer(harness.begin())
    assert written.plan == Write("b")

    assert sorted(harness.state.cache.nodes) == ["a", "b"]
    assert harness.state.cache.counter.events == 2
    assert harness.writer.idle
    for key in ("node/a", "node/b", "counter"):
        assert harness.state.cache.revision(key) == harness.store.get(key).revision


def test_urgent_plan_goes_first_and_duplicates_are_coalesced() -> None:
    harness = WriterHarness()
    for plan in (Write("a"), Write("b"), Write("b")):
        harness.writer.put(plan)
    harness.writer.put(Write("c"), urgent=True)

    plans = []
    while not harness.writer.idle:
        plans += [outcome.plan.name for outcome in harness.answer(harness.begin())]
    assert plans == ["c", "a", "b"]


def test_declined_and_no_op_plans_are_dropped_and_next_one_starts() -> None:
    harness = WriterHarness()
    for plan in (Refuse(), Pointless(), Write("a")):
        harness.writer.put(plan)

    outcomes, action = harness.take()

    assert outcomes == [Dropped(Refuse(), NO), Dropped(Pointless(), None)]
    assert action is not None


@pytest.mark.parametrize("applied", [True, False])
def test_indefinite_result_retries_identical_transaction(applied: bool) -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a"))
    first = harness.begin()
    if applied:
        harness.store.apply(first.txn)

    assert harness.answer(first, Indefinite("the wire broke")) == []
    again = harness.begin()
    (written,) = harness.answer(again)

    assert again.txn is first.txn
    assert again.work != first.work
    assert isinstance(written, Committed)
    assert harness.store.get("node/a").revision == harness.state.cache.revision("node/a")
    assert len(harness.store.range("event/")) == 1
    harness.writer.put(Write("b"))
    assert isinstance(harness.answer(harness.begin())[0], Committed)


def test_retries_back_off_up_to_one_second() -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a"))
    action, waits = harness.begin(), []
    for _ in range(9):
        harness.answer(action, Indefinite("still broken"))
        waits.append(harness.writer.wake_at() - harness.state.now)
        harness.state.now = harness.writer.wake_at()
        action = harness.begin()

    assert waits[0] == 0
    assert waits == sorted(waits)
    assert waits[-1] == 1.0
    assert harness.answer(action) != []


def test_result_of_superseded_retry_is_ignored() -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a"))
    first = harness.begin()
    harness.answer(first, Indefinite("slow"))
    second = harness.begin()

    assert harness.answer(first, Applied(99)) == []
    assert len(harness.answer(second)) == 1


def test_conflict_refreshes_cache_and_prepares_plan_again() -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a"))
    ((outcome),) = harness.answer(harness.begin())
    assert isinstance(outcome, Committed)
    harness.state.cache.revisions["counter"] = 1  # a mirror that lags behind
    harness.writer.put(Write("a"))

    assert harness.answer(harness.begin()) == []
    (written,) = harness.answer(harness.begin())

    assert isinstance(written, Committed)
    assert harness.state.cache.counter.events == 2


def test_read_set_is_included_in_compares() -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a", relies=("view",)))

    keys = [compare.key for compare in harness.begin().txn.compares]

    assert keys == ["view", "node/a", "counter"]


def test_stale_term_reports_term_lost_and_writes_nothing() -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a"))
    action = harness.begin()
    harness.store.take_term(1, "c2")

    assert harness.answer(action) == [TermLost(2)]
    assert harness.store.range("node/") == ()
    assert harness.answer(action, StaleTerm(2)) == []


def test_clear_flags_in_flight_plan_as_possibly_written() -> None:
    harness = WriterHarness()
    harness.writer.put(Write("a"))
    harness.writer.put(Write("b"))
    harness.begin()

    assert harness.writer.clear() == ((Write("a"), True), (Write("b"), False))
    assert harness.writer.idle
