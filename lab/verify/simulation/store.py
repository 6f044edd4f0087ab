"""The coordinator's store in memory, for the simulation and for fast tests.

`MemoryStore` holds the rows and applies transactions synchronously. `SimStore` is one coordinator's
client of it, with delays, outages and indefinite results; several clients can share one store.
"""

import bisect
import collections
import enum
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache, partial
from random import Random
from typing import TypeVar

from coordinator.store import interface
from coordinator.store.interface import TERM_KEY, Applied, Indefinite, Result, Row, Txn

T = TypeVar("T")

Writes = tuple[tuple[str, bytes | None], ...]

decode_value = lru_cache(4096)(interface.unpack)
"""Decode a row, with a cache: reads far outnumber writes. Callers must not modify the result."""


class MemoryStore:
    """A synchronous reference implementation of the semantics that every backend must have."""

    def __init__(self) -> None:
        self.revision = 0
        self._rows: dict[str, tuple[bytes | None, int]] = {}
        self._keys: list[str] = []
        """Every key that was ever written, sorted."""

        self._watchers: list[tuple[str, Callable[[Row], None]]] = []

    @property
    def term(self) -> int:
        return interface.parse_term(self.get(TERM_KEY))

    def apply(self, txn: Txn) -> Result:
        return self.apply_encoded(txn, interface.encode_writes(txn))

    def apply_encoded(self, txn: Txn, writes: Writes) -> Result:
        """Like `apply`, with values that were encoded when the transaction was sent."""
        compared = [self.get(compare.key) for compare in txn.compares]
        if refused := interface.check_txn(txn, self.term, compared):
            return refused
        return Applied(self._write(writes))

    def take_term(self, at_least: int, leader: str) -> int:
        term = interface.next_term(self.term, at_least)
        self._write(((TERM_KEY, interface.pack({"term": term, "leader": leader})),))
        return term

    def get(self, key: str) -> Row:
        content, revision = self._rows.get(key, (None, 0))
        return Row(key, None, 0) if content is None else Row(key, decode_value(content), revision)

    def range(self, prefix: str, after_key: str = "", limit: int = 1000) -> tuple[Row, ...]:
        first = bisect.bisect_left(self._keys, prefix)
        if after_key >= prefix:
            first = bisect.bisect_right(self._keys, after_key)
        last = bisect.bisect_left(self._keys, interface.prefix_end(prefix))
        rows = (self.get(key) for key in self._keys[first:last])
        return tuple(row for row in rows if row.revision)[:limit]

    def changes(self, prefix: str, from_revision: int) -> tuple[Row, ...]:
        """Return the latest change of each row from `from_revision` on, including deletions."""
        rows = (self._change_row(key) for key in self._rows if key.startswith(prefix))
        since = (row for row in rows if row.revision >= from_revision)
        return tuple(sorted(since, key=lambda row: (row.revision, row.key)))

    def on_change(self, prefix: str, callback: Callable[[Row], None]) -> Callable[[], None]:
        """Call `callback` for every later change under `prefix`.

        Return a function that unsubscribes.
        """
        watcher = (prefix, callback)
        self._watchers.append(watcher)
        return partial(self._watchers.remove, watcher)

    def _change_row(self, key: str) -> Row:
        content, revision = self._rows[key]
        return Row(key, None if content is None else decode_value(content), revision)

    def _write(self, writes: Writes) -> int:
        changes = [
            (k, content) for k, content in writes if content is not None or self.get(k).revision
        ]
        if changes:
            self.revision += 1
        for key, content in changes:
            if key not in self._rows:
                bisect.insort(self._keys, key)
            self._rows[key] = (content, self.revision)
        for key, _ in sorted(changes, key=lambda change: change[0]):
            for prefix, callback in list(self._watchers):
                if key.startswith(prefix):
                    callback(self._change_row(key))
        return self.revision


class Outcome(enum.Enum):
    """What happens to a request. The client sees only a result or `Indefinite`."""

    ANSWERED = "answered"
    ANSWER_LOST = "applied, but the response was lost"
    REQUEST_LOST = "never applied"
    REQUEST_LATE = "applied after the client timed out"
    CUT_OFF = "request or response lost in an outage"


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestNoise:
    """Delays and failures of a client's requests.

    Probabilities are per request and mutually exclusive.
    """

    delay_s: tuple[float, float] = (0.0005, 0.005)
    """Range of the one-way delay, for the request and again for the response."""

    timeout_s: float = 2.0
    """How long the client waits before a missing response counts as `Indefinite`."""

    answer_lost: float = 0.0
    request_lost: float = 0.0
    request_late: float = 0.0

    late_s: tuple[float, float] = (0.0, 10.0)
    """Range of the time from the `Indefinite` result until a late request is applied."""

    def __post_init__(self) -> None:
        chances = (self.answer_lost, self.request_lost, self.request_late)
        if min(chances) < 0 or sum(chances) > 1:
            raise ValueError("each failure probability, and their sum, must be between 0 and 1")
        if self.timeout_s < 2 * self.delay_s[1]:
            raise ValueError("timeout_s must be at least the longest round trip")

    def outcome(self, chance: float) -> Outcome:
        """Map a random number in [0, 1) to an outcome."""
        for probability, outcome in (
            (self.answer_lost, Outcome.ANSWER_LOST),
            (self.request_lost, Outcome.REQUEST_LOST),
            (self.request_late, Outcome.REQUEST_LATE),
        ):
            if chance < probability:
                return outcome
            chance -= probability
        return Outcome.ANSWERED


RELIABLE = RequestNoise()
TIMED_OUT = Indefinite("the store did not respond in time")


def no_override(_txn: Txn) -> Outcome | None:
    return None


class SimStore:
    """One coordinator's client of a `MemoryStore`, with simulated delays and failures.

    Requests can overtake each other. `deliver` is called exactly once for each, even if the process
    that sent it has died; the caller must check that.
    """

    def __init__(
        self,
        backend: MemoryStore,
        random: Random,
        after: Callable[[float, Callable[[], None]], None],
        noise: RequestNoise = RELIABLE,
    ) -> None:
        self.backend = backend
        self.noise = noise
        self.override: Callable[[Txn], Outcome | None] = no_override
        """Overrides the outcome of chosen transactions, for example to lose only a commit."""
        self.outcomes: collections.Counter[Outcome] = collections.Counter()
        """Outcomes so far. A failure is counted when it takes effect."""
        self._random = random
        self._after = after
        self._outages = 0

    def submit(self, txn: Txn, deliver: Callable[[Result], None]) -> None:
        operation = partial(self.backend.apply_encoded, txn, interface.encode_writes(txn))
        self._send(operation, deliver, self.override(txn))

    def take_term(
        self, at_least: int, leader: str, deliver: Callable[[int | Indefinite], None]
    ) -> None:
        self._send(partial(self.backend.take_term, at_least, leader), deliver)

    def get(self, key: str, deliver: Callable[[Row | Indefinite], None]) -> None:
        self._send(partial(self.backend.get, key), deliver)

    def range(
        self,
        prefix: str,
        deliver: Callable[[tuple[Row, ...] | Indefinite], None],
        after_key: str = "",
        limit: int = 1000,
    ) -> None:
        self._send(partial(self.backend.range, prefix, after_key, limit), deliver)

    @property
    def is_in_outage(self) -> bool:
        return self._outages > 0

    def begin_outage(self) -> None:
        """Drop all requests and responses until `end_outage`. Outages nest."""
        self._outages += 1

    def end_outage(self) -> None:
        assert self._outages > 0, "no outage is in progress"
        self._outages -= 1

    def outage(self, duration_s: float) -> None:
        self.begin_outage()
        self._after(duration_s, self.end_outage)

    def _send(
        self,
        operation: Callable[[], T],
        deliver: Callable[[T | Indefinite], None],
        forced: Outcome | None = None,
    ) -> None:
        chance = (
            self._random.random()
        )  # always drawn, so that an override does not shift later draws
        request_s, response_s = (self._random.uniform(*self.noise.delay_s) for _ in range(2))
        late_s = self._random.uniform(*self.noise.late_s)
        outcome, timeout_s = forced or self.noise.outcome(chance), self.noise.timeout_s

        def give_up(cause: Outcome, at_s: float) -> None:
            self.outcomes[cause] += 1
            self._after(timeout_s - at_s, lambda: deliver(TIMED_OUT))

        def arrive() -> None:
            if self._outages:
                return give_up(Outcome.CUT_OFF, request_s)
            answer = operation()
            if outcome is Outcome.ANSWER_LOST:
                return give_up(outcome, request_s)
            self._after(response_s, lambda: respond(answer))

        def respond(answer: T) -> None:
            if self._outages:
                return give_up(Outcome.CUT_OFF, request_s + response_s)
            self.outcomes[Outcome.ANSWERED] += 1
            deliver(answer)

        def arrive_late() -> None:
            self.outcomes[Outcome.REQUEST_LATE] += 1
            operation()

        match outcome:
            case Outcome.REQUEST_LOST | Outcome.CUT_OFF:
                give_up(outcome, 0.0)
            case Outcome.REQUEST_LATE:
                self._after(timeout_s, lambda: deliver(TIMED_OUT))
                self._after(timeout_s + late_s, arrive_late)
            case Outcome.ANSWERED | Outcome.ANSWER_LOST:
                self._after(request_s, arrive)
