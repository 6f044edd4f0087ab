"""The post-copy window on a calculated link."""

from collections import deque
from statistics import median

import pytest

from agent.migration.postcopy.receipts import (
    QUEUE_SHARE_MIN,
    QueueShare,
    SendWindow,
    first_window_max,
)
from protocol.errors import BadBatch
from protocol.names import PAGE_BYTES

PAGES_MAX = 128
DURATION_S = 5.0


def transfer(pages_per_s, round_trip_s, sleep_s=0.0):
    """Return the pages delivered, and the pages that were queued after each batch.

    `round_trip_s` is a function of the time. After a second, each wait takes `sleep_s` or more.
    """
    window = SendWindow()
    window.start(round_trip_s(0), 0.0)
    receipts = deque()
    queued = []
    now = idle_at = delivered = 0
    while now < DURATION_S:
        while pages := window.allowed_pages(PAGES_MAX):
            window.on_sent(pages, now)
            idle_at = max(idle_at, now) + pages / pages_per_s
            receipts.append(idle_at + round_trip_s(now))
            queued.append((idle_at - now) * pages_per_s)
        if (due := receipts.popleft()) > now:
            now = max(due, now + sleep_s) if now > 1 else due
        delivered += window.on_receipt(now)
    return delivered, queued


@pytest.mark.parametrize("round_trip_s", [0.0002, 0.01, 0.05])
@pytest.mark.parametrize("bytes_per_s", [1.25e6, 12.5e6, 125e6, 500e6])
def test_window_fills_the_link(bytes_per_s, round_trip_s):
    pages_per_s = bytes_per_s / PAGE_BYTES
    delivered, _ = transfer(pages_per_s, lambda _: round_trip_s)

    assert delivered >= 0.93 * pages_per_s * DURATION_S


@pytest.mark.parametrize("first_round_trip_s", [0.0005, 0.02])
def test_few_pages_queue_on_a_slow_link_even_after_a_late_first_receipt(first_round_trip_s):
    _, queued = transfer(3000, lambda now: 0.0005 if now else first_round_trip_s)

    assert median(queued) <= 24


def test_queue_shrinks_to_a_millisecond_while_a_gigabit_link_stays_full():
    pages_per_s = 125e6 / PAGE_BYTES
    delivered, queued = transfer(pages_per_s, lambda _: 0.0002)

    assert median(queued) / pages_per_s <= 0.001
    assert delivered >= 0.97 * pages_per_s * DURATION_S


def test_queue_also_shrinks_if_the_hosts_make_the_round_trip_look_longer():
    pages_per_s = 125e6 / PAGE_BYTES
    delivered, queued = transfer(pages_per_s, lambda _: 0.002)

    assert median(queued) / pages_per_s <= 0.001
    assert delivered >= 0.93 * pages_per_s * DURATION_S


@pytest.mark.parametrize("round_trip_s", [0.01, 0.05, 0.1])
@pytest.mark.parametrize("bytes_per_s", [12.5e6, 125e6])
def test_queue_on_a_long_link_does_not_grow_with_its_round_trip(bytes_per_s, round_trip_s):
    pages_per_s = bytes_per_s / PAGE_BYTES
    _, queued = transfer(pages_per_s, lambda _: round_trip_s)

    assert median(queued[len(queued) // 2 :]) / pages_per_s <= 0.015


def waits_on(pages_per_s, window, duration_s):
    """Return for each batch when it was sent, and how long a faulted page would wait behind it.

    `pages_per_s` is a function of the time, and the round trip is half a millisecond.
    """
    receipts = deque()
    waits = []
    now = idle_at = 0.0
    while now < duration_s:
        while pages := window.allowed_pages(PAGES_MAX):
            window.on_sent(pages, now)
            idle_at = max(idle_at, now)
            for _ in range(pages):
                idle_at += 1 / pages_per_s(idle_at)
            receipts.append(idle_at + 0.0005)
            waits.append((now, idle_at - now))
        now = receipts.popleft()
        window.on_receipt(now)
    return waits


@pytest.mark.parametrize("slow_pages_per_s", [1, 4, 60, 600])
def test_window_shrinks_with_the_first_receipts_of_a_link_that_has_slowed(slow_pages_per_s):
    window = SendWindow()
    window.start(0.0005, 0.0)
    waits = waits_on(
        lambda now: 30_000 if now < 1 else slow_pages_per_s, window, 3 + 400 / slow_pages_per_s
    )

    later_waits_s = [wait_s for sent_at, wait_s in waits if sent_at > 2]
    assert 0 < max(later_waits_s) * slow_pages_per_s <= max(5, 0.1 * slow_pages_per_s)


@pytest.mark.parametrize("pages_per_s", [1, 4, 60])
def test_first_window_is_small_if_the_late_pages_were_slow(pages_per_s):
    window = SendWindow()
    window.start(1 / pages_per_s, 0.0, first_window_max(1, 1 / pages_per_s))

    waits = waits_on(lambda _: pages_per_s, window, 60)

    assert max(wait_s for _, wait_s in waits) <= 1.1 + 7 / pages_per_s


def share_after(pages_of_trials):
    queue = QueueShare(0.0)
    for trial, pages in enumerate(pages_of_trials, start=1):
        queue.on_receipt(pages, 0.0002, trial * 0.02)
    return queue.share


def test_one_burst_does_not_make_a_full_link_look_idle():
    assert share_after([300] * 10 + [900] + [300] * 20) == QUEUE_SHARE_MIN


def test_queue_stays_long_until_the_rate_of_the_link_is_known():
    assert share_after([100, 200, 300, 300]) == 1


def test_window_recovers_when_other_traffic_lengthens_the_round_trip():
    delivered, _ = transfer(3000, lambda now: 0.0005 if now < 1 else 0.02)

    assert delivered >= 0.9 * 3000 * DURATION_S


def test_window_grows_when_a_busy_host_delays_the_receipts():
    delivered, _ = transfer(3000, lambda _: 0.0005, sleep_s=0.03)

    assert delivered >= 0.85 * 3000 * DURATION_S


def test_window_neither_limits_nor_times_out_before_the_first_receipt():
    window = SendWindow()
    for _ in range(100):
        window.on_sent(PAGES_MAX, 0.0)

    assert window.allowed_pages(PAGES_MAX) == PAGES_MAX
    assert window.silent_s(60.0) == 0


def test_silence_counts_only_while_a_receipt_is_due():
    window = SendWindow()
    window.start(0.001, 0.0)
    assert window.silent_s(10.0) == 0
    window.on_sent(2, 10.0)
    window.on_sent(2, 10.0)
    assert window.silent_s(12.0) == 2
    window.on_receipt(13.0)
    assert window.silent_s(14.0) == 1


def test_receipt_without_a_batch_is_refused():
    window = SendWindow()
    window.start(0.001, 0.0)
    with pytest.raises(BadBatch):
        window.on_receipt(1.0)
