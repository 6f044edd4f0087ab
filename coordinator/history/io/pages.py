"""Paged reads of rows whose keys end in a number: attempts and events."""

from collections.abc import AsyncIterator, Callable
from typing import Any

from coordinator.store.interface import Row, Store
from coordinator.store.rows import COUNTER, CounterRow

PAGE_ROWS = 100
"""Small, because a commit to SQLite waits for the page that is being read."""


def number_of(key: str) -> int:
    return int(key.rpartition("/")[2])


async def read_counter(store: Store) -> CounterRow:
    value = (await store.get(COUNTER)).value
    return CounterRow() if value is None else CounterRow.read(value)


async def oldest_number(store: Store, prefix: str) -> int | None:
    rows = await store.range(prefix, "", 1)
    return number_of(rows[0].key) if rows else None


async def pages_after(
    store: Store, prefix: str, after_key: str = "", page_rows: int = PAGE_ROWS
) -> AsyncIterator[tuple[Row, ...]]:
    """Yield the rows under `prefix` that follow `after_key`, in ascending order."""
    while page := await store.range(prefix, after_key, page_rows):
        yield page
        if len(page) < page_rows:
            return
        after_key = page[-1].key


async def pages_down_from(
    store: Store, prefix: str, key: Callable[[Any], str], end: int, page_rows: int = PAGE_ROWS
) -> AsyncIterator[list[Row]]:
    """Yield the rows numbered `end` or lower: the newest page first, each in ascending order.

    The store reads only forwards, so this steps back by numbers. They have gaps after a restore
    and after deletions, which it crosses with growing steps.
    """
    step, oldest = page_rows, 1
    while end >= oldest:
        start = max(0, end - step)
        rows = await store.range(prefix, key(start), min(page_rows, end - start))
        page = [row for row in rows if number_of(row.key) <= end]
        if step > page_rows and len(page) == page_rows:
            step //= 2  # the step covers more rows than were read
            continue
        end = start
        if page:
            step = page_rows
            yield page
        else:
            step, oldest = 2 * step, await oldest_number(store, prefix) or end + 1
