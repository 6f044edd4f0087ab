"""Paged queries of the event log by time, level, node, id and group."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from coordinator.history.io.pages import number_of, pages_down_from, read_counter
from coordinator.status.io import from_status
from coordinator.store.interface import Row, Store
from coordinator.store.rows import EVENTS, event_key
from protocol.naming import same_name
from protocol.timestamps import steady_at

PAGE_ROWS = 500
LEVELS = ("info", "warning", "error", "critical")


@dataclass(frozen=True, slots=True)
class LogFilter:
    """Criteria for events. None or empty matches everything; `level` is the minimum severity."""

    since: float | None = None
    until: float | None = None
    level: str | None = None
    node: str | None = None
    ids: tuple[int, ...] = ()
    group: str | None = None
    is_steady: bool = False
    """`since` and `until` are in steady time, and not timestamps."""

    def time_of(self, event: Mapping[str, Any] | None) -> float:
        if event is None:
            return 0.0
        return steady_at(event) if self.is_steady else float(event["at"])

    def matches(self, event: Mapping[str, Any]) -> bool:
        return (
            (self.since is None or self.time_of(event) >= self.since)
            and (self.until is None or self.time_of(event) <= self.until)
            and (self.level is None or _severity(event["level"]) >= _severity(self.level))
            and (self.node is None or same_name(event["node"] or "", self.node))
            and (not self.ids or event["id"] in self.ids)
            and (self.group is None or same_name(event["group"] or "", self.group))
        )


ALL = LogFilter()


def _severity(level: str) -> int:
    return LEVELS.index(level) if level in LEVELS else 0


async def newest_index(store: Store) -> int:
    """Return the index of the newest event, or 0 if there is none."""
    return (await read_counter(store)).events


async def read_after(
    store: Store, after: int, limit: int, log_filter: LogFilter = ALL
) -> list[dict[str, Any]]:
    """Return up to `limit` matching events after index `after`, oldest first."""
    events: list[dict[str, Any]] = []
    page_rows = limit if log_filter == ALL else max(limit, PAGE_ROWS)
    while len(events) < limit:
        rows = await store.range(EVENTS, event_key(after), page_rows)
        events += _matching_events(rows, log_filter.matches)
        if len(rows) < page_rows:
            break
        after = number_of(rows[-1].key)
    return events[:limit]


async def read_newest(
    store: Store, limit: int, log_filter: LogFilter = ALL
) -> list[dict[str, Any]]:
    """Return the newest `limit` matching events, oldest first.

    Scans backwards from a page after `until`, and stops at the first page that lies entirely
    before `since`. This tolerates clock skew between coordinators of less than a page of events.
    Both bounds are widened by as much as the wall clock was ever set back.
    """
    events: list[dict[str, Any]] = []
    counter = await read_counter(store)
    end = counter.events
    margin_s = 0.0 if log_filter.is_steady else counter.set_back_s
    page_rows = limit if log_filter == ALL else max(limit, PAGE_ROWS)
    if log_filter.until is not None:
        end = await _bisect_time(store, log_filter, log_filter.until + margin_s, end)
    since = log_filter.since
    async for rows in pages_down_from(store, EVENTS, event_key, end, page_rows):
        events = _matching_events(rows, log_filter.matches) + events
        is_before = since is not None and all(
            log_filter.time_of(row.value) < since - margin_s for row in rows
        )
        if is_before or len(events) >= limit:
            break
    return events[-limit:]


async def _bisect_time(store: Store, log_filter: LogFilter, until: float, newest: int) -> int:
    """Return an index that is one to two pages after the last event up to `until`, or `newest`."""
    low, high = 0, newest
    while high - low > PAGE_ROWS:
        middle = (low + high) // 2
        rows = await store.range(EVENTS, event_key(middle), 1)
        if rows and log_filter.time_of(rows[0].value) <= until:
            low = middle
        else:
            high = middle
    return min(newest, high + PAGE_ROWS)


def _matching_events(
    rows: Iterable[Row], matches: Callable[[Mapping[str, Any]], bool]
) -> list[dict[str, Any]]:
    events = (from_status.event(row) for row in rows if row.value is not None)
    return list(filter(matches, events))
