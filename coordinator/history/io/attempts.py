"""Reads migration attempts from the store: those that a coordinator loads, old ones, and totals."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence

from coordinator.history.io.pages import (
    PAGE_ROWS,
    number_of,
    pages_after,
    pages_down_from,
    read_counter,
)
from coordinator.history.summary import SUMMARY, Summary
from coordinator.store.interface import Row, Store
from coordinator.store.recent_attempts import RECENT_MAX
from coordinator.store.rows import ATTEMPTS, AttemptRow, attempt_key
from protocol.errors import StoreError
from protocol.names import AttemptId

LOAD_PAGE_ROWS = 1000
PARALLEL_READS = 16


def parse_attempt(row: Row) -> AttemptRow:
    """Parse a stored attempt. Raises StoreError if it is malformed."""
    try:
        return AttemptRow.read(row.value or {})
    except (KeyError, TypeError, ValueError) as exc:
        raise StoreError(f"the row {row.key!r} is damaged ({exc!r}): restore a backup") from exc


async def read_attempt(store: Store, number: AttemptId) -> AttemptRow | None:
    row = await store.get(attempt_key(number))
    return None if row.value is None else parse_attempt(row)


async def read_rows(store: Store, numbers: Iterable[AttemptId]) -> list[Row]:
    """Return the rows of those of the attempts that exist, in ascending order."""
    keys, rows = [attempt_key(number) for number in sorted(numbers)], list[Row]()
    for start in range(0, len(keys), PARALLEL_READS):
        reads = map(store.get, keys[start : start + PARALLEL_READS])
        for outcome in await asyncio.gather(*reads, return_exceptions=True):
            if isinstance(outcome, BaseException):
                raise outcome
            rows.append(outcome)
    return [row for row in rows if row.value is not None]


async def attempts_down_from(
    store: Store, end: int, vm: str | None, pause: Callable[[], Awaitable[None]]
) -> AsyncIterator[AttemptRow]:
    """Yield the attempts numbered `end` or lower, newest first; with `vm`, only that VM's."""
    async for page in pages_down_from(store, ATTEMPTS, attempt_key, end):
        await pause()
        for row in reversed(page):
            if vm is None or (row.value or {}).get("vm") == vm:
                yield parse_attempt(row)


async def load_prefix(store: Store, prefix: str) -> list[Row]:
    """Return the rows under `prefix` that belong in the cache: all, but only recent attempts."""
    if prefix != ATTEMPTS:
        return await _read_all(store, prefix)
    floor = AttemptId(max(0, (await read_counter(store)).attempts - RECENT_MAX))
    if not floor:
        return await _read_all(store, ATTEMPTS)
    stored = (await store.get(SUMMARY)).value
    if stored is None:
        # No leader has built it yet. A VM's row refers to an attempt until that is closed.
        vms = [row.value or {} for row in await _read_all(store, "vm/")]
        older = {vm["attempt"] for vm in vms if vm.get("attempt") is not None}
    else:
        summary = Summary.read(stored)
        older = {*summary.uncounted, *summary.failures}
        older |= await _unclosed_or_latest(store, AttemptId(summary.through), floor)
    rows = await read_rows(store, (number for number in older if number <= floor))
    return rows + await _read_all(store, ATTEMPTS, attempt_key(floor))


async def _read_all(store: Store, prefix: str, after_key: str = "") -> list[Row]:
    pages = pages_after(store, prefix, after_key, LOAD_PAGE_ROWS)
    return [row async for page in pages for row in page]


async def _unclosed_or_latest(store: Store, after: AttemptId, end: int) -> set[AttemptId]:
    """Return the attempts above `after` and up to `end` that are unclosed, or a VM's latest.

    There are none unless the summary has fallen behind.
    """
    unclosed, latest = set[AttemptId](), dict[str, AttemptId]()
    if after >= end:
        return unclosed
    async for page in pages_after(store, ATTEMPTS, attempt_key(after), LOAD_PAGE_ROWS):
        for attempt in map(parse_attempt, page):
            if attempt.id > end:
                return unclosed | set(latest.values())
            latest[attempt.vm] = attempt.id
            if not attempt.closed:
                unclosed.add(attempt.id)
    return unclosed | set(latest.values())


class SummaryReader:
    """Brings the stored summary up to date in memory, reading each later attempt once."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._summary = Summary()
        self.revision = 0
        """The revision of the stored row on which the latest result is based."""

    async def read(
        self, on_page: Callable[[Sequence[AttemptRow]], Awaitable[None]] | None = None
    ) -> Summary:
        """Return the current summary, which the next call modifies. Calls must not overlap."""
        is_advanced = False
        while True:
            # Rows are deleted only after the summary that counts them is stored. So if that row
            # is unchanged after the scan, the scan has missed none.
            row = await self._store.get(SUMMARY)
            if row.revision != self.revision:
                self._summary, self.revision = Summary.read(row.value), row.revision
            elif is_advanced:
                return self._summary
            await self._advance(on_page)
            is_advanced = True

    async def _advance(
        self, on_page: Callable[[Sequence[AttemptRow]], Awaitable[None]] | None
    ) -> None:
        # In this order, an attempt up to `newest` that is not queued has its row.
        store, summary = self._store, self._summary
        newest = (await read_counter(store)).attempts
        queued = {AttemptId(number_of(row.key)) for row in await _read_all(store, "queued/")}
        started = {number for number in summary.uncounted - queued if number <= summary.through}
        rows = [parse_attempt(row) for row in await read_rows(store, started)]
        for attempt in rows:
            summary.add(attempt)
        summary.uncounted -= started - {attempt.id for attempt in rows}
        summary.uncounted |= {number for number in queued if summary.through < number <= newest}
        after_key = attempt_key(AttemptId(summary.through))
        async for page in pages_after(store, ATTEMPTS, after_key, PAGE_ROWS):
            attempts = [parse_attempt(row) for row in page if number_of(row.key) <= newest]
            for attempt in attempts:
                summary.add(attempt)
            if on_page is not None:
                await on_page(attempts)
        summary.through = max(summary.through, newest)
