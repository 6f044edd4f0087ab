"""Writes the table of settings and fabrics into docs/concepts/networks.md. `make docs` runs it."""

import re
import sys
from collections import defaultdict
from pathlib import Path

from lab.topology.fabric_support import SETTINGS, WAYS, Applied, Cell, Unsupported

HEADER = f"| Setting | {' | '.join(WAYS)} |\n"


def _cell(cell: Cell) -> str:
    if isinstance(cell, Applied):
        return f"{cell.how}; needs {', '.join(cell.modules)}" if cell.modules else cell.how
    return f"{'**Refused:**' if isinstance(cell, Unsupported) else 'Descriptive:'} {cell.reason}"


def render() -> str:
    """Return the table. Settings that every way of running treats alike share a row."""
    titles: dict[tuple[str, ...], list[str]] = defaultdict(list)
    for setting in SETTINGS.values():
        cells = tuple(_cell(setting.cells[name]) for name in WAYS)
        titles[cells].append(setting.title)
    lines = [HEADER, f"|---{'|---' * len(WAYS)}|\n"]
    for cells, alike in titles.items():
        title = ", ".join(alike)
        lines.append(f"| {title[0].upper()}{title[1:]} | {' | '.join(cells)} |\n")
    return "".join(lines)


def main() -> None:
    page = Path(sys.argv[1])
    table = re.escape(HEADER) + r"(\|.*\n)*"
    text = re.sub(table, lambda _: render(), page.read_text(encoding="utf-8"))
    page.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
