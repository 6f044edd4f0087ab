"""The manual says for each live fault what counts as a hit."""

from pathlib import Path

from lab.faults.live import LIVE_FAULTS

PAGE = (Path(__file__).parents[3] / "docs/reference/faults.md").read_text()


def table(heading):
    """Return the rows under a heading by their first cell, without backticks or header rows."""
    level = heading.split()[0]
    section = PAGE.split(f"\n{heading}\n")[1].split(f"\n{level} ")[0]
    lines = section.replace("`", "").splitlines()
    rows = [
        line.strip("| ").split(" | ")
        for line, following in zip(lines, [*lines[1:], ""], strict=True)
        if line.startswith("| ") and not following.startswith("|-")
    ]
    return {first: rest for first, *rest in rows}


def pairs(heading):
    return {first: second for first, (second,) in table(heading).items()}


def test_every_live_fault_has_its_evidence_listed():
    listed = [name for cell in pairs("## What counts as a hit") for name in cell.split(", ")]

    assert sorted(listed) == sorted(LIVE_FAULTS)
