"""SVG plots of migrations."""

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.report.chart import Axis, Series, draw
from protocol.names import PAGE_BYTES

MB = 1e6
COLOURS = (
    *("#1c5fc4", "#d95f02", "#1a7a3c", "#7b3294", "#b8860b", "#666666", "#c51b7d", "#1b1b1b"),
    *("#4cc9f0", "#8b0000", "#9acd32", "#f4a582"),
)
ROUND, BLACKOUT, PREPARE, REST = "#7fb3d5", "#c0392b", "#d5d8dc", "#ecf0f1"


@dataclass(frozen=True, slots=True)
class Line:
    """A named migration to plot."""

    name: str
    run: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Curve:
    """A theoretical curve, which may be empty, and measured points as (x, min, median, max)."""

    name: str
    theory: Sequence[tuple[float, float]]
    measured: Sequence[tuple[float, float, float, float]]
    upper_bound: Sequence[tuple[float, float]] = ()
    """With it, `theory` is the lower bound."""


def timeline(lines: Sequence[Line]) -> str:
    """Plot a timeline of preparation, rounds, blackout and the remaining time."""
    names = {PREPARE: "preparation", ROUND: "rounds", BLACKOUT: "blackout", REST: "other"}
    bars: dict[str, list[tuple[float, float, float]]] = {colour: [] for colour in names}
    for row, line in enumerate(reversed(lines)):
        at = 0.0
        for seconds, colour in _segments(line.run):
            bars[colour].append((row, at, at + seconds))
            at += seconds
    series = [Series(name, colour, bars=bars[colour]) for colour, name in names.items()]
    return draw(series, Axis("seconds"), Axis("", [line.name for line in reversed(lines)]))


def rounds(lines: Sequence[Line]) -> str:
    """Plot the dirty memory at the end of each round."""
    series = []
    for line, colour in zip(lines, itertools.cycle(COLOURS)):
        if points := list(enumerate(map(_dirty_mb, line.run["rounds"][:-1]))):
            series.append(Series(line.name, colour, points, line=points))
    return draw(series, Axis("round"), Axis("dirty at end of round, MB", is_logarithmic=True))


def dirty_curve(lines: Sequence[Line]) -> str:
    """Plot unique bytes dirtied over time: a point per round and a line for the prediction."""
    series = []
    for line, colour in zip(lines, itertools.cycle(COLOURS)):
        points = [(row["seconds"], _dirty_mb(row)) for row in line.run["rounds"][:-1]]
        seen = [point for point in points if min(point) > 0]
        curve = (line.run["predicted"] or {}).get("curve") or ()
        expected = [(point[0], point[1] / MB) for point in curve if min(point) > 0]
        if seen or expected:
            series.append(Series(line.name, colour, seen, dashed_lines=[expected]))
    x_axis = Axis("seconds", is_logarithmic=True)
    return draw(series, x_axis, Axis("unique MB dirtied", is_logarithmic=True))


def predicted(lines: Sequence[Line]) -> str:
    """Plot measured against predicted total time, with one colour per name."""
    by_name: dict[str, list[tuple[float, float]]] = {}
    for line in lines:
        expected = (line.run["predicted"] or {}).get("total_s")
        if expected:
            by_name.setdefault(line.name, []).append((expected, line.run["whole_s"]))
    most = max((max(pair) for pairs in by_name.values() for pair in pairs), default=1.0)
    series = [Series("", "#999999", dashed_lines=[[(0, 0), (most, most)]])]
    for (name, pairs), colour in zip(by_name.items(), itertools.cycle(COLOURS)):
        series.append(Series(name, colour, pairs))
    return draw(series, Axis("predicted, seconds"), Axis("measured, seconds"))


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


def _dirty_mb(row: Mapping[str, Any]) -> float:
    return float(row["dirty_pages_at_end"] * PAGE_BYTES / MB)


def _segments(run: Mapping[str, Any]) -> list[tuple[float, str]]:
    """Return the duration and colour of each timeline segment, in order."""
    rows = run["rounds"][:-1] if len(run["rounds"]) > 1 else run["rounds"]
    copying = [(row["seconds"], ROUND) for row in rows]
    expected = sum(seconds for seconds, _ in copying) + run["blackout_s"]
    between = max(0.0, run["total_s"] - expected)
    return [
        (run["prepare_s"] or 0.0, PREPARE),
        *copying,
        (between, REST),
        (run["blackout_s"], BLACKOUT),
    ]
