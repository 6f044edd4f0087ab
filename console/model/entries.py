"""Menu entries. The same ones fill context menus, the Actions pane and lists of links."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from console.model.state import ClusterState
from console.model.targets import Target

READ_ONLY = "You logged in with the read-only token."
LOADING = "Loading..."


@dataclass(frozen=True, slots=True)
class Entry:
    """A command with its arguments, or a submenu. Labels are unique within one menu."""

    label: str
    command: str = ""
    args: tuple[Any, ...] = ()
    icon: str = ""
    disabled: str = ""
    """Why the entry cannot be chosen now; empty if it can."""

    children: tuple["Entry", ...] = ()
    changes: bool = True
    """Whether the entry's action can change the cluster, and so needs full access."""

    divider: bool = False
    """Whether a line separates it from the entry above."""


def goto(label: str, target: Target, icon: str = "") -> Entry:
    return Entry(label, "go", (target,), icon, changes=False)


def request(
    label: str,
    method: str,
    path: str,
    body: dict[str, Any] | None = None,
    *,
    icon: str = "",
    disabled: str = "",
    ask: str = "",
    divider: bool = False,
) -> Entry:
    """Return an entry that sends one API request. With `ask`, it first asks that question."""
    return Entry(
        label, "request", (label, method, path, body, ask), icon, disabled, divider=divider
    )


def relabel(state: ClusterState, entries: Iterable[Entry]) -> list[Entry]:
    """Return the entries under the labels of the cluster's personality."""
    return [replace(entry, label=state.label(entry.label)) for entry in entries]


def restricted(entries: Iterable[Entry], reason: str) -> tuple[Entry, ...]:
    """Disable the entries that change something, and submenus that have only such entries."""
    restricted_entries = []
    for entry in entries:
        children = restricted(entry.children, reason)
        blocked = all(child.disabled for child in children) if children else entry.changes
        restricted_entries.append(
            replace(entry, children=children, disabled=reason if blocked else entry.disabled)
        )
    return tuple(restricted_entries)


def find(entries: Sequence[Entry], labels: Sequence[str]) -> Entry | None:
    """Return the entry at this path of labels, unless it is missing or disabled."""
    entry = next(
        (candidate for candidate in entries if [candidate.label] == list(labels[:1])), None
    )
    if entry is None or entry.disabled:
        return None
    return find(entry.children, labels[1:]) if entry.children else entry


def as_json(entries: Iterable[Entry]) -> list[dict[str, Any]]:
    """Return what the browser needs to draw the entries. Commands stay on the server."""
    return [
        {
            "label": entry.label,
            "icon": entry.icon,
            "disabled": entry.disabled,
            "divider": entry.divider,
            "children": as_json(entry.children),
        }
        for entry in entries
    ]
