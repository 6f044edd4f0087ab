"""A self-contained HTML report with tables and plots."""

import os
import platform
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

import rich.table

from lab.process.procfs import machine_memory_bytes
from lab.report.templating import render
from protocol.io.realtime import can_boost

COLOURED_WORDS = ("held", "missed", "pass", "fail", "inconclusive")
"""A cell that starts with one of these words is coloured."""


@dataclass(frozen=True, slots=True)
class Table:
    """A table of text.

    In a wider table, a two-cell row is a name and the reason its result is missing.
    """

    title: str
    columns: Sequence[str]
    rows: Sequence[Sequence[str]]
    caption: str = ""


@dataclass(frozen=True, slots=True)
class Section:
    """A report section. `pictures` holds (SVG, caption) pairs."""

    title: str
    about: str
    tables: Sequence[Table] = ()
    pictures: Sequence[tuple[str, str]] = ()
    remarks: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Machine:
    """The machine and its load at the start of the run."""

    text: str
    load: tuple[float, float, float]
    began: str = field(default_factory=lambda: datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC"))

    @classmethod
    def current(cls) -> "Machine":
        gib = machine_memory_bytes() / (1 << 30)
        text = (
            f"{os.cpu_count()} processors, {gib:.0f} GiB, {platform.system()}"
            f" {platform.release().split('-')[0]}, Python {platform.python_version()},"
            f" real-time priority {'allowed' if can_boost() else 'not allowed'}"
        )
        return cls(text, os.getloadavg())

    def __str__(self) -> str:
        load = ", ".join(f"{figure:.2f}" for figure in self.load)
        return f"{self.began}: {self.text}; load average at start: {load}"


def as_rich(table: Table) -> rich.table.Table:
    """Convert a report table to a rich table, listing missing results in the caption."""
    shown = rich.table.Table(title=table.title, caption_justify="left")
    for number, heading in enumerate(table.columns):
        shown.add_column(heading, justify="right" if number else "left")
    missing = [row for row in table.rows if len(row) == 2 < len(table.columns)]
    for row in table.rows:
        if row not in missing:
            shown.add_row(*row)
    notes = [table.caption, *(f"{name}: {reason}" for name, reason in missing)]
    shown.caption = "\n".join(note for note in notes if note)
    return shown


def render_page(
    title: str,
    machine: Machine | str,
    command: str,
    sections: Sequence[Section],
    template: str = "report/page.html",
) -> str:
    """Render a self-contained HTML report. Another `template` must extend the default one."""
    return render(
        template,
        title=title,
        machine=machine,
        command=command,
        sections=sections,
        marked=COLOURED_WORDS,
    )
