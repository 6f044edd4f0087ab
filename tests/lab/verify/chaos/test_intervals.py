"""Confidence intervals, checked against textbook values."""

import pytest

from lab.verify.chaos.intervals import Estimate, percentile, proportion, rate


@pytest.mark.parametrize(
    ("count", "of", "low", "high"),
    [
        (0, 10, 0.0, 0.2775),
        (8, 10, 0.4902, 0.9433),
        (10, 10, 0.7225, 1.0),
        (81, 263, 0.2553, 0.3662),
    ],
)
def test_proportion_has_the_wilson_interval(count: int, of: int, low: float, high: float) -> None:
    estimate = proportion(count, of)

    assert estimate is not None
    assert (estimate.low, estimate.high) == pytest.approx((low, high), abs=1e-4)


@pytest.mark.parametrize(
    ("count", "low", "high"),
    [(0, 0.0, 3.69), (3, 0.62, 8.77), (10, 4.80, 18.39), (100, 81.4, 121.6)],
)
def test_rate_has_the_poisson_interval(count: int, low: float, high: float) -> None:
    estimate = rate(count, 2.0)

    assert estimate is not None
    assert estimate.value == count / 2
    assert (estimate.low, estimate.high) == pytest.approx((low / 2, high / 2), rel=0.03)


def test_percentile_interval_is_bounded_by_order_statistics() -> None:
    """Of 100 values the median lies between the 41st and the 60th."""
    values = [float(value) for value in range(100, 0, -1)]

    assert percentile(values, 0.5) == Estimate(50.0, 41.0, 60.0)
    assert percentile(values[:5], 0.99) == Estimate(100.0, 100.0, None)


def test_empty_samples_give_no_estimate() -> None:
    assert (proportion(0, 0), rate(0, 0.0), percentile([], 0.5)) == (None, None, None)
