"""Lay out a chart of lines and points, and render it as inline SVG."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from lab.report.templating import render

WIDTH, PLOT_HEIGHT = 840, 240
MARGIN, LINE_HEIGHT, CHAR_WIDTH = 12, 18, 6.8
"""In pixels. The browser draws the text, so its width is an estimate."""

LABEL_CHARS_MAX = 48
TICKS_MAX = 7


@dataclass(frozen=True, slots=True)
class Axis:
    """A linear axis from 0, a logarithmic one, or one with `names` for 0, 1 and so on."""

    label: str
    names: Sequence[str] = ()
    is_logarithmic: bool = False


@dataclass(frozen=True, slots=True)
class Series:
    """What is drawn in one colour. With a name, it has an entry in the legend."""

    name: str
    colour: str
    points: Sequence[tuple[float, float]] = ()
    line: Sequence[tuple[float, float]] = ()
    dashed_lines: Sequence[Sequence[tuple[float, float]]] = ()
    ranges: Sequence[tuple[float, float, float]] = ()
    """Vertical error bars, as x, lowest y and highest y."""

    bands: Sequence[tuple[float, float]] = ()
    """Shaded parts of the x axis, as first and last x."""

    def coordinates(self) -> list[tuple[float, float]]:
        return [
            *self.points,
            *self.line,
            *(point for line in self.dashed_lines for point in line),
            *((x, y) for x, *ends in self.ranges for y in ends),
        ]


@dataclass(frozen=True, slots=True)
class _Scale:
    """The values at both ends of an axis, and its ticks with their labels."""

    low: float
    high: float
    ticks: dict[float, str]
    is_logarithmic: bool = False

    def share(self, value: float) -> float:
        if self.is_logarithmic:
            return math.log(max(value, self.low) / self.low) / math.log(self.high / self.low)
        return (value - self.low) / (self.high - self.low)


def draw(series: Sequence[Series], x_axis: Axis, y_axis: Axis) -> str:
    """Return the chart's markup, with all text escaped."""
    coordinates = [point for drawn in series for point in drawn.coordinates()]
    band_ends = [x for drawn in series for band in drawn.bands for x in band]
    x_scale = _scale(x_axis, [*(x for x, _ in coordinates), *band_ends])
    y_scale = _scale(y_axis, [y for _, y in coordinates])
    legend = [drawn for drawn in series if drawn.name]
    left = 3 * MARGIN + _width(list(y_scale.ticks.values()))
    right = WIDTH - 4 * MARGIN - _width([drawn.name for drawn in legend])
    bottom = MARGIN + PLOT_HEIGHT
    names_width = _width(x_axis.names)
    is_slanted = names_width * len(x_axis.names) > right - left
    label_y = bottom + 2 * LINE_HEIGHT + 4
    if is_slanted:  # by 30 degrees
        label_y += names_width // 2
        left = max(left, round(0.8 * names_width))
    return render(
        "lab/report/chart.svg",
        series=series,
        legend=legend,
        x_axis=x_axis,
        y_axis=y_axis,
        x_ticks=x_scale.ticks,
        y_ticks=y_scale.ticks,
        to_x=lambda value: round(left + x_scale.share(value) * (right - left), 1),
        to_y=lambda value: round(bottom - y_scale.share(value) * (bottom - MARGIN), 1),
        shorten=_shorten,
        left=left,
        right=right,
        top=MARGIN,
        bottom=bottom,
        label_y=label_y,
        is_slanted=is_slanted,
        line_height=LINE_HEIGHT,
        width=WIDTH,
        height=max(label_y, LINE_HEIGHT * len(legend)) + MARGIN,
    )


def _shorten(label: str) -> str:
    """Cut out the middle, since the names of cases often differ only at one end."""
    half = LABEL_CHARS_MAX // 2
    return label if len(label) <= LABEL_CHARS_MAX else f"{label[: half - 1]}…{label[-half:]}"


def _width(labels: Sequence[str]) -> int:
    return round(CHAR_WIDTH * max((len(_shorten(label)) for label in labels), default=0))


def _scale(axis: Axis, values: Sequence[float]) -> _Scale:
    if axis.names:
        return _Scale(-0.5, len(axis.names) - 0.5, dict(enumerate(axis.names)))
    if axis.is_logarithmic:
        exponents = [math.log10(value) for value in values if value > 0] or [0.0]
        first = math.floor(min(exponents))
        last = math.floor(max(exponents)) + 1
        ticks = {10.0**power: f"{10.0**power:g}" for power in range(first, last + 1)}
        if min(values, default=1) <= 0:  # it is drawn one step below all others
            ticks[10.0 ** (first - 1)] = "0"
        return _Scale(min(ticks), max(ticks), ticks, is_logarithmic=True)
    low = min([0.0, *values])
    high = 1.06 * max([0.0, *values]) or 1.0
    least_step = (high - low) / TICKS_MAX
    unit = 10.0 ** math.floor(math.log10(least_step))
    step = next(unit * factor for factor in (1, 2, 5, 10, 20) if unit * factor >= least_step)
    if all(float(value).is_integer() for value in values):  # no tick at 1.5 streams
        step = max(step, 1.0)
    numbers = range(math.ceil(low / step), math.floor(high / step) + 1)
    return _Scale(low, high, {number * step: f"{number * step:,.10g}" for number in numbers})
