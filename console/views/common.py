"""What several panes share."""

from collections.abc import Sequence

from cli.render import disk_io
from console.model.cells import MUTED, WARN, Cell
from console.model.entries import goto
from console.model.panes import Facts, Note, Pane
from console.model.state import ClusterState, Data
from console.model.targets import FOLDERS, Target
from console.model.tree import label_of
from protocol.api.disk_io import DiskIo

PENDING = Cell("…", MUTED)
"""Stands for a value that has been requested but has not arrived yet."""


def by_name(state: ClusterState, api_path: str) -> dict[str, Data]:
    return {row["name"]: row for row in state.details.get(api_path, ())}


def empty_text(state: ClusterState, api_path: str, text: str) -> str:
    """Return `text` only once the list is known to be empty."""
    if api_path in state.details:
        return text
    return "Not available." if state.stale else "Loading…"


def disk_io_facts(io: DiskIo | None) -> list[Facts]:
    """Return the section on disk I/O, if the figures are known."""
    facts = [(label.title(), value) for label, value in disk_io.facts(io)]
    return [Facts("Disk I/O", facts)] if facts else []


def gone(state: ClusterState, target: Target, needs: Sequence[str] = ()) -> Pane:
    """Return the pane of an object that does not exist, or no longer does."""
    folder = FOLDERS[target.kind]
    text = f"The cluster has nothing named {target.name} here. It may have been renamed or removed."
    note = Note(WARN, text, [goto(f"Show {label_of(state, folder)}", folder)])
    return Pane(target.name, "Not found", [note], needs)
