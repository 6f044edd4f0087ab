"""SVG plots of migrations. matplotlib is imported on first use."""

import io
import itertools
import warnings
from collections.abc import Iterable, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from protocol.names import PAGE_BYTES

if TYPE_CHECKING:
    from collections.abc import Iterator

    from matplotlib.axes import Axes
    from matplotlib.axis import Axis

WIDTH_IN = 8.4
MB = 1e6
COLOURS = (
    *("#1c5fc4", "#d95f02", "#1a7a3c", "#7b3294", "#b8860b", "#666666", "#c51b7d", "#1b1b1b"),
    *("#4cc9f0", "#8b0000", "#9acd32", "#f4a582"),
)
ROUND, BLACKOUT, PREPARE, REST = "#7fb3d5", "#c0392b", "#d5d8dc", "#ecf0f1"
STYLE: dict[Any, Any] = {
    "svg.fonttype": "none",
    "svg.hashsalt": "hvlab",
    "font.size": 8.5,
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.grid": True,
    "axes.axisbelow": True,
    "grid.color": "#dce1e8",
    **dict.fromkeys(("axes.edgecolor", "xtick.color", "ytick.color"), "#586476"),
    **dict.fromkeys(("axes.labelcolor", "text.color"), "#1b2330"),
}
NO_METADATA = dict.fromkeys(("Creator", "Date", "Format", "Type"))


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


def timeline(lines: Sequence[Line]) -> str:
    """Plot a timeline of preparation, rounds, blackout and the remaining time."""
    with _drawing(0.9 + 0.42 * len(lines)) as (axes, done):
        for row, line in enumerate(reversed(lines)):
            at = 0.0
            for seconds, colour in _segments(line.run):
                axes.barh(row, seconds, left=at, color=colour, edgecolor="white", linewidth=0.4)
                at += seconds
        axes.set_yticks(range(len(lines)), [line.name for line in reversed(lines)])
        axes.set_xlabel(
            "seconds; grey: target preparation, blue: rounds, red: blackout, pale: other"
        )
    return done[0]


def rounds(lines: Sequence[Line]) -> str:
    """Plot the dirty memory at the end of each round."""
    with _drawing(3.0) as (axes, done):
        for line, colour in zip(lines, _colours(lines), strict=True):
            rows = line.run["rounds"]
            if len(rows) > 1:
                dirty = [row["dirty_pages_at_end"] * PAGE_BYTES / MB for row in rows[:-1]]
                axes.plot(
                    range(len(dirty)), dirty, "o-", color=colour, label=line.name, markersize=4
                )
        axes.set_yscale("symlog", linthresh=0.1)
        _use_whole_ticks(axes.xaxis, ())
        axes.set_xlabel("round")
        axes.set_ylabel("dirty at end of round, MB")
        _legend(axes)
    return done[0]


def dirty_curve(lines: Sequence[Line]) -> str:
    """Plot unique bytes dirtied over time: a point per round and a line for the prediction."""
    with _drawing(3.0) as (axes, done):
        for line, colour in zip(lines, _colours(lines), strict=True):
            points = [
                (row["seconds"], row["dirty_pages_at_end"] * PAGE_BYTES / MB)
                for row in line.run["rounds"][:-1]
            ]
            if seen := [point for point in points if min(point) > 0]:
                seconds, dirty = zip(*seen, strict=True)
                axes.scatter(seconds, dirty, color=colour, s=16, label=line.name)
            curve = (line.run["predicted"] or {}).get("curve") or ()
            if expected := [(point[0], point[1] / MB) for point in curve if min(point) > 0]:
                axes.plot(*zip(*expected, strict=True), color=colour, linewidth=1)
        if axes.has_data():  # log axes need data, which an idle guest lacks
            axes.set_xscale("log")
            axes.set_yscale("log")
        axes.set_xlabel("seconds")
        axes.set_ylabel("unique MB dirtied")
        _legend(axes)
    return done[0]


def predicted(lines: Sequence[Line]) -> str:
    """Plot measured against predicted total time, with one colour per name."""
    by_name: dict[str, list[tuple[float, float]]] = {}
    for line in lines:
        expected = (line.run["predicted"] or {}).get("total_s")
        if expected:
            by_name.setdefault(line.name, []).append((expected, line.run["whole_s"]))
    with _drawing(3.4) as (axes, done):
        most = max((max(pair) for pairs in by_name.values() for pair in pairs), default=1.0)
        for number, (name, pairs) in enumerate(by_name.items()):
            predicted_s, took_s = zip(*pairs, strict=True)
            colour = COLOURS[number % len(COLOURS)]
            axes.scatter(predicted_s, took_s, color=colour, s=16, label=name)
        axes.plot([0, most * 1.1], [0, most * 1.1], color="#999999", linewidth=0.8)
        axes.set_xlabel("predicted, seconds")
        axes.set_ylabel("measured, seconds")
        _legend(axes)
    return done[0]


def curves(lines: Sequence[Curve], x_label: str, y_label: str, ticks: Sequence[str] = ()) -> str:
    """Plot measured points with error bars on their curves. `ticks` names x = 0, 1 and so on."""
    with _drawing(2.9) as (axes, done):
        for line, colour in zip(lines, itertools.cycle(COLOURS)):
            if line.theory:
                axes.plot(*zip(*line.theory, strict=True), color=colour, linewidth=1)
            if line.measured:
                at, least, middle, most = zip(*line.measured, strict=True)
                below = [m - low for m, low in zip(middle, least, strict=True)]
                above = [high - m for m, high in zip(middle, most, strict=True)]
                axes.errorbar(
                    at,
                    middle,
                    yerr=[below, above],
                    fmt="o",
                    color=colour,
                    markersize=4,
                    capsize=2,
                    label=_literal(line.name),
                )
        points = [point for line in lines for point in line.measured]
        _use_whole_ticks(axes.xaxis, (point[0] for point in points))
        _use_whole_ticks(axes.yaxis, (point[1] for point in points))
        if ticks:
            axes.set_xticks(range(len(ticks)), map(_literal, ticks), rotation=20, ha="right")
        axes.set_ylim(bottom=0)
        axes.set_xlabel(x_label)
        axes.set_ylabel(y_label)
        _legend(axes)
    return done[0]


def _use_whole_ticks(axis: "Axis", values: Iterable[float]) -> None:
    """Keep ticks such as 1.5 off an axis whose values are all counts."""
    from matplotlib.ticker import MaxNLocator

    if all(float(value).is_integer() for value in values):
        axis.set_major_locator(
            MaxNLocator("auto", integer=True, steps=[1, 2, 5, 10], min_n_ticks=1)
        )


def _literal(text: str) -> str:
    """Keep matplotlib from reading `$x$` as a formula, and from omitting the label `_x`."""
    return (" " if text.startswith("_") else "") + text.replace("$", r"\$")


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


def _colours(lines: Sequence[Line]) -> list[str]:
    return [COLOURS[number % len(COLOURS)] for number in range(len(lines))]


def _legend(axes: "Axes") -> None:
    """Place the legend outside the plot area."""
    if axes.get_legend_handles_labels()[0]:
        axes.figure.legend(fontsize=8, frameon=False, loc="outside right upper")


@contextmanager
def _drawing(height_in: float) -> "Iterator[tuple[Axes, list[str]]]":
    """Yield axes and a list that receives the SVG on exit.

    The SVG has no date, so it is reproducible.
    """
    import matplotlib
    from matplotlib.figure import Figure

    done = list[str]()
    with matplotlib.rc_context(STYLE):
        figure = Figure(figsize=(WIDTH_IN, height_in), layout="constrained")
        axes = figure.add_subplot()
        yield axes, done
        text = io.StringIO()
        with warnings.catch_warnings():  # the browser draws the text, with its own fonts
            warnings.filterwarnings("ignore", "Glyph .* missing from")
            figure.savefig(text, format="svg", metadata=NO_METADATA, transparent=True)
    drawn = text.getvalue()
    done.append(drawn[drawn.index("<svg") :])
