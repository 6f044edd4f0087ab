"""Results of the shared-volume I/O benchmark."""

import io

import pytest
from rich.console import Console

from lab.bench.experiment.stats import spread_text
from lab.bench.storage.guest_io import GuestIoResult, as_table, death_max_s
from lab.report.page import as_rich

FOUND = GuestIoResult([100e6, 80e6], [50e6, 60e6], [0.2, 0.3], [5.0])


def test_redirected_io_is_compared_with_direct_io_of_the_same_round() -> None:
    assert FOUND.ratios == [0.5, 0.75]
    assert FOUND.as_data()["redirected_to_direct"] == [0.5, 0.75]


def test_io_pause_bound_after_owner_death_covers_detection_and_lease_expiry() -> None:
    """5 s of missed heartbeats, the delay of the last one, and a safety margin."""
    assert 7.0 < death_max_s() < 12.0
    assert FOUND.as_data()["death_pause_max_s"] == death_max_s()


def test_table_shows_medians_ranges_and_limits() -> None:
    shown = io.StringIO()
    Console(file=shown, width=120).print(as_rich(as_table(FOUND)))

    assert "0.62 (0.50 to 0.75)" in shown.getvalue()
    assert ">= 0.4" in shown.getvalue()
    assert spread_text([]) == "-"
    with pytest.raises(ValueError, match="zip"):
        _ = GuestIoResult([1.0], [], [], []).ratios
