"""Percentiles of a scheduled client, against arithmetic."""

import pytest

from lab.net.clients.response_times import SLOTS_MAX, ResponseTimes, Schedule


def serve(*, pause, sends_in_pause=True, times=None):
    """Run 1,000 requests in 10 s. Each takes 2 ms, or waits for the end of the pause."""
    times = times or ResponseTimes()
    schedule = Schedule(0.0, 0.01, times)
    now = 0.0
    for number in range(1, 1001):
        next_at = schedule.advance(now)
        is_paused = pause[0] <= now < pause[1]
        if sends_in_pause or not is_paused:
            schedule.on_sent(number, now)
        if not is_paused:
            schedule.on_answered(number, now + 0.002)
        now = next_at
    schedule.finish(now)
    return times


@pytest.mark.parametrize("sends_in_pause", [True, False])
def test_pause_counts_for_every_request_that_was_due_in_it(sends_in_pause):
    times = serve(pause=(4, 5), sends_in_pause=sends_in_pause)

    assert times.count == 1000
    assert times.quantile_s(0.5) == 0.002
    assert times.quantile_s(0.99) == pytest.approx(0.902)


def test_requests_without_a_reply_count_until_the_end():
    assert serve(pause=(2, 99)).quantile_s(0.5) == pytest.approx(3.0)


def test_period_limits_the_percentiles_but_not_the_series():
    times = ResponseTimes()
    times.period = (4, 5)
    serve(pause=(4, 5), times=times)

    assert times.quantile_s(0.5) == pytest.approx(0.502)
    assert times.series()[0] == (0.0, 0.002)


def test_no_request_gives_no_percentile():
    assert ResponseTimes().quantile_s(0.5) is None


def test_long_suspend_takes_little_space_and_keeps_its_peak():
    times = ResponseTimes()
    schedule = Schedule(0.0, 0.01, times)
    schedule.advance(36_000.005)
    schedule.on_sent(1, 36_000.005)
    schedule.on_answered(1, 36_000.01)

    assert times.count == 3_600_001
    assert times.quantile_s(0.5) == pytest.approx(18_000, rel=0.01)
    assert len(times.series()) <= SLOTS_MAX
    assert times.series()[0] == (0.0, 36_000.01)
