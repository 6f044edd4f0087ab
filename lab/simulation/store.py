"""The coordinator's store in memory, for the simulation and for fast tests.

`MemoryStore` holds the rows and applies transactions synchronously. `SimStore` is one coordinator's
client of it, with delays, outages and indefinite results; several clients can share one store.
`InstantStore` adapts it to the async `coordinator.store.interface.Store` interface.
"""

import asyncio
import bisect
import collections
import enum
from collections.abc import AsyncGenerator, Callable
from dataclasses import dataclass
from functools import lru_cache, partial
from random import Random
from typing import TypeVar

from coordinator.store import interface
from coordinator.store.interface import TERM_KEY, Applied, Indefinite, Result, Row, Txn
from protocol.errors import StoreError

T = TypeVar("T")

Writes = tuple[tuple[str, bytes | None], ...]

value_of = lru_cache(4096)(interface.unpack)
"""Decode a row, with a cache: reads far outnumber writes. Callers must not modify the result."""


class MemoryStore:
    """A synchronous reference implementation of the semantics that every backend must have."""

    def __init__(self) -> None:
        self.revision = 0
        self._kept: dict[str, tuple[bytes | None, int]] = {}
        self._keys: list[str] = []
        """Every key that was ever written, sorted."""

        self._watchers: list[tuple[str, Callable[[Row], None]]] = []

    @property
    def term(self) -> int:
        return interface.term_of(self.get(TERM_KEY))

    def apply(self, txn: Txn) -> Result:
        return self.apply_encoded(txn, interface.encoded(txn))

    def apply_encoded(self, txn: Txn, writes: Writes) -> Result:
        """Like `apply`, with values that were encoded when the transaction was sent."""
        compared = [self.get(compare.key) for compare in txn.compares]
        if refused := interface.refusal(txn, self.term, compared):
            return refused
        return Applied(self._write(writes))

    def take_term(self, at_least: int, leader: str) -> int:
        term = interface.next_term(self.term, at_least)
        self._write(((TERM_KEY, interface.pack({"term": term, "leader": leader})),))
        return term

    def get(self, key: str) -> Row:
        content, revision = self._kept.get(key, (None, 0))
        return Row(key, None, 0) if content is None else Row(key, value_of(content), revision)

    def range(self, prefix: str, after_key: str = "", limit: int = 1000) -> tuple[Row, ...]:
        first = bisect.bisect_left(self._keys, prefix)
        if after_key >= prefix:
            first = bisect.bisect_right(self._keys, after_key)
        last = bisect.bisect_left(self._keys, interface.prefix_end(prefix))
        rows = (self.get(key) for key in self._keys[first:last])
        return tuple(row for row in rows if row.revision)[:limit]

    def changes(self, prefix: str, from_revision: int) -> tuple[Row, ...]:
        """Return the latest change of each row from `from_revision` on, including deletions."""
        rows = (self._told(key) for key in self._kept if key.startswith(prefix))
        since = (row for row in rows if row.revision >= from_revision)
        return tuple(sorted(since, key=lambda row: (row.revision, row.key)))

    def on_change(self, prefix: str, tell: Callable[[Row], None]) -> Callable[[], None]:
        """Call `callback` for every later change under `prefix`.

        Return a function that unsubscribes.
        """
        watcher = (prefix, tell)
        self._watchers.append(watcher)
        return partial(self._watchers.remove, watcher)

    def _told(self, key: str) -> Row:
        content, revision = self._kept[key]
        return Row(key, None if content is None else value_of(content), revision)

    def _write(self, writes: Writes) -> int:
        changes = [
            (k, content) for k, content in writes if content is not None or self.get(k).revision
        ]
        if changes:
            self.revision += 1
        for key, content in changes:
            if key not in self._kept:
                bisect.insort(self._keys, key)
            self._kept[key] = (content, self.revision)
        for key, _ in sorted(changes, key=lambda change: change[0]):
            for prefix, tell in list(self._watchers):
                if key.startswith(prefix):
                    tell(self._told(key))
        return self.revision


class Fate(enum.Enum):
    """What happens to a request. The client sees only a result or `Indefinite`."""

    ANSWERED = "answered"
    ANSWER_LOST = "applied, but the response was lost"
    REQUEST_LOST = "never applied"
    REQUEST_LATE = "applied after the client timed out"
    CUT_OFF = "request or response lost in an outage"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trouble:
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

    def fate(self, chance: float) -> Fate:
        """Map a random number in [0, 1) to an outcome."""
        for likely, fate in (
            (self.answer_lost, Fate.ANSWER_LOST),
            (self.request_lost, Fate.REQUEST_LOST),
            (self.request_late, Fate.REQUEST_LATE),
        ):
            if chance < likely:
                return fate
            chance -= likely
        return Fate.ANSWERED


HONEST = Trouble()
NOT_ANSWERED = Indefinite("the store did not respond in time")


def by_chance(_txn: Txn) -> Fate | None:
    return None


class SimStore:
    """One coordinator's client of a `MemoryStore`, with simulated delays and failures.

    Requests can overtake each other. `deliver` is called exactly once for each, even if the process
    that sent it has died; the caller must check that.
    """

    def __init__(
        self,
        truth: MemoryStore,
        random: Random,
        after: Callable[[float, Callable[[], None]], None],
        trouble: Trouble = HONEST,
    ) -> None:
        self.truth = truth
        self.trouble = trouble
        self.decree: Callable[[Txn], Fate | None] = by_chance
        """Overrides the outcome of chosen transactions, for example to lose only a commit."""
        self.fates: collections.Counter[Fate] = collections.Counter()
        """Outcomes so far. A failure is counted when it takes effect."""
        self._random = random
        self._after = after
        self._outages = 0

    def submit(self, txn: Txn, deliver: Callable[[Result], None]) -> None:
        deed = partial(self.truth.apply_encoded, txn, interface.encoded(txn))
        self._send(deed, deliver, self.decree(txn))

    def take_term(
        self, at_least: int, leader: str, deliver: Callable[[int | Indefinite], None]
    ) -> None:
        self._send(partial(self.truth.take_term, at_least, leader), deliver)

    def get(self, key: str, deliver: Callable[[Row | Indefinite], None]) -> None:
        self._send(partial(self.truth.get, key), deliver)

    def range(
        self,
        prefix: str,
        deliver: Callable[[tuple[Row, ...] | Indefinite], None],
        after_key: str = "",
        limit: int = 1000,
    ) -> None:
        self._send(partial(self.truth.range, prefix, after_key, limit), deliver)

    @property
    def is_out(self) -> bool:
        return self._outages > 0

    def begin_outage(self) -> None:
        """Drop all requests and responses until `end_outage`. Outages nest."""
        self._outages += 1

    def end_outage(self) -> None:
        assert self._outages > 0, "no outage is in progress"
        self._outages -= 1

    def outage(self, lasting_s: float) -> None:
        self.begin_outage()
        self._after(lasting_s, self.end_outage)

    def _send(
        self,
        deed: Callable[[], T],
        deliver: Callable[[T | Indefinite], None],
        decreed: Fate | None = None,
    ) -> None:
        chance = (
            self._random.random()
        )  # always drawn, so that an override does not shift later draws
        there_s, back_s = (self._random.uniform(*self.trouble.delay_s) for _ in range(2))
        late_s = self._random.uniform(*self.trouble.late_s)
        fate, timeout_s = decreed or self.trouble.fate(chance), self.trouble.timeout_s

        def give_up(why: Fate, at_s: float) -> None:
            self.fates[why] += 1
            self._after(timeout_s - at_s, lambda: deliver(NOT_ANSWERED))

        def arrive() -> None:
            if self._outages:
                return give_up(Fate.CUT_OFF, there_s)
            answer = deed()
            if fate is Fate.ANSWER_LOST:
                return give_up(fate, there_s)
            self._after(back_s, lambda: come_back(answer))

        def come_back(answer: T) -> None:
            if self._outages:
                return give_up(Fate.CUT_OFF, there_s + back_s)
            self.fates[Fate.ANSWERED] += 1
            deliver(answer)

        def arrive_late() -> None:
            self.fates[Fate.REQUEST_LATE] += 1
            deed()

        match fate:
            case Fate.REQUEST_LOST | Fate.CUT_OFF:
                give_up(fate, 0.0)
            case Fate.REQUEST_LATE:
                self._after(timeout_s, lambda: deliver(NOT_ANSWERED))
                self._after(timeout_s + late_s, arrive_late)
            case Fate.ANSWERED | Fate.ANSWER_LOST:
                self._after(there_s, arrive)


class InstantStore:
    """An async `Store` on a `MemoryStore`, without delays or failures, for fast tests."""

    def __init__(self, truth: MemoryStore | None = None) -> None:
        self.truth = MemoryStore() if truth is None else truth
        self._inboxes: set[asyncio.Queue[Row | None]] = set()
        self._closed = False

    async def transact(self, txn: Txn) -> Result:
        self._check_open()
        return self.truth.apply(txn)

    async def take_term(self, at_least: int, leader: str) -> int:
        self._check_open()
        return self.truth.take_term(at_least, leader)

    async def get(self, key: str) -> Row:
        self._check_open()
        return self.truth.get(key)

    async def range(self, prefix: str, after_key: str = "", limit: int = 1000) -> tuple[Row, ...]:
        self._check_open()
        return self.truth.range(prefix, after_key, limit)

    async def watch(self, prefix: str, from_revision: int) -> AsyncGenerator[Row, None]:
        self._check_open()
        inbox: asyncio.Queue[Row | None] = asyncio.Queue()
        for row in self.truth.changes(prefix, from_revision):
            inbox.put_nowait(row)
        forget = self.truth.on_change(prefix, inbox.put_nowait)
        self._inboxes.add(inbox)
        try:
            while (change := await inbox.get()) is not None:
                if change.revision >= from_revision:
                    yield change
        finally:
            self._inboxes.discard(inbox)
            forget()

    async def close(self) -> None:
        self._closed = True
        for inbox in self._inboxes:
            inbox.put_nowait(None)

    def _check_open(self) -> None:
        if self._closed:
            raise StoreError("the store is closed")
