from dataclasses import replace

import pytest

from agent.policies import Seen
from protocol.messages import RoundRecord
from protocol.migration_options import MigrationOptions


def a_round(number: int, pages: int, left: int, zero: int = 0, seconds: float = 1.0) -> RoundRecord:
    return RoundRecord(number, pages, zero, pages * 4096, seconds, left)


def seen(*rounds: RoundRecord) -> Seen:
    return Seen(rounds, 100_000)


def test_written_pages_are_not_taken_to_be_as_fast_as_those_of_round_0() -> None:
    first = a_round(0, 1_200_000, left=900_000)

    assert seen(first).pages_in(1.0) == 400_000
    assert seen(first, a_round(1, 900_000, left=0)).pages_in(1.0) == 900_000


def test_zero_pages_do_not_make_the_network_look_fast() -> None:
    assert seen(a_round(0, 10_000, left=0, zero=9_000)).pages_in(1.0) == 1_000
    assert seen(a_round(0, 10_000, left=0, zero=10_000)).pages_in(1.0) == 10_000


def test_pages_that_the_target_has_do_not_make_the_network_look_fast() -> None:
    kept = replace(a_round(0, 10_000, left=0), kept_pages=9_000)

    assert seen(kept).pages_in(1.0) == 1_000


def test_a_round_without_pages_says_nothing_about_the_speed() -> None:
    idle = a_round(1, 0, left=3, seconds=0.001)

    assert seen(a_round(0, 500, left=0), idle).pages_in(1.0) == 500
    assert seen(idle).pages_in(1.0) == 0


def test_a_burst_is_not_taken_for_a_speed_that_the_limit_forbids() -> None:
    burst = replace(seen(a_round(1, 1_000, left=900, seconds=0.001)), travel=limited(4096 * 500))

    assert burst.pages_in(1.0) == 500


def test_a_limit_counts_bytes_on_the_wire_so_packed_pages_may_be_more() -> None:
    packed = replace(a_round(1, 1_000, left=900, seconds=0.1), wire_bytes=1_000 * 1024)

    assert replace(seen(packed), travel=limited(4096 * 500)).pages_in(1.0) == 2_000


def limited(rate_bytes_per_s: int) -> MigrationOptions:
    return MigrationOptions(rate_bytes_per_s=rate_bytes_per_s)


def test_what_is_written_while_a_round_lands_is_left_too() -> None:
    round_of_a_second = seen(a_round(0, 1_000, left=100))

    assert round_of_a_second.fits(0.1)
    assert replace(round_of_a_second, lag_s=0.01).fits(0.101)
    assert not replace(round_of_a_second, lag_s=0.02).fits(0.101)


def test_a_guest_that_was_quiet_for_one_short_round_is_not_idle_while_a_target_sleeps() -> None:
    quiet_at_last = seen(a_round(0, 1_000, left=100), a_round(1, 100, left=0, seconds=0.1))

    assert replace(quiet_at_last, lag_s=0.1).fits(0.1)
    assert not replace(quiet_at_last, lag_s=2.0).fits(0.1)


def test_the_pause_to_aim_at_is_the_one_that_was_asked_for() -> None:
    usual = Seen((), 1, pause_max_s=0.05)

    assert usual.downtime_s == 0.05
    assert replace(usual, travel=MigrationOptions(downtime_s=0.3)).downtime_s == 0.3


def test_the_first_pass_is_not_counted_as_time_that_a_policy_took() -> None:
    assert seen(a_round(0, 9, 9, seconds=100.0), a_round(1, 9, 9, seconds=2.0)).copied_s == 2.0


def test_the_switch_itself_takes_its_part_of_a_pause_but_never_all_of_it() -> None:
    fast = replace(seen(a_round(0, 10_000, left=50)), switch_s=0.004)

    assert fast.copying_s(0.015) == pytest.approx(0.011)
    assert fast.copying_s(0.004) == pytest.approx(0.001)
    assert fast.fits(0.0091)
    assert not fast.fits(0.0085)
