"""SVG plots of measurements against theory."""

import itertools
from collections.abc import Sequence
from dataclasses import dataclass

from lab.report.chart import Axis, Series, draw

COLOURS = (
    *("#1c5fc4", "#d95f02", "#1a7a3c", "#7b3294", "#b8860b", "#666666", "#c51b7d", "#1b1b1b"),
    *("#4cc9f0", "#8b0000", "#9acd32", "#f4a582"),
)
ROUND = "#7fb3d5"
BLACKOUT = "#c0392b"


@dataclass(frozen=True, slots=True)
class Curve:
    """A theoretical curve, which may be empty, and measured points as (x, min, median, max)."""

    name: str
    theory: Sequence[tuple[float, float]]
    measured: Sequence[tuple[float, float, float, float]]
    upper_bound: Sequence[tuple[float, float]] = ()
    """With it, `theory` is the lower bound."""


def curves(lines: Sequence[Curve], x_label: str, y_label: str, ticks: Sequence[str] = ()) -> str:
    """Plot measured points with error bars, and theory dashed. `ticks` names x = 0, 1 and so on."""
    series = []
    for line, colour in zip(lines, itertools.cycle(COLOURS)):
        medians = sorted((x, median) for x, _, median, _ in line.measured)
        theory = [sorted(points) for points in (line.theory, line.upper_bound) if points]
        if ticks:  # nothing lies between two names
            theory = [[(x - 0.2, y), (x + 0.2, y)] for points in theory for x, y in points]
        series.append(
            Series(
                line.name,
                colour,
                medians,
                line=() if ticks or theory else medians,
                dashed_lines=theory,
                ranges=[(x, least, most) for x, least, _, most in line.measured],
            )
        )
    return draw(series, Axis(x_label, ticks), Axis(y_label))
