from dataclasses import replace

import pytest

from agent.policies import Seen
from protocol.messages import RoundRecord
from protocol.migration_options import MigrationOptions
from tests.support.agent.policies_interface import a_round


def seen(*rounds: RoundRecord) -> Seen:
    return Seen(rounds, 100_000)


def test_throughput_of_round_0_is_discounted_for_dirty_pages() -> None:
    first = a_round(0, 1_200_000, left=900_000)

    assert seen(first).pages_in(1.0) == 400_000
    assert seen(first, a_round(1, 900_000, left=0)).pages_in(1.0) == 900_000


def test_zero_pages_do_not_make_the_network_look_fast() -> None:
    assert seen(a_round(0, 10_000, left=0, zero=9_000)).pages_in(1.0) == 1_000
    assert seen(a_round(0, 10_000, left=0, zero=10_000)).pages_in(1.0) == 10_000


def test_cached_pages_do_not_inflate_throughput_estimate() -> None:
    kept = replace(a_round(0, 10_000, left=0), cached_pages=9_000)

    assert seen(kept).pages_in(1.0) == 1_000


def test_a_round_without_pages_says_nothing_about_the_speed() -> None:
    idle = a_round(1, 0, left=3, seconds=0.001)

    assert seen(a_round(0, 500, left=0), idle).pages_in(1.0) == 500
    assert seen(idle).pages_in(1.0) == 0


def test_throughput_estimate_is_capped_by_rate_limit() -> None:
    burst = replace(
        seen(a_round(1, 1_000, left=900, seconds=0.001)), transfer_options=limited(4096 * 500)
    )

    assert burst.pages_in(1.0) == 500


def test_rate_limit_counts_wire_bytes_so_compression_raises_page_rate() -> None:
    packed = replace(a_round(1, 1_000, left=900, seconds=0.1), wire_bytes=1_000 * 1024)

    assert replace(seen(packed), transfer_options=limited(4096 * 500)).pages_in(1.0) == 2_000


def limited(rate_bytes_per_s: int) -> MigrationOptions:
    return MigrationOptions(rate_bytes_per_s=rate_bytes_per_s)


def test_pages_dirtied_during_ack_lag_count_as_remaining() -> None:
    round_of_a_second = seen(a_round(0, 1_000, left=100))

    assert round_of_a_second.fits(0.1)
    assert replace(round_of_a_second, lag_s=0.01).fits(0.101)
    assert not replace(round_of_a_second, lag_s=0.02).fits(0.101)


def test_long_ack_lag_counts_even_after_one_quiet_round() -> None:
    quiet_at_last = seen(a_round(0, 1_000, left=100), a_round(1, 100, left=0, seconds=0.1))

    assert replace(quiet_at_last, lag_s=0.1).fits(0.1)
    assert not replace(quiet_at_last, lag_s=2.0).fits(0.1)


def test_requested_downtime_overrides_node_default() -> None:
    usual = Seen((), 1, pause_max_s=0.05)

    assert usual.downtime_s == 0.05
    assert replace(usual, transfer_options=MigrationOptions(downtime_s=0.3)).downtime_s == 0.3


def test_copy_time_excludes_round_0() -> None:
    assert seen(a_round(0, 9, 9, seconds=100.0), a_round(1, 9, 9, seconds=2.0)).copied_s == 2.0


def test_switchover_overhead_reduces_copy_budget_but_never_to_zero() -> None:
    fast = replace(seen(a_round(0, 10_000, left=50)), switch_s=0.004)

    assert fast.copying_s(0.015) == pytest.approx(0.011)
    assert fast.copying_s(0.004) == pytest.approx(0.001)
    assert fast.fits(0.0091)
    assert not fast.fits(0.0085)


def test_round_trip_is_left_out_of_the_rate_and_taken_from_the_pause():
    # 1,000 pages a second, and 20 ms until the acknowledgement is back.
    record = replace(a_round(1, 100, left=40), seconds=0.12, round_trip_s=0.02)
    distant = seen(record)

    assert 999 <= distant.pages_in(1.0) <= 1000
    assert distant.fits(0.062)
    assert not distant.fits(0.058)
