"""Writes the layers that the tests enforce into the architecture page. `make docs` runs it."""

import itertools
import re
import runpy
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/internals/architecture.md"
PACKAGES = ("agent", "coordinator", "lab")
TABLE = re.compile(r"^\| Layer \|.*\n(?:\|.*\n)*", re.MULTILINE)


def column(package: str) -> list[str]:
    layers = runpy.run_path(str(ROOT / f"tests/{package}/test_layers.py"))["LAYERS"]
    return [f"`{name}`" for name in (f"{package}/", *layers)]


def page() -> str:
    header, *rows = itertools.zip_longest(*map(column, PACKAGES), fillvalue="")
    table = f"| Layer | {' | '.join(header)} |\n|---|{'---|' * len(header)}\n"
    for number, cells in enumerate(rows, start=1):
        table += f"| {number} | {' | '.join(cells)} |\n"
    text, count = TABLE.subn(table, PAGE.read_text())
    assert count == 1, "the page needs one table of layers"
    return text


if __name__ == "__main__":
    PAGE.write_text(page())
