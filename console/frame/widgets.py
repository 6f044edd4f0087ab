"""The server side of the components in this folder. Each sends its data only when it changes."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from nicegui import ui
from nicegui.events import GenericEventArguments

from console.model import entries, panes
from console.model.cells import ICONS, as_cell
from console.model.entries import Entry
from console.model.panes import Facts, Note, Query, Table, Tiles
from console.model.targets import Target
from console.model.tree import Line

if TYPE_CHECKING:
    from console.frame.page import Page

FILTER_CHARS_MAX = 200


class Widget(ui.element, dependencies=["hvlab-parts.js"]):
    def __init__(self, page: "Page") -> None:
        super().__init__()
        self.page = page
        self._sent: dict[str, Any] | None = None
        self.on("go", lambda event: page.go(Target.from_key(str(event.args))))

    def send(self, **model: Any) -> None:
        if model != self._sent:
            self._sent = self.props["model"] = model
            self.update()

    async def _on_menu(self, event: GenericEventArguments) -> None:
        key, x, y = event.args
        await self.page.show_menu(Target.from_key(str(key)), x, y)


class Tree(Widget, component="hv_tree.js"):
    def __init__(self, page: "Page") -> None:
        super().__init__(page)
        self.on("toggle", lambda event: page.toggle(Target.from_key(str(event.args))))
        self.on("menu", self._on_menu)

    def show(self, lines: Iterable[Line], selected: Target) -> None:
        self.send(
            lines=[
                {
                    "id": ("more:" if line.is_overflow else "") + line.target.key,
                    "target": line.target.key,
                    "label": line.label,
                    "icon": line.icon,
                    "level": line.level,
                    "expanded": line.expanded,
                    "status": line.status and replace(line.status, progress=None).as_json(),
                }
                for line in lines
            ],
            selected=selected.key,
        )


class Grid(Widget, component="hv_grid.js"):
    """A table. The browser gets one page of it; filtering and sorting happen here."""

    def __init__(self, page: "Page") -> None:
        super().__init__(page)
        self._query = Query()
        self._table: Table | None = None
        self.on("menu", self._on_menu)
        self.on("pick", lambda event: page.pick(Target.from_key(str(event.args))))
        self.on("filter", lambda e: self._ask(text=str(e.args)[:FILTER_CHARS_MAX], page=0))
        self.on("page", lambda event: self._ask(page=int(event.args)))
        self.on("sort", lambda event: self._sort(int(event.args)))

    def _sort(self, column: int) -> None:
        if self._table is not None and 0 <= column < len(self._table.columns):
            descending = self._query.column == column and not self._query.descending
            self._ask(column=column, descending=descending, page=0)

    def _ask(self, **changes: Any) -> None:
        self._query = replace(self._query, **changes)
        if self._table is not None:
            self.show(self._table)

    def show(self, table: Table) -> None:
        self._table, window = table, panes.window(table, self._query)
        self.send(
            title=table.title,
            columns=list(table.columns),
            rows=[
                {
                    "key": row.key,
                    "target": row.target and row.target.key,
                    "cells": [as_cell(cell).as_json() for cell in row.cells],
                }
                for row in window.rows
            ],
            empty=table.empty,
            total=len(table.items) if table.count is None else table.count,
            matches=window.matches,
            page=window.page,
            pageRows=panes.PAGE_ROWS,
            column=self._query.column,
            descending=self._query.descending,
            picked=self.page.picked and self.page.picked.key,
        )


class FactList(Widget, component="hv_facts.js"):
    def show(self, facts: Facts) -> None:
        items = [[label, as_cell(value).as_json()] for label, value in facts.items]
        self.send(title=facts.title, items=items)


class TileRow(Widget, component="hv_tiles.js"):
    def show(self, section: Tiles) -> None:
        self.send(
            tiles=[
                {
                    "label": tile.label,
                    "figure": tile.figure,
                    "health": tile.health.as_json(),
                    "target": tile.target.key,
                }
                for tile in section.tiles
            ]
        )


class EntryWidget(Widget):
    """Offers entries. The browser names one by its labels, and cannot choose a disabled one."""

    def __init__(self, page: "Page") -> None:
        super().__init__(page)
        self._entries: Sequence[Entry] = ()
        self.on("choose", self._choose)

    def offer(self, offered: Iterable[Entry]) -> list[dict[str, Any]]:
        self._entries = self.page.allowed(offered)
        return entries.as_json(self._entries)

    async def _choose(self, event: GenericEventArguments) -> None:
        entry = entries.find(self._entries, event.args["labels"])
        if entry is not None:
            await self.page.run(entry)


class EntryList(EntryWidget, component="hv_entries.js"):
    """Entries as a column of buttons, with an optional heading and introduction."""

    def show(self, offered: Iterable[Entry], title: str = "", text: str = "") -> None:
        self.send(entries=self.offer(offered), title=title, text=text)


class Notice(EntryWidget, component="hv_note.js"):
    def show(self, note: Note, progress: float | None = None) -> None:
        self.send(
            tone=note.tone,
            icon=ICONS[note.tone],
            title=note.title,
            text=note.text,
            progress=progress,
            entries=self.offer(note.entries),
        )


class Notices(ui.element):
    """A changing list of notices. Those that stay are updated in place, and so keep the focus."""

    def __init__(self, page: "Page") -> None:
        super().__init__()
        self._page = page
        self._shown: dict[object, Notice] = {}

    def show(self, notes: Iterable[tuple[object, Note, float | None]]) -> None:
        """Show these notes, each with a key and an optional progress bar."""
        wanted = {key: (note, progress) for key, note, progress in notes}
        for key in self._shown.keys() - wanted.keys():
            self._shown.pop(key).delete()
        for key, (note, progress) in wanted.items():
            if key not in self._shown:
                with self:
                    self._shown[key] = Notice(self._page)
            self._shown[key].show(note, progress)


class ContextMenu(EntryWidget, component="hv_context_menu.js"):
    def __init__(self, page: "Page") -> None:
        super().__init__(page)
        self._openings = 0
        self.send(entries=[], opening=0)

    def open(self, offered: Iterable[Entry], label: str, x: float, y: float) -> None:
        self._openings += 1
        self.send(entries=self.offer(offered), label=label, x=x, y=y, opening=self._openings)
