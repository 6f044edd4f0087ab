"""The time line: the cluster's events and the lab's faults, in a lane for each node."""

import math
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace

from console.live.markup import BAD, GOOD, WARNING, Content, Data, Markup, icon, note, symbol, tag
from protocol.units import plural

SLOTS = 60
"""Entries in the same sixtieth of a lane share one marker."""

AFTERMATH_S = 120.0
"""For this long after a fault, an event is listed with the time since."""

TICKS = 4
LISTED_MAX = 8
CLUSTER_LANE = "Cluster"
FAULT, HEALED = "fault", "healed"
SEVERITY = ("info", HEALED, "warning", "error", "critical", FAULT)
"""A shared marker shows the level that is last in this order."""


@dataclass(frozen=True, slots=True)
class Entry:
    """An event or an action on a fault. `level` is one of `SEVERITY`."""

    at: float
    level: str
    node: str | None
    text: str
    event_id: int | None = None
    clock_step_s: float = 0.0
    boottime_s: float | None = None
    """The fault list gives this instead of `clock_step_s`."""

    @property
    def steady_at(self) -> float:
        return self.at - self.clock_step_s

    def with_clock_step(self, steady_offset_s: float | None) -> "Entry":
        """Relate a fault to the events of the cluster whose status has this offset."""
        if self.boottime_s is None or steady_offset_s is None:
            return self
        return replace(self, clock_step_s=self.at - (self.boottime_s + steady_offset_s))

    @classmethod
    def from_event(cls, event: Data) -> "Entry":
        step_s = event.get("clock_step_s", 0.0)
        return cls(event["at"], event["level"], event["node"], event["text"], event["id"], step_s)


def render(
    entries: Sequence[Entry],
    nodes: Sequence[str],
    now: float,
    span_s: float,
    known_from: float | None = None,
) -> Markup:
    """Draw the last `span_s` seconds. `known_from`: older events are not among the `entries`."""
    slot_s = span_s / SLOTS
    end = (now // slot_s + 1) * slot_s  # whole slots, so that the picture rarely changes
    start = end - span_s
    placed = [(at, entry) for at, entry in _place(entries) if at >= start]
    shown = [entry for _, entry in placed]
    lanes: dict[str | None, dict[int, list[Entry]]] = defaultdict(lambda: defaultdict(list))
    for at, entry in placed:
        slot = min(SLOTS - 1, int((at - start) / slot_s))
        lanes[entry.node if entry.node in nodes else None][slot].append(entry)
    names = [None, *(node for node in nodes if node in lanes or len(nodes) <= LISTED_MAX)]
    ticks = (tag("span", _clock(start + span_s * tick / TICKS)) for tick in range(TICKS + 1))
    is_cut = known_from is not None and known_from > start
    return tag(
        "div.timeline",
        tag(
            "div.lanes",
            (_lane(name or CLUSTER_LANE, lanes[name]) for name in names),
            tag("span"),
            tag("div.ticks", ticks),
            aria_hidden="true",
        ),
        note(f"Events before {_clock(known_from or 0)} are not shown.") if is_cut else None,
        _listing(shown) if shown else note("Nothing has happened in this period."),
    )


def _place(entries: Sequence[Entry]) -> list[tuple[float, Entry]]:
    """Return the entries in the order in which they happened, each with its time on the axis.

    If the wall clock was set back, the earlier ones move back too, or they would lie in the future.
    """
    placed = []
    step_s = math.inf
    for entry in sorted(entries, key=lambda entry: entry.steady_at)[::-1]:
        step_s = min(step_s, entry.clock_step_s)
        placed.append((entry.steady_at + step_s, entry))
    return placed[::-1]


def _clock(at: float) -> str:
    return time.strftime("%H:%M:%S", time.localtime(at))


def _marker(level: str) -> Markup:
    if level == FAULT:
        return icon("bolt")
    if level == "info":
        return tag("span.dot", aria_hidden="true")
    return symbol({HEALED: GOOD, "warning": WARNING}.get(level, BAD))


def _lane(name: str, slots: dict[int, list[Entry]]) -> Content:
    markers = []
    for slot, entries in slots.items():
        worst = max(entries, key=lambda entry: SEVERITY.index(entry.level))
        more = f" (and {plural(len(entries) - 1, 'other')})" if len(entries) > 1 else ""
        style = f"left:{(slot + 0.5) / SLOTS:.2%};z-index:{SEVERITY.index(worst.level)}"
        title = f"{_clock(worst.at)} {worst.text}{more}"
        markers.append(tag("span.marker", _marker(worst.level), style=style, title=title))
    return tag("span.lane-name", name), tag("div.lane", markers)


def _listing(entries: Sequence[Entry]) -> Markup:
    """List the newest entries, each with the time since the fault that preceded it."""
    rows, fault_at = [], None
    for entry in entries:
        fault_at = entry.steady_at if entry.level in (FAULT, HEALED) else fault_at
        rows.append((entry, None if fault_at is None else entry.steady_at - fault_at))
    items = (
        tag(
            "li",
            tag("time.muted", _clock(entry.at)),
            tag("span.muted", f"+{since_s:.1f} s" if since_s and since_s < AFTERMATH_S else ""),
            tag("span.level", _marker(entry.level), entry.level.capitalize()),
            tag("span.muted", str(entry.event_id or "")),
            tag("span", entry.text),
        )
        for entry, since_s in reversed(rows[-SLOTS:])
    )
    return tag("ol.entries", items, tabindex=0, aria_label="Events, newest first")
