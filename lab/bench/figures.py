"""Summary statistics and their formatting."""

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Self


@dataclass(frozen=True, slots=True)
class Spread:
    """The median, minimum, maximum and count of a sample."""

    median: float
    least: float
    most: float
    count: int

    @classmethod
    def of(cls, figures: Iterable[float]) -> Self:
        ordered = sorted(figures)
        if not ordered:
            raise ValueError("cannot take the median of an empty sample")
        return cls(statistics.median(ordered), ordered[0], ordered[-1], len(ordered))

    def times(self, factor: float) -> "Spread":
        """Return the spread scaled by `factor`."""
        return Spread(self.median * factor, self.least * factor, self.most * factor, self.count)

    def as_data(self) -> dict[str, float]:
        return {
            "median": self.median,
            "min": self.least,
            "max": self.most,
            "count": self.count,
        }

    def __str__(self) -> str:
        return f"{short(self.median)} ({short(self.least)} to {short(self.most)})"


def ratios(ours: Sequence[float], theirs: Sequence[float]) -> list[float]:
    """Return the pairwise ratios, skipping pairs whose denominator is 0."""
    return [mine / other for mine, other in zip(ours, theirs, strict=True) if other]


def rank(figures: Sequence[float], share: float) -> float:
    """Return the nearest-rank percentile; `share` is from 0 to 1."""
    ordered = sorted(figures)
    return ordered[max(0, min(len(ordered) - 1, -int(-share * len(ordered) // 1) - 1))]


def short(figure: float) -> str:
    """Format a number with about three significant digits."""
    if figure and abs(figure) < 0.01:
        return f"{figure:.4f}"
    if abs(figure) < 10:
        return f"{figure:.2f}"
    return f"{figure:.1f}" if abs(figure) < 100 else f"{figure:.0f}"
