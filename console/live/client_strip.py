"""Draws a client's replies as a strip, and its interruptions side by side."""

import math
import time
from collections.abc import Sequence
from itertools import pairwise

from console.live.client_gaps import FAILOVER, LIVE, NOTICEABLE_S, QUICK, Interruption, Sample
from console.live.markup import (
    BAD,
    BUSY,
    GOOD,
    IDLE,
    Content,
    Markup,
    badge,
    bar,
    icon,
    note,
    section,
    table,
    tag,
)
from protocol.units import format_duration, format_ms, plural

SPAN_S = 60
SHOWN_MAX = 10 * SPAN_S + 1
LISTED_MAX = 12
HEIGHT = 100
SHORTEST_S, DECADES = 0.0001, 4
"""The strip's scale is logarithmic, and ends at one second."""

LEVELS = {0.001: "1 ms", 0.01: "10 ms", 0.1: "100 ms", 1.0: "1 s"}
HOW = {
    LIVE: "Live migrate the VM. Its memory is copied while it runs.",
    QUICK: "Quick migrate the VM. It is saved to disk, and resumed on the other node.",
    FAILOVER: "Kill the VM's node. The cluster must notice, and then boots the VM on another.",
}


def status(samples: Sequence[Sample], problem: str) -> Content:
    """Say whether replies are arriving. `problem` is why the client has ended, if it has."""
    if problem or not samples:
        return badge(IDLE, "Stopped") if problem else badge(BUSY, "Starting"), problem
    recent = samples[-11:]
    replies = sum(one.replies for one in recent[1:])
    if not recent[-1].replies and recent[-1].wait_s >= NOTICEABLE_S:
        return badge(BAD, f"No reply for {format_duration(recent[-1].wait_s)}")
    if not replies:
        return badge(BUSY, "Connecting")
    return badge(GOOD, f"A reply every {(recent[-1].at - recent[0].at) / replies * 1000:.0f} ms")


def totals(samples: Sequence[Sample]) -> str:
    replies = plural(sum(one.replies for one in samples), "reply", "replies")
    return f"{replies}, {plural(sum(bool(one.error) for one in samples), 'connection')} lost"


def _y(wait_s: float) -> float:
    share = math.log10(max(wait_s, SHORTEST_S) / SHORTEST_S) / DECADES
    return HEIGHT * (1 - min(max(share, 0.04), 1.0))


def strip(samples: Sequence[Sample], found: Sequence[Interruption], has_axes: bool) -> Markup:
    """Draw the last minute. A bar is the longest wait of a sample, and a gap has no bars."""
    start = (samples[-1].at if samples else 0.0) - SPAN_S
    shown = [one for one in samples[-SHOWN_MAX:] if one.at >= start]

    def left(at: float) -> str:
        return f"left:{max(at - start, 0) / SPAN_S:.2%}"

    bars, gaps = "", []
    for before, one in pairwise(shown):
        if one.replies:
            x, width = (before.at - start) * 100, (one.at - before.at) * 100
            bars += f"M{x:.0f} {HEIGHT}V{_y(one.wait_s):.0f}h{width + 1:.0f}V{HEIGHT}"
        if one.wait_s >= 0.2 and (one.replies or one is shown[-1]):
            right = (shown[-1].at - one.at) / SPAN_S
            gaps.append(tag("span.gap", style=f"{left(one.at - one.wait_s)};right:{right:.2%}"))
    plot = tag(
        "svg",
        tag("path.grid", d="".join(f"M0 {_y(at):.0f}H{SPAN_S * 100}" for at in LEVELS)),
        tag("path.replies", d=bars),
        viewBox=f"0 0 {SPAN_S * 100} {HEIGHT}",
        preserveAspectRatio="none",
    )
    losses = (
        tag("span.loss", icon("link_off", BAD), style=left(one.at)) for one in shown if one.error
    )
    recent = [one for one in found if one.at >= start]
    causes = (
        tag(
            "span.cause", one.kind, style=f"{left(one.at)};right:{1 - (until - start) / SPAN_S:.2%}"
        )
        for one, until in zip(
            recent, [*(one.at for one in recent[1:]), start + SPAN_S], strict=False
        )
    )
    axes = (
        (tag("span.axis", text, style=f"top:{_y(at):.0f}%") for at, text in LEVELS.items()),
        causes,
    )
    return tag(
        f"div.strip{'.axes' if has_axes else ''}",
        (plot, gaps, losses, axes if has_axes else None),
        role="img",
        aria_label="The client's waits in the last minute",
    )


def legend() -> Markup:
    return tag(
        "div.legend",
        tag("span", tag("span.key.sent"), "Longest wait for a reply in each 0.1 s"),
        tag("span", tag("span.key.gap-key"), "No replies"),
        tag("span", icon("link_off", BAD), " Connection lost"),
        tag("span.muted", f"The last {SPAN_S} s"),
    )


def comparison(found: Sequence[Interruption]) -> Content:
    """Show the latest of each of the three kinds on one scale, and then list all."""
    latest = {one.kind: one for one in found if one.kind in HOW}
    longest_s = max((one.gap_s for one in latest.values()), default=0.0) or 1.0
    cards = (
        section(kind, _card(latest[kind], longest_s) if kind in latest else note(how))
        for kind, how in HOW.items()
    )
    rows = (
        (
            time.strftime("%H:%M:%S", time.localtime(one.at)),
            one.kind,
            _route(one),
            format_duration(one.gap_s),
            _connection(one),
        )
        for one in reversed(found[-LISTED_MAX:])
    )
    listing = table(("Time", "Cause", "Nodes", "Gap", "Connection"), rows)
    return tag(
        "div.compared", cards, section("Interruptions", listing, wide=True) if found else None
    )


def last_gap(found: Sequence[Interruption]) -> Content:
    if not found:
        return None
    one = found[-1]
    return tag("span", f"{one.kind}: ", tag("b", format_duration(one.gap_s))), _connection(one)


def _card(one: Interruption, longest_s: float) -> Content:
    memory = badge(BAD, "Memory lost") if one.is_memory_lost else badge(GOOD, "Memory kept")
    blackout = None
    if one.attempt and one.attempt["blackout_s"] is not None:
        text = f"blackout {format_ms(one.attempt['blackout_s'])}"
        link = f"migration/{one.attempt['attempt']}"
        blackout = ", ", tag("button.link", text, type="button", data_go=link)
    return (
        tag("div", tag("b.gap-figure", format_duration(one.gap_s)), " gap"),
        bar(one.gap_s / longest_s, "paused"),
        tag("div.line", _connection(one), memory if one.ended_at else None),
        tag("div.muted", _route(one), blackout),
    )


def _route(one: Interruption) -> str:
    return " → ".join(dict.fromkeys(filter(None, (one.source, one.target))))


def _connection(one: Interruption) -> Markup:
    if one.error:
        return tag("span.error", badge(BAD, "Connection lost"), title=one.error)
    return badge(GOOD, "Connection held") if one.ended_at else badge(BUSY, "In progress")
