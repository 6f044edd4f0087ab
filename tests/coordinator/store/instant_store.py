"""A store in memory that answers at once."""

import asyncio
from collections.abc import AsyncGenerator

from coordinator.store.interface import Result, Row, Txn
from lab.verify.simulation.store import MemoryStore
from protocol.errors import StoreError


class InstantStore:
    """An async `Store` on a `MemoryStore`, without delays or failures, for fast tests."""

    def __init__(self, backend: MemoryStore | None = None) -> None:
        self.backend = MemoryStore() if backend is None else backend
        self._inboxes: set[asyncio.Queue[Row | None]] = set()
        self._closed = False

    async def transact(self, txn: Txn) -> Result:
        self._check_open()
        return self.backend.apply(txn)

    async def take_term(self, at_least: int, leader: str) -> int:
        self._check_open()
        return self.backend.take_term(at_least, leader)

    async def get(self, key: str) -> Row:
        self._check_open()
        return self.backend.get(key)

    async def range(self, prefix: str, after_key: str = "", limit: int = 1000) -> tuple[Row, ...]:
        self._check_open()
        return self.backend.range(prefix, after_key, limit)

    async def watch(self, prefix: str, from_revision: int) -> AsyncGenerator[Row, None]:
        self._check_open()
        inbox: asyncio.Queue[Row | None] = asyncio.Queue()
        for row in self.backend.changes(prefix, from_revision):
            inbox.put_nowait(row)
        unsubscribe = self.backend.on_change(prefix, inbox.put_nowait)
        self._inboxes.add(inbox)
        try:
            while (change := await inbox.get()) is not None:
                if change.revision >= from_revision:
                    yield change
        finally:
            self._inboxes.discard(inbox)
            unsubscribe()

    async def close(self) -> None:
        self._closed = True
        for inbox in self._inboxes:
            inbox.put_nowait(None)

    def _check_open(self) -> None:
        if self._closed:
            raise StoreError("the store is closed")
