"""The chart of a migration's dirty rate against its bandwidth, round by round."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from console.live.markup import Content, Data, Markup, note, tag
from protocol.api.attempts import Attempt, Round
from protocol.names import PAGE_BYTES
from protocol.units import MB, format_duration, format_rate

PLOT_LEFT, PLOT_WIDTH = "10%", "89%"
PLOT_TOP, PLOT_HEIGHT = 22, 118
"""In pixels. The plot stretches with its card, and the labels keep their size."""

VISIBLE_SHARE = 0.01
"""A shorter round, as a share of the whole, measures mostly overhead and does not set the scale."""


@dataclass(frozen=True, slots=True)
class Interval:
    """A round's rates in bytes of memory per second. `dirtied` is None outside of pre-copy."""

    seconds: float
    sent: float
    dirtied: float | None


def intervals(attempt: Attempt, memory_map: Data | None) -> list[Interval]:
    """Return the finished rounds, followed by the one that `memory_map` shows in progress."""
    measured = [
        Interval(
            round_["seconds"],
            # On a long link, `seconds` ends at an estimate, and pages may still be in buffers.
            round_["pages"] * PAGE_BYTES / (round_["seconds"] + _late_s(round_)),
            round_["dirty_bytes_per_s"],
        )
        for round_ in attempt["rounds"]
        if round_["seconds"] > 0 and round_["pages"]
    ]
    if memory_map and memory_map["round"] >= len(attempt["rounds"]) and memory_map["round_s"]:
        seconds = memory_map["round_s"]
        sent, written = memory_map["round_sent_bytes"], memory_map["round_written_bytes"]
        measured.append(Interval(seconds, sent / seconds, written / seconds))
    return measured


def _late_s(round_: Round) -> float:
    """Return by how much more than a round trip the acknowledgement followed the round's end."""
    return max(0.0, round_["overlap_s"] - (round_["round_trip_s"] or 0.0))


def render(rounds: Sequence[Interval], limit_bytes_per_s: int) -> Content:
    if not rounds:
        return note("No memory has been sent.")
    total_s = sum(interval.seconds for interval in rounds)
    visible = [
        interval for interval in rounds if interval.seconds >= VISIBLE_SHARE * total_s
    ] or rounds
    top = (
        _round_up(
            max(max(interval.sent, interval.dirtied or 0.0, 1.0) for interval in visible)
            * 1.05
            / MB
        )
        * MB
    )

    def x(seconds: float) -> float:
        return 1000 * seconds / total_s

    def y(rate: float) -> float:
        return PLOT_HEIGHT * (1 - min(rate / top, 1.0))

    def steps(rate_of: Callable[[Interval], float | None]) -> str:
        path, at_s = "", 0.0
        for interval in rounds:
            if (rate := rate_of(interval)) is not None and interval in visible:
                path += f"{'L' if path else 'M'}{x(at_s):.1f} {y(rate):.1f}"
                path += f"H{x(at_s + interval.seconds):.1f}"
            at_s += interval.seconds
        return path

    levels = (0.0, top / 2, top)
    plot = tag(
        "svg",
        tag("path.grid", d="".join(f"M0 {y(rate):.1f}H1000" for rate in levels)),
        tag("path.line-sent", d=steps(lambda interval: interval.sent)),
        tag("path.line-dirty", d=steps(lambda interval: interval.dirtied)),
        x=PLOT_LEFT,
        y=PLOT_TOP,
        width=PLOT_WIDTH,
        height=PLOT_HEIGHT,
        viewBox=f"0 0 1000 {PLOT_HEIGHT}",
        preserveAspectRatio="none",
    )
    labels = [(f"{rate / MB:,g}", PLOT_TOP + y(rate) + 4) for rate in levels] + [("MB/s", 10)]
    below = PLOT_TOP + PLOT_HEIGHT + 16
    latest = next(
        (interval for interval in reversed(visible) if interval.dirtied is not None), visible[-1]
    )
    chart = tag(
        "svg.chart",
        plot,
        (tag("text", text, x=PLOT_LEFT, dx=-6, y=at, text_anchor="end") for text, at in labels),
        tag("text", "0 s", x=PLOT_LEFT, y=below),
        tag("text", format_duration(total_s), x="99%", y=below, text_anchor="end"),
        role="img",
        aria_label="Bandwidth and dirty rate of each round. The table of rounds has the figures.",
    )
    return chart, _legend(latest, limit_bytes_per_s)


def _legend(latest: Interval, limit_bytes_per_s: int) -> Markup:
    limit = f"Limit {format_rate(limit_bytes_per_s)}" if limit_bytes_per_s else None
    dirtied = tag("b", format_rate(latest.dirtied))
    return tag(
        "div.legend",
        tag("span", tag("span.key.solid"), "Bandwidth ", tag("b", format_rate(latest.sent))),
        tag("span", tag("span.key.dashed"), "Dirty rate ", dirtied),
        tag("span.muted", limit),
    )


def _round_up(value: float) -> float:
    """Return the next number whose half is also easy to read."""
    power = 10.0 ** math.floor(math.log10(value))
    return next(
        step * power for step in (1, 1.2, 1.6, 2, 3, 4, 5, 6, 8, 10) if step * power >= value
    )
