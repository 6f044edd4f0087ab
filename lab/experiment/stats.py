"""Summary statistics and their formatting."""

import statistics
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Self, TypeVar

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


def describe_extremes(
    what: str, unit: str, medians: Mapping[str, float], *, is_count: bool = False
) -> str:
    """Return a sentence with the lowest and the highest of the cases' medians, or ""."""
    if not medians:
        return ""
    show = _format_count if is_count else format_number
    lowest = min(medians, key=lambda name: medians[name])
    highest = max(medians, key=lambda name: medians[name])
    low, high = (f"{show(medians[name])} {unit}".rstrip() for name in (lowest, highest))
    if len(medians) == 1:
        return f"The {what} is {low} ({lowest})."
    if low == high:
        return f"The {what} is {low} in every case that has a result."
    return f"The {what} ranges from {low} ({lowest}) to {high} ({highest})."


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
