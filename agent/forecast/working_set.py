"""The writable working set u(t): the number of distinct pages that a guest writes in t seconds.

For a stationary workload u is non-decreasing and concave. Between sampled windows it therefore lies
between the chord and the extensions of the neighbouring chords. Within those bounds it follows the
fitted page classes.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

import numpy as np

from agent.forecast.mixture import Numbers, classes
from agent.memory.quantiles import distinct
from protocol.messages import Spread, Window

CHANGED = 2.0
"""If the write volume changes by more than this factor, earlier samples no longer apply."""

UNSTEADY = 0.1
"""The assumed relative error of a single sample, as write rates fluctuate."""

FOREVER_S = 1e5
_TABLE = 512


@dataclass(frozen=True, slots=True, eq=False)
class Curve:
    """The curve u(t), as an interpolation table and as fitted page classes."""

    seconds: Numbers
    pages: Numbers
    rates: Numbers
    sizes: Numbers

    def unique(self, seconds: Numbers | float) -> Numbers:
        """Return the number of distinct pages written within `seconds`."""
        return np.asarray(np.interp(seconds, self.seconds, self.pages))

    def pages_in(self, seconds: float) -> float:
        return float(self.unique(seconds))

    @classmethod
    def of(cls, windows: Sequence[Window], memory_pages: int, which: str = "likely") -> Self:
        """Fit a curve through the `likely`, `least` or `most` values of the windows.

        Beyond the longest window, `least` stays flat, `most` continues with the last slope, and
        `likely` follows the fitted classes.
        """
        by_time = {window.seconds: getattr(window.pages, which) for window in windows}
        times = np.array(sorted(by_time))
        seen = np.array([by_time[at] for at in sorted(by_time)], float)
        if not len(times) or seen.max() <= 0:
            nothing = np.zeros(2)
            return cls(np.array([0.0, FOREVER_S]), nothing, np.empty(0), np.empty(0))
        times, pages = _concave(times, np.minimum(seen, memory_pages))
        rates, sizes = classes(times.tolist(), pages.tolist())
        last_s, last = float(times[-1]), float(pages[-1])
        fine = _grid(times)
        lowest, shaped, highest = _between(times, pages, fine[fine <= last_s], rates, sizes)
        later = fine[fine > last_s] - last_s
        straight = _last_slope(times, pages) * later
        match which:
            case "least":
                inside, tail = lowest, np.zeros(len(later))
            case "most":
                inside, tail = highest, straight
            case _:
                grown = _of_classes(later, rates, sizes * np.exp(-rates * last_s))
                inside, tail = shaped, np.minimum(grown, straight)
        table = np.concatenate((inside, last + tail))
        table = np.minimum(np.maximum.accumulate(table), memory_pages)
        return cls(fine, table, rates, sizes)


def joined(seen: Sequence[Window], known: Sequence[Window]) -> tuple[Window, ...]:
    """Extend the current windows with longer earlier ones, scaled to match at the longest current.

    The earlier windows are ignored if the workload has changed.
    """
    if not seen or not known:
        return tuple(seen)
    longest = max(seen, key=lambda window: window.seconds)
    memory_pages = max(round(max(window.pages.most for window in known)), 1)
    before = Curve.of(known, memory_pages).pages_in(longest.seconds)
    share = longest.pages.likely / before if before > 0 else 0.0
    if not 1 / CHANGED <= share <= CHANGED:
        return tuple(seen)
    off = UNSTEADY + abs(share - 1)
    longer = [
        Window(
            window.seconds,
            Spread(*(window.pages.likely * share * part for part in (1, max(0, 1 - off), 1 + off))),
        )
        for window in known
        if window.seconds > 1.3 * longest.seconds
    ]
    return (*seen, *longer)


def _grid(times: Numbers) -> Numbers:
    fine = np.geomspace(min(1e-5, times[0] / 10), FOREVER_S, _TABLE)
    return distinct(np.concatenate(([0.0], fine, times)))


def _slopes(times: Numbers, pages: Numbers) -> Numbers:
    return np.diff(pages, prepend=0.0) / np.diff(times, prepend=0.0)


def _last_slope(times: Numbers, pages: Numbers) -> float:
    return float(_slopes(times, pages)[-1])


def _concave(times: Numbers, pages: Numbers) -> tuple[Numbers, Numbers]:
    """Remove noise by making the curve concave: merge adjacent segments whose slope increases."""
    widths, slopes = np.diff(times, prepend=0.0), np.maximum(_slopes(times, pages), 0.0)
    stretches: list[list[float]] = []
    for width, slope in zip(widths, slopes, strict=True):
        stretches.append([float(width), float(slope), 1])
        while len(stretches) > 1 and stretches[-1][1] > stretches[-2][1]:
            (w2, s2, n2), (w1, s1, n1) = stretches.pop(), stretches.pop()
            stretches.append([w1 + w2, (w1 * s1 + w2 * s2) / (w1 + w2), n1 + n2])
    even = np.concatenate([[slope] * int(n) for _, slope, n in stretches])
    return times, np.cumsum(even * widths)


def _of_classes(seconds: Numbers, rates: Numbers, sizes: Numbers) -> Numbers:
    return np.asarray(-np.expm1(-np.outer(seconds, rates)) @ sizes)


def _between(
    times: Numbers, pages: Numbers, at: Numbers, rates: Numbers, sizes: Numbers
) -> tuple[Numbers, Numbers, Numbers]:
    """Return the lower bound, the estimate and the upper bound of u at the times `at`.

    These are the chord, the class model adjusted to pass through the windows, and the limit set by
    the neighbouring chords.
    """
    knots, values = np.concatenate(([0.0], times)), np.concatenate(([0.0], pages))
    slopes = _slopes(times, pages)
    before, after = np.concatenate((slopes[:1], slopes)), np.concatenate((slopes, [0.0]))
    part = np.clip(np.searchsorted(times, at), 0, len(times) - 1)
    left, right = at - knots[part], knots[part + 1] - at

    def below(at_left: Numbers, at_right: Numbers) -> Numbers:
        """Return the minimum of the two lines through a segment's ends with these slopes."""
        lines = values[part] + at_left[part] * left, values[part + 1] - at_right[part + 1] * right
        return np.minimum(*lines)

    chord = values[part] + slopes[part] * left
    off = values - _of_classes(knots, rates, sizes)
    shaped = _of_classes(at, rates, sizes) + np.interp(at, knots, off)
    # Use one tangent for both sides of a window, to keep the curve concave.
    tangents = np.clip(np.exp(-np.outer(knots, rates)) @ (rates * sizes), after, before)
    highest = np.maximum(chord, below(before, after))
    return chord, np.maximum(chord, np.minimum(shaped, below(tangents, tangents))), highest
