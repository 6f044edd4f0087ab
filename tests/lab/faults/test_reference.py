"""The manual lists the faults and roles that tests and scenarios can name."""

from pathlib import Path

from lab.faults.live import LIVE_FAULTS
from lab.faults.roles import ROLES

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


def test_catalogue_names_every_live_fault():
    listed = [name for cell in pairs("## Catalogue").values() for name in cell.split(", ")]

    assert sorted(listed) == sorted(LIVE_FAULTS)


def test_roles_are_listed():
    section = PAGE.split("\n## Targets and requirements\n")[1].split("\n## ")[0]

    assert [role for role in ROLES if f"`{role}`" not in section] == []


def test_every_live_fault_has_its_evidence_listed():
    listed = [name for cell in pairs("## What counts as a hit") for name in cell.split(", ")]

    assert sorted(listed) == sorted(LIVE_FAULTS)
