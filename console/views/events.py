"""Cluster Events."""

from collections.abc import Sequence

from console.model.cells import state_cell, time_cell
from console.model.panes import Pane, Row, Table
from console.model.state import EVENTS_MAX, ClusterState, Data
from console.model.targets import Target


def _row(event: Data) -> Row:
    level = state_cell(event["level"], "Information" if event["level"] == "info" else "")
    cells = (level, time_cell(event["at"]), str(event["id"]), event["text"])
    return Row(str(event["index"]), cells)


def event_table(title: str, rows: Sequence[Data], empty: str) -> Table:
    return Table(title, ("Level", "Date and Time", "Event ID", "Description"), rows, _row, empty)


def events(state: ClusterState, target: Target) -> Pane:
    table = event_table("Events", list(reversed(state.events)), "No events.")
    subtitle = f"The latest {EVENTS_MAX:,} events at most. The command hvlab events reads all."
    return Pane("Cluster Events", subtitle, [table])
