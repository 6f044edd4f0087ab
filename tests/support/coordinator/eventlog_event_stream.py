"""Shared set-up for tests of `coordinator/eventlog/io/event_stream.py`."""

from collections.abc import Iterator
from typing import Any

from coordinator.store.interface import Put, Txn
from coordinator.store.rows import COUNTER, event_key
from lab.verify.simulation.store import MemoryStore
from tests.coordinator.store.instant_store import InstantStore


def line(text: str) -> dict[str, Any]:
    nobody = dict.fromkeys(("node", "group", "epoch", "incarnation", "vm", "attempt"))
    return {"at": 1.0, "id": 1, "level": "info", "text": text, "term": 1, **nobody}


def transactions(term: int, events: int, text: str = "") -> Iterator[Txn]:
    """Yield transactions that write `events` events, as an earlier leader would."""
    for first in range(1, events + 1, 100):
        last = min(first + 99, events)
        puts = [Put(event_key(i), line(f"event {i}{text}")) for i in range(first, last + 1)]
        yield Txn(term, puts=(*puts, Put(COUNTER, {"events": last, "attempts": 0})))


def store_with(events: int) -> InstantStore:
    truth = MemoryStore()
    for txn in transactions(truth.take_term(1, "earlier"), events):
        truth.apply(txn)
    return InstantStore(truth)
