"""Draws a `Pane`."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from nicegui import ui

from console.frame.widgets import EntryList, FactList, Grid, Notice, TileRow, Widget
from console.model.panes import Facts, Links, Note, Pane, Section, Table, Tiles
from console.model.state import ClusterState
from console.model.targets import Target

if TYPE_CHECKING:
    from console.frame.page import Page

WIDGETS: dict[type, type[Widget]] = {
    Table: Grid,
    Facts: FactList,
    Links: EntryList,
    Note: Notice,
    Tiles: TileRow,
}


class PaneView:
    """Keeps one widget for each section, so that an update preserves focus, filter and page."""

    def __init__(
        self, page: "Page", target: Target, build: Callable[[ClusterState, Target], Pane]
    ) -> None:
        self.needs: Sequence[str] = ()
        self._page, self._target, self._build = page, target, build
        self._widgets: dict[tuple[type, str], Widget] = {}
        with ui.element("header").classes("hv-view-head"):
            self._title = ui.label().classes("hv-view-title").props("role=heading aria-level=1")
            self._subtitle = ui.label().classes("hv-muted")
        self._body = ui.element().classes("hv-sections")

    def update(self) -> None:
        pane = self._build(self._page.state, self._target)
        self.needs = pane.needs
        self._title.text, self._subtitle.text = pane.title, pane.subtitle
        sections = {(type(section), section.title): section for section in pane.sections}
        for key in self._widgets.keys() - sections.keys():
            self._widgets.pop(key).delete()
        for index, (key, section) in enumerate(sections.items()):
            if key not in self._widgets:
                with self._body:
                    self._widgets[key] = WIDGETS[type(section)](self._page)
                self._widgets[key].move(target_index=index)
                if isinstance(section, Links):
                    self._widgets[key].classes("hv-card hv-links")
            _show(self._widgets[key], section)


def _show(widget: Widget, section: Section) -> None:
    match widget, section:
        case Grid() as grid, Table() as table:
            grid.show(table)
        case FactList() as fact_list, Facts() as facts:
            fact_list.show(facts)
        case EntryList() as entry_list, Links(title, text, entries):
            entry_list.show(entries, title, text)
        case Notice() as notice, Note() as note:
            notice.show(note)
        case TileRow() as row, Tiles() as tiles:
            row.show(tiles)
