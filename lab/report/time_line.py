"""Draws lanes of bars over one time axis, as HTML that `time_line.js` can zoom."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from lab.report.templating import render

GREEN, AMBER, RED, BLUE, GREY = "#2e7d4f", "#a86a00", "#c22831", "#3572c9", "#66728a"
"""The colours of bars. White text is legible on each."""

TICKS_MAX = 8
LAST_TICK_SHARE = 0.93
"""A later tick has no room for its label."""

TRACK_CHARACTERS = 80
"""How much text fits across the axis on a printed page, where it is narrowest."""

CALLOUT_CHARACTERS_MAX = TRACK_CHARACTERS // 2 - 2
CALLOUT_ROWS_MAX = 4
LAST_BAR_SHARE = 0.995
"""A bar that began later would be too narrow to see."""


@dataclass(frozen=True, slots=True)
class Bar:
    """An interval on the time line, or an instant if its duration is 0."""

    at_s: float
    lasts_s: float
    colour: str
    text: str
    """The label, which is shown whole or not at all."""

    details: str = ""
    """The text of the tooltip."""

    is_important: bool = False
    """Whether the label is written below the bar if it does not fit inside."""

    @property
    def tooltip(self) -> str:
        duration = f" for {self.lasts_s:.3f} s" if self.lasts_s else ""
        return f"{self.details} at {self.at_s:.3f} s{duration}".strip()


Lane = tuple[str, list[Bar]]


@dataclass(frozen=True, slots=True)
class Callout:
    """A label below its bar. `left` and `right` are its ends, as shares of the axis."""

    bar: Bar
    text: str
    row: int
    left: float
    right: float
    is_leftwards: bool


def round_ticks(duration_s: float) -> list[float]:
    """Return the times of the ticks, which are 1, 2 or 5 times a power of ten apart."""
    power = 10.0 ** math.floor(math.log10(duration_s / TICKS_MAX))
    steps = (factor * power for factor in (1, 2, 5, 10))
    step_s = next(step for step in steps if step * TICKS_MAX >= duration_s)
    count = math.floor(duration_s * LAST_TICK_SHARE / step_s) + 1
    return [round(number * step_s, 6) for number in range(count)]


def place_callouts(bars: Sequence[Bar], duration_s: float) -> list[Callout]:
    """Give each important label that is wider than its bar a place where it covers no other."""
    placed: list[Callout] = []
    for bar in bars:
        if not bar.is_important or _width(bar.text) <= bar.lasts_s / duration_s:
            continue
        text = bar.text
        if len(text) > CALLOUT_CHARACTERS_MAX:
            text = text[: CALLOUT_CHARACTERS_MAX - 1] + "\N{HORIZONTAL ELLIPSIS}"
        at = bar.at_s / duration_s
        is_leftwards = at + _width(text) > 1
        left = at - _width(text) if is_leftwards else at
        right = left + _width(text)
        in_the_way = [other for other in placed if other.left < right and left < other.right]
        if any(other.text == text for other in in_the_way):  # such as the tries of a loop
            continue
        if free_rows := set(range(CALLOUT_ROWS_MAX)) - {other.row for other in in_the_way}:
            placed.append(Callout(bar, text, min(free_rows), left, right, is_leftwards))
    return placed


def _width(text: str) -> float:
    """Return a label's share of the axis, with its padding."""
    return (len(text) + 2) / TRACK_CHARACTERS


def render_lanes(lanes: Iterable[Lane], duration_s: float) -> str:
    """Return an HTML fragment for a page with `has_time_lines`."""
    listed = list(lanes)
    last_s = max((bar.at_s for _, bars in listed for bar in bars), default=0.0)
    duration_s = max(duration_s, last_s / LAST_BAR_SHARE, 0.001)
    drawn = []
    for name, bars in listed:
        callouts = place_callouts(bars, duration_s)
        called_out = {callout.bar for callout in callouts}
        unlabelled = [replace(bar, text="") if bar in called_out else bar for bar in bars]
        drawn.append((name, unlabelled, callouts))
    return render(
        "lab/report/time_line.html",
        duration_s=duration_s,
        ticks_s=round_ticks(duration_s),
        lanes=drawn,
    )
