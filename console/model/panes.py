"""The contents of the centre pane, and the paging, filtering and sorting of its tables."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from console.model.cells import Cell, Value, as_cell
from console.model.entries import Entry
from console.model.targets import Target
from protocol.naming import name_key

PAGE_ROWS = 50


@dataclass(frozen=True, slots=True)
class Row:
    """A table row. `target` provides its context menu and its view."""

    key: str
    cells: Sequence[Value]
    target: Target | None = None


@dataclass(frozen=True, slots=True)
class Table:
    """A table. `row` is called only for the items that are shown, unless they must be searched."""

    title: str
    columns: Sequence[str]
    items: Sequence[Any]
    row: Callable[[Any], Row]
    empty: str = "None."
    count: int | None = None
    """The number beside the title, if not every row is one of what the title names."""


@dataclass(frozen=True, slots=True)
class Facts:
    title: str
    items: Sequence[tuple[str, Value]]


@dataclass(frozen=True, slots=True)
class Links:
    title: str
    text: str
    entries: Sequence[Entry]


@dataclass(frozen=True, slots=True)
class Note:
    tone: str
    text: str
    entries: Sequence[Entry] = ()
    title: str = ""


@dataclass(frozen=True, slots=True)
class Tile:
    """A headline figure, with a line on its health."""

    label: str
    figure: str
    health: Cell
    target: Target


@dataclass(frozen=True, slots=True)
class Tiles:
    tiles: Sequence[Tile]
    title: str = ""


Section = Table | Facts | Links | Note | Tiles


@dataclass(frozen=True, slots=True)
class Pane:
    """A view. `needs` are the API paths that it reads from the state's `details`."""

    title: str
    subtitle: str
    sections: Sequence[Section]
    needs: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Query:
    """Which rows of a table the user wants to see."""

    text: str = ""
    column: int | None = None
    descending: bool = False
    page: int = 0


@dataclass(frozen=True, slots=True)
class Window:
    """One page of the rows that match a query."""

    rows: Sequence[Row]
    page: int
    matches: int


def _sort_key(value: Value) -> tuple[float, list[Any]]:
    """Sort numbers within a text by their value, so that node2 precedes node10."""
    cell = as_cell(value)
    parts = re.split(r"([0-9]{1,18})", cell.text.casefold())
    return cell.order or 0, [int(part) if at % 2 else part for at, part in enumerate(parts)]


def window(table: Table, query: Query) -> Window:
    """Return the requested page, or the last one if there are fewer."""
    wanted, column = name_key(query.text).split(), query.column
    if not wanted and column is None:
        page = _clamp(query.page, len(table.items))
        shown = table.items[page * PAGE_ROWS : (page + 1) * PAGE_ROWS]
        return Window([table.row(item) for item in shown], page, len(table.items))
    rows = [table.row(item) for item in table.items]
    if wanted:
        rows = [row for row in rows if _matches(row, wanted)]
    if column is not None:
        rows.sort(key=lambda row: _sort_key(row.cells[column]), reverse=query.descending)
    page = _clamp(query.page, len(rows))
    return Window(rows[page * PAGE_ROWS : (page + 1) * PAGE_ROWS], page, len(rows))


def _matches(row: Row, wanted: Sequence[str]) -> bool:
    text = name_key(" ".join(as_cell(cell).text for cell in row.cells))
    return all(word in text for word in wanted)


def _clamp(page: int, rows: int) -> int:
    return max(0, min(page, (rows - 1) // PAGE_ROWS))
