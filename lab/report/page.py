"""What a report consists of, and its self-contained HTML page."""

import enum
import os
import platform
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

import rich.table

from lab.process.procfs import machine_memory_bytes
from lab.report.templating import render
from protocol.io.realtime import can_boost


class Tone(enum.StrEnum):
    """The colour and sign of a result. Each is a class of `page.css`."""

    GOOD = "good"
    WARN = "warn"
    UNKNOWN = "unknown"
    BAD = "bad"
    INFO = "info"


TONES = {
    **dict.fromkeys(("pass", "held", "met"), Tone.GOOD),
    **dict.fromkeys(("warning", "accepted"), Tone.WARN),
    **dict.fromkeys(("fail", "missed"), Tone.BAD),
    "inconclusive": Tone.UNKNOWN,
}
"""The tone of each word for a verdict."""

VERDICT_HEADINGS = ("verdict", "result", "goal")
_FIGURE = re.compile(r"(?P<figure>[-+]?\d[\d.,]*(?: [\w%/]+)?)(?: \((?P<range>\S+ to \S+)\))?")


@dataclass(frozen=True, slots=True)
class Table:
    """A table of text."""

    title: str
    columns: Sequence[str]
    rows: Sequence[Sequence[str]]
    caption: str = ""

    def is_missing(self, row: Sequence[str]) -> bool:
        """In a wider table, a row of two cells is a name and the reason that it has no result."""
        return len(row) == 2 < len(self.columns)

    @property
    def numeric_columns(self) -> set[int]:
        """The columns after the first that hold figures, and at most a word in place of one."""
        numeric = set()
        for index in range(1, len(self.columns)):
            cells = [row[index] for row in self.rows if len(row) == len(self.columns)]
            words = [cell for cell in cells if cell and not _FIGURE.fullmatch(cell)]
            figures = [cell for cell in cells if _FIGURE.fullmatch(cell)]
            if figures and not any(" " in cell for cell in words):
                numeric.add(index)
        return numeric

    def tone_of(self, column: int, cell: str) -> Tone | None:
        """Return the tone of a cell that begins with a verdict. A user's text gets none."""
        if column == 0 or self.columns[column].lower() not in VERDICT_HEADINGS:
            return None
        return TONES.get(cell.partition(" ")[0].rstrip(":").lower())

    @staticmethod
    def split_range(cell: str) -> tuple[str, str]:
        """Split `2.0 (1.9 to 2.4)`. With the range below the figure, a wide table fits the page."""
        match = _FIGURE.fullmatch(cell)
        return (match["figure"], match["range"] or "") if match else (cell, "")


@dataclass(frozen=True, slots=True)
class Section:
    """A card of a report. `pictures` holds pairs of escaped markup and a caption."""

    title: str
    about: str
    tables: Sequence[Table] = ()
    pictures: Sequence[tuple[str, str]] = ()
    remarks: Sequence[str] = ()
    tone: Tone | None = None


@dataclass(frozen=True, slots=True)
class Summary:
    """The answer with which a report begins."""

    tone: Tone
    title: str
    lines: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Page:
    kind: str
    """What was run, for the title bar, such as "Rehearsal"."""

    title: str
    subtitle: str = ""
    summary: Summary
    sections: Sequence[Section] = ()
    details: Mapping[str, str]
    """The command, the machine and their like, by label. They come last."""

    has_time_lines: bool = False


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

    def details(self, command: str) -> dict[str, str]:
        """Return a page's details for a command that ran here."""
        return {"Command": command, "Machine": str(self)}


def as_rich(table: Table) -> rich.table.Table:
    """Convert a report table to a rich table, listing missing results in the caption."""
    shown = rich.table.Table(title=table.title, caption_justify="left")
    for number, heading in enumerate(table.columns):
        has_sentences = all(row[number:] and row[number].endswith(".") for row in table.rows)
        is_figure = number > 0 and not has_sentences
        # Names of cases often differ only at their end, which an ellipsis would hide.
        shown.add_column(heading, justify="right" if is_figure else "left", overflow="fold")
    missing = [row for row in table.rows if table.is_missing(row)]
    for row in table.rows:
        if row not in missing:
            shown.add_row(*row)
    notes = [table.caption, *(f"{name}: {reason}" for name, reason in missing)]
    shown.caption = "\n".join(note for note in notes if note)
    return shown


def render_page(page: Page, template: str = "lab/report/page.html", **values: object) -> str:
    """Return the HTML document. Another `template` fills the blocks of this one from `values`."""
    return render(template, page=page, **values)
