"""Summary statistics and their formatting."""

import math
import statistics
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Self, TypeVar

import numpy as np

CONFIDENCE = 0.95
REPEATS_MIN = 3
NEGLIGIBLE_SHARE = 0.01
T = TypeVar("T")
Note = Callable[[str], None]
"""Shows a line of progress."""


@dataclass(frozen=True, slots=True)
class Spread:
    """The median, minimum, maximum and count of a sample."""

    median: float
    least: float
    most: float
    count: int

    @classmethod
    def of(cls, values: Iterable[float]) -> Self:
        ordered = sorted(values)
        if not ordered:
            raise ValueError("cannot take the median of an empty sample")
        return cls(statistics.median(ordered), ordered[0], ordered[-1], len(ordered))

    def scaled(self, factor: float) -> "Spread":
        """Return the spread scaled by `factor`."""
        return Spread(self.median * factor, self.least * factor, self.most * factor, self.count)

    def as_data(self) -> dict[str, float]:
        return {
            "median": self.median,
            "min": self.least,
            "max": self.most,
            "count": self.count,
        }

    def text(self, *, is_count: bool = False) -> str:
        """Return the median and its range. The median of a small count may end in .5."""
        show = _format_count if is_count else format_number
        return f"{show(self.median)} ({show(self.least)} to {show(self.most)})"

    def brief(self, *, is_count: bool = False) -> str:
        """Return the text, without a range that is only the median."""
        show = _format_count if is_count else format_number
        is_constant = show(self.least) == show(self.most)
        return show(self.median) if is_constant else self.text(is_count=is_count)

    def __str__(self) -> str:
        return self.text()


@dataclass(frozen=True, slots=True)
class Ratio:
    """The ratio of two samples' geometric means. With too few repeats it has no interval."""

    value: float
    interval: tuple[float, float] | None = None

    @classmethod
    def of(cls, ours: Sequence[float], theirs: Sequence[float]) -> Self | None:
        """Apply Welch's t interval to the logarithms. None unless both have only positive values.

        A bootstrap would give far too narrow an interval for three to ten repeats.
        """
        if not ours or not theirs or min(*ours, *theirs) <= 0:
            return None
        samples = [[math.log(value) for value in sample] for sample in (ours, theirs)]
        value = math.exp(statistics.mean(samples[0]) - statistics.mean(samples[1]))
        if min(len(ours), len(theirs)) < REPEATS_MIN:
            return cls(value)
        our_variance, their_variance = (statistics.variance(logs) / len(logs) for logs in samples)
        variance = our_variance + their_variance
        if not variance:
            return cls(value, (value, value))
        uncertainty = our_variance**2 / (len(ours) - 1) + their_variance**2 / (len(theirs) - 1)
        margin = math.exp(_t_quantile(variance**2 / uncertainty) * math.sqrt(variance))
        return cls(value, (value / margin, value * margin))

    def __str__(self) -> str:
        if self.interval is None:
            return format_number(self.value)
        low, high = map(format_number, self.interval)
        return f"{format_number(self.value)} ({low} to {high})"


def _t_quantile(freedom: float) -> float:
    """Return the two-sided quantile of Student's t distribution for CONFIDENCE."""
    # With t = sqrt(freedom) * tan(angle), the density is a power of the angle's cosine.
    edges = np.linspace(0, math.pi / 2, 4001)
    area = np.cumsum(np.cos((edges[:-1] + edges[1:]) / 2) ** (freedom - 1))
    return math.sqrt(freedom) * math.tan(np.interp(CONFIDENCE * area[-1], area, edges[1:]))


def _format_count(value: float) -> str:
    return f"{value:.1f}".removesuffix(".0") if value < 100 else f"{value:,.0f}"


def spread_text(values: Iterable[float], scale: float = 1.0) -> str:
    """Format the median and range of the scaled values, or a dash if there are none."""
    scaled = [value * scale for value in values]
    return str(Spread.of(scaled)) if scaled else "-"


def interleaved(
    cases: Sequence[T], rounds: int, note: Note = lambda _: None, name: str = ""
) -> Iterator[tuple[int, T]]:
    """Yield each round's number from 0 with each case, in reverse order in every other round."""
    for number in range(rounds):
        note(f"{name}, round {number + 1} of {rounds}")
        for case in reversed(cases) if number % 2 else cases:
            yield number, case


def ratios(ours: Sequence[float], theirs: Sequence[float]) -> list[float]:
    """Return the pairwise ratios, skipping pairs whose denominator is 0."""
    return [mine / other for mine, other in zip(ours, theirs, strict=True) if other]


def percentile(values: Sequence[float], share: float) -> float:
    """Return the nearest-rank percentile; `share` is from 0 to 1."""
    ordered = sorted(values)
    return ordered[max(0, min(len(ordered) - 1, -int(-share * len(ordered) // 1) - 1))]


def format_number(value: float) -> str:
    """Format a number with about three significant digits."""
    if value and abs(value) < 0.01:
        return f"{value:.4f}"
    if abs(value) < 10:
        return f"{value:.2f}"
    return f"{value:.1f}" if abs(value) < 100 else f"{value:.0f}"
