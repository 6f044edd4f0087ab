"""A zoomable HTML timeline of a run, with lanes over one time axis.

CSS positions each bar from its own time and the visible range, so the zoom script changes only two
variables. Without JavaScript the whole run is shown.
"""

import itertools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from lab.bench.plots import BLACKOUT, COLOURS, ROUND
from lab.bench.templating import render
from lab.scenarios.history import MEMBERSHIP, History, Span, spells
from protocol.units import plural

TICKS = 10
UP, BROKEN, DONE = "#d5d8dc", "#e8a33d", "#555555"


@dataclass(frozen=True, slots=True)
class Bar:
    """An interval on the timeline, or an instant if its duration is 0."""

    at_s: float
    lasts_s: float
    colour: str
    text: str
    more: str = ""
    """The text of the tooltip."""

    @property
    def tooltip(self) -> str:
        lasts = f" for {self.lasts_s:.3f} s" if self.lasts_s else ""
        return f"{self.more} at {self.at_s:.3f} s{lasts}".strip()


Lane = tuple[str, list[Bar]]


def time_line(history: History) -> str:
    """Render the timeline of one run as an HTML fragment."""
    ticks_s = [history.lasted_s * n / TICKS for n in range(TICKS)]
    return render(
        "scenarios/time_line.html",
        duration_s=history.lasted_s,
        ticks=[Bar(at_s, 0.0, "", f"{at_s:.0f} s") for at_s in ticks_s],
        lanes=lanes_of(history),
    )


def lanes_of(history: History) -> Iterator[Lane]:
    """Yield the lanes: the script, its faults, the nodes, and each VM with its migrations."""
    yield "script", [Bar(deed.at_s, 0.0, DONE, "", deed.words) for deed in history.deeds]
    for spell in spells(history):
        lasts_s = spell.ended_s - spell.began_s
        yield spell.words, [Bar(spell.began_s, lasts_s, BROKEN, "", spell.words)]
    nodes = sorted({event["node"] for event in history.events if event["id"] in MEMBERSHIP})
    for node in nodes:
        yield node, list(_member(history, node))
    colours = dict(zip(nodes, itertools.cycle(COLOURS), strict=False))
    for vm, spans in itertools.groupby(history.spans, key=lambda span: span.vm):
        yield f"{vm} owner", list(_owners(history, vm, colours))
        yield f"{vm} running", [_span(span, colours) for span in spans]
        for attempt in history.attempts:
            if attempt["vm"] == vm:
                yield f"{vm}, attempt {attempt['attempt']}", list(_copying(history, attempt))


def _span(span: Span, colours: Mapping[str, str]) -> Bar:
    lasts_s, colour = span.ended_s - span.began_s, colours.get(span.node, DONE)
    more = f"running on {span.node} at epoch {span.epoch}"
    return Bar(span.began_s, lasts_s, colour, span.node, more)


def _owners(history: History, vm: str, colours: Mapping[str, str]) -> Iterator[Bar]:
    """Yield one bar per epoch, from the first event of that epoch to the first event of the
    next.
    """
    begun = {
        event["epoch"]: event
        for event in reversed(history.events)
        if event["vm"] == vm and event["epoch"] and event["node"]
    }
    epochs = sorted(begun)
    ends_s = [*(begun[epoch]["at"] for epoch in epochs[1:]), history.lasted_s]
    for epoch, end_s in zip(epochs, ends_s, strict=True):
        at_s, node = begun[epoch]["at"], begun[epoch]["node"]
        colour = colours.get(node, DONE)
        yield Bar(at_s, end_s - at_s, colour, f"{node}, epoch {epoch}", begun[epoch]["text"])


def _member(history: History, node: str) -> Iterator[Bar]:
    """Yield the intervals in which the node was a member of the committed view."""
    since_s: float | None = None
    for event in history.events:
        if event["node"] == node and event["id"] in MEMBERSHIP:
            if since_s is not None:
                yield _up(since_s, event["at"], event["text"])
            since_s = event["at"] if MEMBERSHIP[event["id"]] else None
    if since_s is not None:
        yield _up(since_s, history.lasted_s, f"Node {node} remained a member until the end.")


def _up(since_s: float, until_s: float, text: str) -> Bar:
    since_s = max(0.0, since_s)
    return Bar(since_s, until_s - since_s, UP, "", text)


def _copying(history: History, attempt: Mapping[str, Any]) -> Iterator[Bar]:
    """Yield the bars of a migration: its pre-copy rounds, which end at the pause, the blackout and
    the outcome.
    """
    blackout_s, at_s = attempt["blackout_s"] or 0.0, attempt["asked_at"]
    copied = attempt["rounds"][:-1] if blackout_s else attempt["rounds"]
    end_s = history.lasted_s if attempt["ended_at"] is None else attempt["ended_at"]
    if blackout_s:
        paused_s = _paused_s(history, attempt, end_s)
        at_s = max(at_s, paused_s - sum(map(_seconds, copied)))
        yield Bar(paused_s, blackout_s, BLACKOUT, "", f"blackout: {blackout_s * 1000:.1f} ms")
    for one in copied:
        text = (
            f"round {one['round']}: {plural(one['pages'], 'page')} sent, "
            f"{one['dirty_pages_at_end']:,} dirty at the end"
        )
        yield Bar(at_s, _seconds(one), ROUND, str(one["round"]), text)
        at_s += _seconds(one)
    said = f"{attempt['outcome'] or 'open'}: {attempt['reason']}".rstrip(": ")
    yield Bar(end_s, 0.0, DONE, "", said)


def _paused_s(history: History, attempt: Mapping[str, Any], end_s: float) -> float:
    """Return when the guest last ran on the source."""
    source = (attempt["vm"], attempt["source"])
    left = [span.ended_s for span in history.spans if (span.vm, span.node) == source]
    return max((at_s for at_s in left if at_s <= end_s), default=end_s)


def _seconds(one: Mapping[str, Any]) -> float:
    return float(one["seconds"] + one["stood_s"])
