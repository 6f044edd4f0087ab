"""The faulty simulated store: request outcomes, and how correct clients cope with them."""

import heapq
import itertools
from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from coordinator.store.interface import (
    Applied,
    Compare,
    Conflict,
    Indefinite,
    Put,
    Result,
    Row,
    StaleTerm,
    Txn,
)
from lab.verify.simulation.store import MemoryStore, Outcome, RequestNoise, SimStore

ALL_TROUBLE = RequestNoise(answer_lost=0.2, request_lost=0.2, request_late=0.2, late_s=(0.0, 5.0))


class Clock:
    """A minimal world with only a virtual clock."""

    def __init__(self) -> None:
        self.now = 0.0
        self._queue: list[tuple[float, int, Callable[[], None]]] = []
        self._count = itertools.count()

    def after(self, delay_s: float, call: Callable[[], None]) -> None:
        assert delay_s >= 0
        heapq.heappush(self._queue, (self.now + delay_s, next(self._count), call))

    def run(self, until_s: float = 1e9) -> None:
        while self._queue and self._queue[0][0] <= until_s:
            self.now, _, call = heapq.heappop(self._queue)
            call()


def a_store(trouble: RequestNoise, seed: int = 1) -> tuple[Clock, SimStore]:
    clock, truth = Clock(), MemoryStore()
    truth.take_term(0, "c1")
    return clock, SimStore(truth, Random(seed), clock.after, trouble)


CHANGE = Txn(1, (Compare("vm/a", 0),), (Put("vm/a", {"n": 1}),))


def test_fault_free_store_answers_once_within_its_delay() -> None:
    clock, store = a_store(RequestNoise(delay_s=(0.1, 0.2)))
    answers: list[tuple[float, Result]] = []
    store.submit(CHANGE, lambda result: answers.append((clock.now, result)))
    assert answers == []

    clock.run()

    ((at, result),) = answers
    assert result == Applied(2)
    assert 0.2 <= at <= 0.4


@pytest.mark.parametrize(
    ("outcome", "there_at_the_answer", "there_in_the_end"),
    [
        (Outcome.ANSWER_LOST, True, True),
        (Outcome.REQUEST_LOST, False, False),
        (Outcome.REQUEST_LATE, False, True),
    ],
)
def test_indefinite_request_may_be_applied_now_later_or_never(
    outcome: Outcome, there_at_the_answer: bool, there_in_the_end: bool
) -> None:
    clock, store = a_store(RequestNoise(late_s=(1.0, 1.0)))
    store.override = lambda _txn: outcome
    seen: list[tuple[Result, bool]] = []
    store.submit(
        CHANGE, lambda result: seen.append((result, store.backend.get("vm/a").revision > 0))
    )

    clock.run()

    ((result, there),) = seen
    assert isinstance(result, Indefinite)
    assert there is there_at_the_answer
    assert (store.backend.get("vm/a").revision > 0) is there_in_the_end
    assert store.outcomes == {outcome: 1}


def test_delayed_request_and_its_retry_apply_only_once() -> None:
    clock, store = a_store(RequestNoise(late_s=(1.0, 1.0)))
    answers: list[Result] = []
    store.override = lambda _txn: Outcome.REQUEST_LATE
    store.submit(CHANGE, answers.append)
    clock.run(until_s=2.0)
    store.override = lambda _txn: None
    store.submit(CHANGE, answers.append)
    clock.run()
    assert answers[1:] == [Applied(2)]
    assert store.backend.revision == 2, "it happened once"


def test_a_late_request_of_an_old_term_changes_nothing() -> None:
    clock, store = a_store(RequestNoise(late_s=(1.0, 1.0)))
    store.override = lambda _txn: Outcome.REQUEST_LATE
    store.submit(CHANGE, lambda _: None)
    clock.run(until_s=2.0)
    store.backend.take_term(0, "c2")
    clock.run()
    assert store.backend.get("vm/a") == Row("vm/a", None, 0)


def test_outage_drops_requests_and_responses_until_it_ends() -> None:
    clock, store = a_store(RequestNoise(delay_s=(0.1, 0.1)))
    answers: dict[str, Any] = {}
    clock.after(0.00, lambda: store.submit(CHANGE, lambda r: answers.update(answer_cut=r)))
    clock.after(0.15, lambda: store.outage(duration_s=1.0))
    clock.after(0.20, lambda: store.get("vm/a", lambda r: answers.update(request_cut=r)))
    clock.after(1.20, lambda: store.get("vm/a", lambda r: answers.update(healed=r)))

    clock.run()

    assert isinstance(answers["answer_cut"], Indefinite)
    assert isinstance(answers["request_cut"], Indefinite)
    assert answers["healed"] == Row("vm/a", {"n": 1}, 2)
    assert store.outcomes == {Outcome.CUT_OFF: 2, Outcome.ANSWERED: 1}


def test_coordinators_share_one_backend_and_the_stale_term_is_rejected() -> None:
    clock, truth = Clock(), MemoryStore()
    ways = [SimStore(truth, Random(seed), clock.after) for seed in (1, 2)]
    terms: list[int | Indefinite] = []
    for way in ways:
        way.take_term(0, "c", terms.append)
        clock.run()
    assert terms == [1, 2]

    answers: list[Result] = []
    ways[0].submit(Txn(1, puts=(Put("vm/a", {}),)), answers.append)
    ways[1].submit(Txn(2, puts=(Put("vm/b", {}),)), answers.append)
    clock.run()

    assert StaleTerm(2) in answers
    assert [row.key for row in truth.range("vm/")] == ["vm/b"]


def test_submitted_value_is_copied_at_submission() -> None:
    clock, store = a_store(RequestNoise())
    value = {"owner": "node1"}
    store.submit(Txn(1, puts=(Put("vm/a", value),)), lambda _: None)
    value["owner"] = "node2"
    clock.run()
    assert store.backend.get("vm/a").value == {"owner": "node1"}


class Marker:
    """Appends to a row by compare-and-set; reads it back before retrying if in doubt."""

    def __init__(self, store: SimStore, mark: int) -> None:
        self.store, self.mark, self.done = store, mark, False
        self.begin()

    def begin(self) -> None:
        self.store.get("marks", self.read)

    def read(self, row: Row | Indefinite) -> None:
        if isinstance(row, Indefinite):
            return self.begin()
        marks = row.value["marks"] if row.value else []
        if self.mark in marks:
            self.done = True
            return
        put = Put("marks", {"marks": [*marks, self.mark]})
        self.store.submit(Txn(1, (Compare("marks", row.revision),), (put,)), self.answered)

    def answered(self, result: Result) -> None:
        match result:
            case Applied():
                self.done = True
            case Conflict() | Indefinite():
                self.begin()
            case StaleTerm():
                raise AssertionError("nobody took another term")


@pytest.mark.parametrize("seed", range(20))
def test_read_before_retry_gives_exactly_once_updates(seed: int) -> None:
    clock, store = a_store(ALL_TROUBLE, seed)
    markers = [Marker(store, mark) for mark in range(6)]

    clock.run(until_s=10_000)

    assert all(marker.done for marker in markers)
    row = store.backend.get("marks")
    assert row.value is not None
    assert sorted(row.value["marks"]) == [*range(6)]


def test_store_noise_is_deterministic_and_produces_every_outcome() -> None:
    def run_scenario() -> tuple[list[tuple[float, Result]], dict[Outcome, int]]:
        clock, store = a_store(ALL_TROUBLE, seed=7)
        answers: list[tuple[float, Result]] = []
        for _ in range(200):
            store.submit(CHANGE, lambda result: answers.append((clock.now, result)))
        clock.run()
        return answers, dict(store.outcomes)

    answers, fates = run_scenario()
    assert (answers, fates) == run_scenario()
    assert len(answers) == 200
    assert fates.keys() == set(Outcome) - {Outcome.CUT_OFF}
    assert sum(result == Applied(2) for _, result in answers) <= 1


@pytest.mark.parametrize(
    ("wrong", "fragment"),
    [
        ({"answer_lost": 0.6, "request_lost": 0.6}, "between 0 and 1"),
        ({"request_late": -0.1}, "between 0 and 1"),
        ({"timeout_s": 0.1, "delay_s": (0.0, 0.2)}, "timeout_s"),
    ],
)
def test_invalid_request_noise_is_rejected(wrong: dict[str, Any], fragment: str) -> None:
    with pytest.raises(ValueError, match=fragment):
        RequestNoise(**wrong)
