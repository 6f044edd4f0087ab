"""A table with thousands of rows, for which rich's layout would take many seconds."""

from collections.abc import Iterator, Sequence

import rich.cells
import rich.console
import rich.segment
import rich.table

GAP = "  "


class LongTable(rich.table.Table):
    """Prints each row as one line of aligned cells, which is continued if it is too wide."""

    def __init__(self, title: str, headings: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        """A heading that starts with `>` right-aligns its column. Cells are plain text."""
        super().__init__(title=title)
        self._to_right = [heading.startswith(">") for heading in headings]
        self._lines = [[heading.removeprefix(">") for heading in headings], *rows]

    def __rich_console__(
        self, console: rich.console.Console, options: rich.console.ConsoleOptions
    ) -> rich.console.RenderResult:
        headings, *rows = self._aligned()
        for line in (str(self.title), "", headings, "-" * len(headings), *rows, ""):
            is_short = rich.cells.cell_len(line) <= options.max_width
            for part in [line] if is_short else rich.cells.chop_cells(line, options.max_width):
                yield rich.segment.Segment(f"{part}\n")

    def _aligned(self) -> Iterator[str]:
        cell_len = rich.cells.cell_len
        widths = [max(map(cell_len, column)) for column in zip(*self._lines, strict=True)]
        for cells in self._lines:
            padded = []
            for cell, width, to_right in zip(cells, widths, self._to_right, strict=True):
                padding = " " * (width - cell_len(cell))
                padded.append(padding + cell if to_right else cell + padding)
            yield f" {GAP.join(padded)}".rstrip()
