"""When a guest is looked at, and what its windows come to."""

import numpy as np
import pytest

from agent.forecast.rounds import UNIFORM_POSITIONS
from agent.forecast.samples import ScanResults, is_final_scan_useful, pass_durations_s, scan_times_s
from agent.forecast.working_set import SAMPLE_ERROR
from agent.memory.page_runs import Runs, runs_from_numbers


def pages(count: int, first: int = 0) -> Runs:
    return runs_from_numbers(np.arange(first, first + count))


def test_a_long_pass_comes_early_and_short_ones_are_several() -> None:
    assert list(pass_durations_s(1.0)) == [0.1, 1.0, 0.1, 0.1, 0.1, 1.0]
    assert list(pass_durations_s(0.05)) == [0.05] * 4


@pytest.mark.parametrize("until_s", [0.001, 0.05, 0.1, 1.0, 7.0])
def test_moments_ascend_and_the_last_is_the_end(until_s: float) -> None:
    moments = scan_times_s(until_s)

    assert list(moments) == sorted(set(moments))
    assert moments[-1] == until_s


def test_a_watch_that_is_ended_looks_once_more_unless_it_has_just_looked() -> None:
    """The moments lie so far apart that half of a short watch would be lost."""
    assert is_final_scan_useful(0.02, last_scan_s=0.01)
    assert is_final_scan_useful(0.02, last_scan_s=0.0)
    assert not is_final_scan_useful(0.011, last_scan_s=0.01)


def test_a_window_is_the_mean_of_its_looks_and_its_bounds_hold_all_of_them() -> None:
    looks = ScanResults()
    looks.add(0.1, 0.1, pages(10))
    looks.add(0.1, 0.2, pages(40))

    (window,) = looks.windows()

    assert window.seconds == pytest.approx(0.15)
    assert window.pages.likely == 25
    assert window.pages.least == pytest.approx(100 * 0.15 * (1 - SAMPLE_ERROR))
    assert window.pages.most == pytest.approx(200 * 0.15 * (1 + SAMPLE_ERROR))


def test_the_places_are_those_of_the_longest_pass() -> None:
    looks = ScanResults()
    assert looks.write_positions(100) == UNIFORM_POSITIONS
    looks.add(1.0, 1.0, pages(10, first=90))
    looks.add(0.1, 0.1, pages(10))

    places = looks.write_positions(100)

    assert min(places) >= 0.9
    assert max(places) <= 1.0
