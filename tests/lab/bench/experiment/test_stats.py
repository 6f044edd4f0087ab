import math

import pytest

from lab.bench.experiment.stats import Ratio, Spread, format_number, percentile, ratios


def test_spread_has_median_min_and_max() -> None:
    spread = Spread.of([3.0, 1.0, 2.0])

    assert (spread.median, spread.least, spread.most, spread.count) == (2.0, 1.0, 3.0, 3)
    assert str(spread.scaled(1000)) == "2000 (1000 to 3000)"


def test_spread_of_empty_sample_is_an_error() -> None:
    with pytest.raises(ValueError, match="empty sample"):
        Spread.of([])


def test_ratios_pair_samples_of_the_same_round() -> None:
    assert ratios([1.0, 6.0], [2.0, 3.0]) == [0.5, 2.0]


@pytest.mark.parametrize(("share", "figure"), [(0.5, 50.0), (0.99, 99.0), (1.0, 100.0), (0.0, 1.0)])
def test_percentile_uses_the_nearest_rank(share: float, figure: float) -> None:
    assert percentile([float(number) for number in range(100, 0, -1)], share) == figure


@pytest.mark.parametrize(
    ("figure", "text"),
    [(0.0012, "0.0012"), (0.0, "0.00"), (1.234, "1.23"), (56.78, "56.8"), (1234.5, "1234")],
)
def test_numbers_are_formatted_with_three_digits(figure: float, text: str) -> None:
    assert format_number(figure) == text


@pytest.mark.parametrize(("share", "figure"), [(0.5, 500), (0.999, 999), (1.0, 1000)])
def test_percentile_resolves_tenths_of_a_percent(share: float, figure: int) -> None:
    assert percentile(list(range(1, 1001)), share) == figure


@pytest.mark.parametrize(("theirs", "margin"), [([0, 0, 0], 4.303), ([-1, 0, 1], 2.776 * 2**0.5)])
def test_interval_of_a_ratio_follows_the_table_of_students_t(theirs, margin):
    ratio = Ratio.of([math.exp(x) for x in (-1, 0, 1)], [math.exp(x) for x in theirs])

    assert math.log(ratio.interval[1]) == pytest.approx(margin / 3**0.5, rel=1e-3)
