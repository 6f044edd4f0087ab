"""Values as they appear in tables and lists. A state always has an icon and a text."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from cli.render import progress
from console.model.state import ClusterState, Data
from console.model.targets import Target
from protocol.api.groups import GroupInStatus
from protocol.api.nodes import NodeLine
from protocol.units import format_size

GOOD, WARN, BAD, BUSY, MUTED = "good", "warn", "bad", "busy", "muted"
ICONS = {GOOD: "check_circle", WARN: "warning", BAD: "cancel", BUSY: "sync", MUTED: "info"}

KIND_ICONS = {
    "root": "hub",
    "cluster": "lan",
    "services": "apps",
    "vm": "computer",
    "nodes": "dns",
    "node": "dns",
    "server": "dns",
    "volumes": "folder_shared",
    "volume": "folder_shared",
    "storage": "storage",
    "disk": "storage",
    "networks": "settings_ethernet",
    "network": "settings_ethernet",
    "events": "receipt_long",
}

CUT_OFF = "Cut off"
"""In place of Joining, for a node that cannot exchange heartbeats with every member."""

WITHOUT_STORAGE = "Online without storage"

_TONES = {
    GOOD: ("Up", "Online", "Success", "Held", "direct", "completed"),
    WARN: (
        "Paused",
        "Partitioned",
        "PartialOnline",
        "Warning",
        "Unknown",
        "warning",
        "redirected",
        "Isolated",
        CUT_OFF,
        WITHOUT_STORAGE,
        "Unmonitored",
    ),
    BAD: (
        "Down",
        "Failed",
        "Unreachable",
        "error",
        "critical",
        "failed",
        "refused",
        "memory-lost",
        "Paused-Critical",
        "Quarantined",
    ),
    BUSY: ("Pending", "OnlinePending", "OfflinePending", "Joining", "Running", "queued"),
}
STATE_TONES = {state: tone for tone, states in _TONES.items() for state in states}
STATE_ICONS = {
    "Offline": "stop_circle",
    "offline": "stop_circle",
    "Saved": "save",
    "Paused": "pause_circle",
    "Paused-Critical": "motion_photos_paused",
    "Unknown": "help",
    "Isolated": "link_off",
    CUT_OFF: "link_off",
    "Quarantined": "block",
    "Unmonitored": "visibility_off",
    "maintenance": "build_circle",
    "critical": "report",
}
STATE_FLAGS = ("Quarantined", "Isolated", "Unmonitored")
"""The StatusInformation flags that are shown in place of the state."""


@dataclass(frozen=True, slots=True)
class Cell:
    text: str
    tone: str = ""
    icon: str = ""
    link: Target | None = None
    progress: float | None = None
    """Draws a bar, from 0 to 1."""

    order: float | None = None
    """Sorts the cell, if its text would not."""

    def as_json(self) -> dict[str, Any]:
        link = None if self.link is None else self.link.key
        fields = {"tone": self.tone, "icon": self.icon, "link": link, "progress": self.progress}
        return {"text": self.text} | {k: v for k, v in fields.items() if v not in ("", None)}


Value = Cell | str


def as_cell(value: Value) -> Cell:
    return value if isinstance(value, Cell) else Cell(value)


def words(name: str) -> str:
    """Turn an API value such as `OnlinePending` or `direct` into a label."""
    spaced = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).replace(" And ", " and ")
    return spaced[:1].upper() + spaced[1:]


def sentence(text: str) -> str:
    """Give a reason from the API a full stop, and a capital unless it starts with a name."""
    starts_with_word = text.partition(" ")[0] in ("a", "an", "the", "no", "it", "its", "cannot")
    text = text[:1].upper() + text[1:] if starts_with_word else text
    return text if not text or text.endswith((".", "?")) else f"{text}."


def toned(text: str, tone: str) -> Cell:
    return Cell(text, tone, ICONS[tone])


def state_cell(state: str, text: str = "") -> Cell:
    tone = STATE_TONES.get(state, MUTED)
    return Cell(text or words(state), tone, STATE_ICONS.get(state, ICONS[tone]))


def shown_state(row: NodeLine | GroupInStatus | Data) -> str:
    """Return the state of a node, group or other object, or the flag that takes its place."""
    flags = row.get("status_information", ())
    fields: Mapping[str, object] = row
    is_cut_off = row["state"] == "Joining" and fields.get("join_reason")
    state = CUT_OFF if is_cut_off else str(row["state"])
    return next((flag for flag in STATE_FLAGS if flag in flags), state)


def information(row: NodeLine | GroupInStatus) -> str:
    """Return the StatusInformation flags that `shown_state` leaves out, in words."""
    shown = shown_state(row)
    flags = (flag for flag in row.get("status_information", ()) if flag != shown)
    return ", ".join(words(flag).capitalize() for flag in flags)


def vm_state(state: ClusterState, name: str) -> str:
    """Return the state that every view shows. A group's own knows neither Paused nor Saved."""
    vm = state.vm(name)
    shown = shown_state(vm) if vm else "Unknown"
    if shown == "Online" and name in state.paused_critical:
        return "Paused-Critical"
    if shown == "Online" and name in state.paused:
        return "Paused"
    if shown == "Online" and name in state.without_storage:
        return WITHOUT_STORAGE
    return "Saved" if shown == "Offline" and name in state.saved else shown


def link(kind: str, name: str | None) -> Cell:
    return Cell(name, link=Target(kind, name)) if name else Cell("None", MUTED)


def named(kind: str, name: str) -> Cell:
    """Return the first cell of an object's row."""
    return Cell(name, icon=KIND_ICONS[kind])


def size_cell(size_bytes: int | None) -> Cell:
    if size_bytes is not None and size_bytes >= 2**30:
        return Cell(f"{round(size_bytes / 2**30, 2):,g} GiB", order=size_bytes)
    if size_bytes and size_bytes < 2**20:
        return Cell(f"{size_bytes / 1024:,.0f} KiB", order=size_bytes)
    return Cell(format_size(size_bytes), order=size_bytes or 0)


def usage_cell(free_bytes: int | None, total_bytes: int) -> Cell:
    """Return how much is in use, with a bar."""
    if free_bytes is None or not total_bytes:
        return Cell(f"{size_cell(total_bytes).text} in total", order=0)
    used_bytes = total_bytes - free_bytes
    text = f"{size_cell(used_bytes).text} of {size_cell(total_bytes).text}"
    return Cell(text, progress=round(used_bytes / total_bytes, 3), order=used_bytes)


def time_cell(at: float) -> Cell:
    """Return a Unix time in the local time zone."""
    return Cell(f"{datetime.fromtimestamp(at, UTC).astimezone():%Y-%m-%d %H:%M:%S}", order=at)


def vm_status(state: ClusterState, name: str) -> Cell:
    """Return a VM's state or, while it migrates, the progress."""
    migration = state.migrating.get(name)
    record = state.attempts.get(migration["attempt"]) if migration else None
    is_moving = migration and not state.outcome(migration["attempt"])
    if migration and is_moving and name not in state.paused_critical:
        if migration["state"] == "Queued":
            return Cell("Migration queued", BUSY, "schedule")
        done = (progress.fraction(record) if record else None) or 0.0
        return Cell(f"Migrating, {done:.0%}", BUSY, ICONS[BUSY], progress=round(done, 2))
    return state_cell(vm_state(state, name))
