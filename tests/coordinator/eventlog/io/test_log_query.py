"""Log queries by time, level, node, id and group, including on long logs."""

import pytest

from coordinator.eventlog.io.log_query import ALL, PAGE_ROWS, LogFilter, read_after, read_newest
from coordinator.store.interface import Put
from coordinator.store.rows import COUNTER, CounterRow, event_key
from tests.coordinator.history.records import write
from tests.support.coordinator.eventlog_log_query import event, store_of


def slowly(events: int, wanted: LogFilter) -> list[int]:
    return [i for i in range(1, events + 1) if wanted.matches(event(i))]


FILTERS = [
    ALL,
    LogFilter(since=1990.0),
    LogFilter(until=20.0),
    LogFilter(since=500.0, until=510.0),
    LogFilter(level="warning"),
    LogFilter(level="critical", node="node2"),
    LogFilter(ids=(1003, 1005)),
    LogFilter(group="vm3", level="error"),
    LogFilter(node="nobody"),
]


@pytest.mark.parametrize("wanted", FILTERS)
async def test_log_filters_match_linear_scan(wanted: LogFilter) -> None:
    store, expected = store_of(2000), slowly(2000, wanted)

    back = await read_newest(store, 50, wanted)
    forth = await read_after(store, 0, 50, wanted)

    assert [e["index"] for e in back] == expected[-50:]
    assert [e["index"] for e in forth] == expected[:50]


async def test_paging_forward_through_log_misses_no_event() -> None:
    store, wanted = store_of(2000), LogFilter(level="error")
    indexes: list[int] = []

    while page := await read_after(store, indexes[-1] if indexes else 0, 37, wanted):
        indexes += [e["index"] for e in page]

    assert indexes == slowly(2000, wanted)


async def test_a_long_log_is_read_a_page_at_a_time() -> None:
    store = store_of(10_000)

    recent = await read_newest(store, 200, LogFilter(since=9_000.0, level="critical"))
    assert len(store.pages) <= 1000 / PAGE_ROWS + 2
    rare = await read_newest(store, 200, LogFilter(node="nobody"))

    assert [e["index"] for e in recent] == slowly(10_000, LogFilter(9_000.0, level="critical"))
    assert rare == []
    assert max(store.pages) == PAGE_ROWS


@pytest.mark.parametrize(
    ("wanted", "expected"),
    [(LogFilter(since=2999.0), [2999, 3000]), (LogFilter(until=-598.0), [3001, 3002])],
)
async def test_clock_that_was_set_back_hides_no_events(wanted, expected):
    store = store_of(3000)
    later = [{**event(i), "at": i - 3600.0, "clock_step_s": -3600.0} for i in range(3001, 4001)]
    puts = [Put(event_key(i), value) for i, value in enumerate(later, start=3001)]
    await write(store, *puts, Put(COUNTER, CounterRow(4000, set_back_s=3600.0).data()))

    assert [row["index"] for row in await read_newest(store, 10, wanted)] == expected
