"""Shared set-up for tests of `coordinator/eventlog/io/log_query.py`."""

from typing import Any

from coordinator.store.interface import Put, Row, Txn
from coordinator.store.rows import COUNTER, event_key
from lab.verify.simulation.store import MemoryStore
from tests.coordinator.store.instant_store import InstantStore

LEVELS = ("info", "info", "info", "warning", "error", "critical")


def event(index: int) -> dict[str, Any]:
    """Event `index` happened at second `index`."""
    return {
        "at": float(index),
        "id": 1000 + index % 7,
        "level": LEVELS[index % 6],
        "node": f"node{index % 3}",
        "group": f"vm{index % 5}" if index % 2 else None,
        "text": f"event {index}",
    }


class CountedStore(InstantStore):
    """A store that records the number of rows returned by each range read."""

    def __init__(self, truth: MemoryStore) -> None:
        super().__init__(truth)
        self.pages: list[int] = []

    async def range(self, prefix: str, after_key: str = "", limit: int = 1000) -> tuple[Row, ...]:
        rows = await super().range(prefix, after_key, limit)
        self.pages.append(len(rows))
        return rows


def store_of(events: int) -> CountedStore:
    truth = MemoryStore()
    term = truth.take_term(1, "earlier")
    for first in range(1, events + 1, 100):
        last = min(events, first + 99)
        puts = [Put(event_key(i), event(i)) for i in range(first, last + 1)]
        truth.apply(Txn(term, puts=(*puts, Put(COUNTER, {"events": last, "attempts": 0}))))
    return CountedStore(truth)
