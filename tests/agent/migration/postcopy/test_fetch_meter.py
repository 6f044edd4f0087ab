"""The target's figures of a post-copy."""

import numpy as np
import pytest

from agent.migration.postcopy.fetch_meter import LONG_WAIT_S, FetchMeter


@pytest.fixture
def meter():
    meter = FetchMeter()
    meter.on_connected()
    meter.start(0.0)
    return meter


def test_overlapping_waits_count_once(meter):
    meter.on_faults([7], 1.0)
    meter.on_faults([9], 2.0)
    meter.on_pages(np.array([6, 7]), 0, 3.0)
    meter.on_pages(np.array([9]), 0, 4.0)
    meter.on_pages(np.array([10]), 0, 8.0)

    record = meter.record(8.0)
    assert record.guest_wait_s == 3
    assert record.faulted_pages == 2
    assert record.resumed == 0


def test_wait_that_begins_during_a_break_counts_in_full(meter):
    meter.on_pages(np.array([1]), 0, 1.0)
    meter.on_faults([7], 2.0)
    meter.on_connected()
    meter.on_connected()
    meter.on_pages(np.array([7]), 0, 9.0)

    record = meter.record(10.0)
    assert record.guest_wait_s == 7
    assert record.resumed == 1
    assert record.stalled_s == 8
    assert record.seconds == 2


def test_break_counts_although_the_old_connection_delivers_first(meter):
    meter.on_pages(np.array([1]), 0, 12.0)
    meter.on_connected()
    meter.on_pages(np.array([2]), 0, 12.5)

    assert meter.record(13.0).stalled_s == 12.5


def test_wait_that_has_not_ended_counts(meter):
    assert meter.on_faults([7, 7], 1.0) == (7,)
    assert meter.on_faults([7], 1.5) == ()
    assert not meter.has_long_wait(1.5)
    assert meter.has_long_wait(1.0 + LONG_WAIT_S)

    record = meter.record(31.0)
    assert record.guest_wait_s == 30
    assert record.median_wait_s == 30


def test_wait_in_the_blackout_is_not_counted_again():
    meter = FetchMeter()
    meter.on_faults([7], 1.0)
    meter.on_pages(np.array([7]), 0, 2.0)
    meter.on_faults([8], 3.0)
    meter.start(4.0)
    meter.on_pages(np.array([8]), 0, 5.0)

    assert meter.record(6.0).guest_wait_s == 1
